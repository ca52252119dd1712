// Package artifacts embeds the manifests that the binaries need.
package artifacts

import "embed"

// CRDs holds the CustomResourceDefinitions, as crds/GROUP_RESOURCE.yaml.
//
//go:embed crds/trainer.*.yaml
var CRDs embed.FS
