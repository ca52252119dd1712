// Command slurm is an example controller for an external runtime. It runs TrainJobs that reference a
// SlurmRuntime, using a Kubernetes Job in place of a real batch system. See
// docs/reference/runtimes.md#the-contract-for-external-runtimes for the contract that it implements.
//
// Like a third-party controller, it uses the dynamic client and imports none of this project's packages.
// Its CRDs are in crds/.
package main
