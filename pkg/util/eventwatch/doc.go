// Package eventwatch watches Events without an informer.
//
// An informer caches every Event that it selects, and no quota limits how many a tenant creates. It
// also starts with a list, for which the API server scans all Events in etcd. That list never ends
// if a page ends at a name that is not valid UTF-8.
package eventwatch
