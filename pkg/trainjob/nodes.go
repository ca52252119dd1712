package trainjob

import trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"

// maxAvoidedNodes limits the preference against nodes, which has no effect once it covers all free nodes.
const maxAvoidedNodes = 3

// AvoidedNodes returns the names of the nodes that the pods prefer not to use, oldest first.
// recovery may be nil.
func AvoidedNodes(recovery *trainer.RecoveryStatus) []string {
	names := nodeNames(recovery, func(node trainer.AvoidedNode) bool { return !node.Excluded })

	return names[max(len(names)-maxAvoidedNodes, 0):]
}

// ExcludedNodes returns the names of the nodes that the pods cannot use, oldest first. recovery may be nil.
func ExcludedNodes(recovery *trainer.RecoveryStatus) []string {
	return nodeNames(recovery, func(node trainer.AvoidedNode) bool { return node.Excluded })
}

func nodeNames(recovery *trainer.RecoveryStatus, matches func(trainer.AvoidedNode) bool) []string {
	if recovery == nil {
		return nil
	}

	var names []string
	for _, node := range recovery.Nodes {
		if matches(node) {
			names = append(names, node.Name)
		}
	}

	return names
}
