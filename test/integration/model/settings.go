package model

import "math/rand/v2"

// settings describe the runtime, the training code and the faults of one simulation.
type settings struct {
	// scripted is true if a test injects all faults and stops all containers. Only the latencies are random then.
	scripted bool
	// crowded is true if there are enough TrainJobs for a backlog in the work queues.
	crowded bool
	// elastic is true if the runtime has an elasticPolicy.
	elastic bool
	// restartedBy is the controller that restarts failed TrainJobs, or "". If it is actorController, most TrainJobs have a
	// backoffLimit. If it is actorJobSet, the runtime has a failurePolicy.
	restartedBy string
	// podRetries is how often a Job replaces a failed pod. replacesFailedPods is true if its podReplacementPolicy is Failed.
	podRetries         int32
	replacesFailedPods bool
	// handlesSIGTERM is true if the training code exits with code 0 when it is stopped.
	handlesSIGTERM bool
	// podFaults lists the faults that are injected into pods during podFaultPeriod.
	podFaults []string
	// passiveUser is true if the user rarely interferes with the TrainJob, so that it can have several attempts.
	passiveUser bool
	// scalingDenied is true if JobSet's webhook denies scaling during faultPeriod.
	scalingDenied bool
	// statusOutage is true if all status writes fail during faultPeriod. This detects controller logic
	// that depends on previously written status.
	statusOutage bool
	// reporting is true if TrainJobs have a progress deadline, and their pods report progress.
	reporting bool
	// outage is the period during which reports are not recorded in the TrainJob status.
	outage outage
}

func randomSettings(random *rand.Rand, seed uint64) settings {
	s := settings{
		crowded:            seed%16 == 0,
		elastic:            oneIn(random, 2),
		restartedBy:        pick(random, actorController, actorController, actorController, actorJobSet, ""),
		podRetries:         pick[int32](random, 0, 0, 1),
		replacesFailedPods: oneIn(random, 3),
		handlesSIGTERM:     oneIn(random, 2),
		passiveUser:        oneIn(random, 2),
		scalingDenied:      oneIn(random, 4),
		statusOutage:       oneIn(random, 8),
		reporting:          oneIn(random, 4),
	}

	// A run has few types of faults, because the invariants are strictest for attempts that have only one type.
	hasPodFaults := s.passiveUser || oneIn(random, 2)
	if hasPodFaults && s.reporting {
		hasPodFaults = oneIn(random, 3)
	}
	if hasPodFaults {
		for range 1 + random.IntN(2) {
			s.podFaults = append(s.podFaults, pick(random, append([]string{podCrashed, podCrashed, podRejected}, disruptions...)...))
		}
	}

	if s.reporting {
		s.outage = randomOutage(random)
	}

	return s
}
