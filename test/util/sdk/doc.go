// Package sdk emulates version 0.6 of the Kubeflow SDK for tests. It sends the same requests as TrainerClient
// and interprets the responses in the same way, so tests can verify the results that SDK users get. It returns
// an error where the SDK would raise an exception.
//
// The models mirror the required fields and types of the Python models in Kubeflow Trainer v2.3. The package
// must not import this project's API types (apis, generated), so that bugs in those types cannot also affect
// the client. Client methods poll only if the corresponding SDK methods do.
package sdk
