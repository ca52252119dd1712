// Command trainer simulates a minimal distributed training script. Its processes connect
// over TCP and verify an all-reduce in every step. They discover peers only through the framework's
// environment variables, so a completed TrainJob confirms that the variables, DNS names and ports work.
//
//	trainer [flags]          run one training pod, configured by PET_*, JAX_* or DMLC_*
//	trainer -prepare FILE    act as an initializer: write STORAGE_URI to FILE
//
// It does not depend on Kubernetes.
package main
