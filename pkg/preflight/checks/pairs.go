package checks

import "slices"

const (
	// maxPairRounds limits the search for a faulty pod. One faulty pod takes two rounds, or three
	// among three pods.
	maxPairRounds = 3
	// minFailedPartners is the number of working partners with which a pod must fail. With one, the
	// link may be at fault.
	minFailedPartners = 2
	// noPartner marks a pod that is idle in a round.
	noPartner = -1
)

// pairSearch finds the pods that cause a distributed check to fail, by repeating the check in pairs
// with changing partners. It is deterministic, so all pods compute the same pairs from the results
// that pod 0 broadcasts.
type pairSearch struct {
	// passed is true for each pod that has passed with any partner.
	passed []bool
	// failedWith lists, for each pod, the partners with which it has failed.
	failedWith [][]int
}

func newPairSearch(size int) *pairSearch {
	return &pairSearch{passed: make([]bool, size), failedWith: make([][]int, size)}
}

// nextRound returns the partner of each pod, or nil if another round would add no evidence.
func (s *pairSearch) nextRound() []int {
	var working, undecided []int
	faulty := s.faultyIndexes()
	for index, passed := range s.passed {
		switch {
		case passed:
			working = append(working, index)
		case !slices.Contains(faulty, index):
			undecided = append(undecided, index)
		}
	}

	partners := slices.Repeat([]int{noPartner}, len(s.passed))

	// A working partner is preferred, because a failure with another undecided pod does not show
	// which of them is faulty.
	candidates := slices.Concat(working, undecided)
	paired := false
	for _, index := range undecided {
		i := slices.IndexFunc(candidates, func(other int) bool {
			return other != index && partners[other] == noPartner && !slices.Contains(s.failedWith[index], other)
		})
		if partners[index] == noPartner && i >= 0 {
			partners[index] = candidates[i]
			partners[candidates[i]] = index
			paired = true
		}
	}

	if !paired {
		return nil
	}

	return partners
}

// record adds the result of a round. A pair has failed if either of its pods has, unless one did
// not start the check.
func (s *pairSearch) record(partners, failed, notStarted []int) {
	for index, partner := range partners {
		switch {
		case partner == noPartner, slices.Contains(notStarted, index), slices.Contains(notStarted, partner):
		case slices.Contains(failed, index), slices.Contains(failed, partner):
			s.failedWith[index] = append(s.failedWith[index], partner)
		default:
			s.passed[index] = true
		}
	}
}

// failedWithOneNode reports whether all working partners with which a pod has failed share a node.
// Such partners pass with each other even if their own node is cut off. nodes holds the node of
// each pod.
func (s *pairSearch) failedWithOneNode(index int, nodes []string) bool {
	var partnerNodes []string
	for _, partner := range s.failedWith[index] {
		if s.passed[partner] {
			partnerNodes = append(partnerNodes, nodes[partner])
		}
	}
	return isOneNode(partnerNodes)
}

// isOneNode reports whether all names are the same. An empty name means that the node is unknown.
func isOneNode(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return name == "" || name != names[0] })
}

// faultyIndexes returns the pods that never passed, and that failed with several partners that
// passed with another pod.
func (s *pairSearch) faultyIndexes() []int {
	var faulty []int
	for index, partners := range s.failedWith {
		working := slices.DeleteFunc(slices.Clone(partners), func(partner int) bool { return !s.passed[partner] })
		if !s.passed[index] && len(working) >= minFailedPartners {
			faulty = append(faulty, index)
		}
	}
	return faulty
}
