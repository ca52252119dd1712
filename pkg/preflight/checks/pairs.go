package checks

import "slices"

const (
	// maxPairRounds limits the search for a faulty pod. One faulty pod takes two rounds, or three among three pods.
	maxPairRounds = 3
	// minFailedPartners is the number of working partners with which a pod must fail. With one, the link may be at fault.
	minFailedPartners = 2
	// noPartner marks a pod that is idle in a round.
	noPartner = -1
)

// pairSearch finds the pods that cause a joint check to fail, by repeating the check in pairs with changing partners.
// It is deterministic, so all pods compute the same pairs from the results that rank 0 broadcasts.
type pairSearch struct {
	// passed is true for each rank that has passed with any partner.
	passed []bool
	// failedWith lists, for each rank, the partners with which it has failed.
	failedWith [][]int
}

func newPairSearch(size int) *pairSearch {
	return &pairSearch{passed: make([]bool, size), failedWith: make([][]int, size)}
}

// nextRound returns the partner of each rank, or nil if another round would add no evidence.
func (s *pairSearch) nextRound() []int {
	var working, suspects []int
	faulty := s.faultyRanks()
	for rank, passed := range s.passed {
		switch {
		case passed:
			working = append(working, rank)
		case !slices.Contains(faulty, rank):
			suspects = append(suspects, rank)
		}
	}

	partners := slices.Repeat([]int{noPartner}, len(s.passed))
	// A working partner is preferred, because a failure with another suspect does not show which of them is faulty.
	candidates := slices.Concat(working, suspects)
	paired := false
	for _, rank := range suspects {
		i := slices.IndexFunc(candidates, func(other int) bool {
			return other != rank && partners[other] == noPartner && !slices.Contains(s.failedWith[rank], other)
		})
		if partners[rank] == noPartner && i >= 0 {
			partners[rank] = candidates[i]
			partners[candidates[i]] = rank
			paired = true
		}
	}
	if !paired {
		return nil
	}
	return partners
}

// record adds the result of a round. A pair has failed if either of its ranks has, unless one did not start the check.
func (s *pairSearch) record(partners, failed, notStarted []int) {
	for rank, partner := range partners {
		switch {
		case partner == noPartner, slices.Contains(notStarted, rank), slices.Contains(notStarted, partner):
		case slices.Contains(failed, rank), slices.Contains(failed, partner):
			s.failedWith[rank] = append(s.failedWith[rank], partner)
		default:
			s.passed[rank] = true
		}
	}
}

// failedWithOneNode reports whether all working partners with which a rank has failed share a node. Such partners pass with
// each other even if their own node is cut off. nodes holds the node of each rank.
func (s *pairSearch) failedWithOneNode(rank int, nodes []string) bool {
	var partnerNodes []string
	for _, partner := range s.failedWith[rank] {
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

// faultyRanks returns the ranks that never passed, and that failed with several partners that passed with another rank.
func (s *pairSearch) faultyRanks() []int {
	var faulty []int
	for rank, partners := range s.failedWith {
		working := slices.DeleteFunc(slices.Clone(partners), func(partner int) bool { return !s.passed[partner] })
		if !s.passed[rank] && len(working) >= minFailedPartners {
			faulty = append(faulty, rank)
		}
	}
	return faulty
}
