// Package cli is the root command of the kubectl plugin for TrainJobs. Each subcommand has a package in cmd.
//
// The plugin runs with the user's permissions and reports any resources that it cannot read. It fetches and
// prints objects, and uses package inspect to interpret them. Only the run, suspend, resume and rerun
// commands write to the cluster, apart from the helper pods of cp and exec.
package cli
