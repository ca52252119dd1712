// Package undecodable keeps one TrainJob or runtime that the API types cannot decode from failing a
// whole list or watch.
//
// The API server can store such an object. Some versions accept 1.0000000001 as an integer, and an
// object is not validated again when its CRD changes. A generated client then fails every list, so
// its informer stops for all namespaces.
//
// A clientset that uses [NewRESTClient] returns a placeholder for the object instead. The
// placeholder identifies the object, and has no labels, spec or status. Check [Err] before you act
// on an object from such a clientset.
package undecodable
