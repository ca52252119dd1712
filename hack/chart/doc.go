// Command chart writes the templates of the Helm chart in artifacts/chart from what
// kustomize builds out of the folders beside it, so that the two cannot drift apart.
//
// It builds every variant of the deployment that the overlays know, lays the results on
// top of each other, and puts what differs into conditions on the chart's values. What the
// values are called is in variants.go; what a value is put in place of is in values.go. It
// knows nothing of what the objects mean.
//
// Chart.yaml, values.yaml, its schema, the helpers, the notes and the test pod are written
// by hand. The tests render the chart with Helm's own library and compare it with
// kustomize, object by object and field by field. It is a module of its own so that
// Helm and kustomize stay out of the dependencies of the controller.
package main
