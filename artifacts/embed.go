// Package artifacts embeds the manifests that the binaries need.
package artifacts

import "embed"

// CRDs holds the CustomResourceDefinitions, as crds/GROUP_RESOURCE.yaml.
//
//go:embed crds/trainer.*.yaml
var CRDs embed.FS

// Runtimes holds the bundled ClusterTrainingRuntimes on which converted PyTorchJobs are based, as runtimes/NAME.yaml.
//
//go:embed runtimes/torch-distributed.yaml runtimes/torch-elastic.yaml
var Runtimes embed.FS
