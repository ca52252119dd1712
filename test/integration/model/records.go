package model

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
)

// maxRecords is the length of a full status.attempts.
const maxRecords = 10

// checkRecords checks that the write that ends an attempt adds its record to status.attempts, and that no other write changes
// that list. This includes the writes for a finished TrainJob, which the controller computes from a trimmed copy.
func (c *checker) checkRecords(before, after *trainer.TrainJob) {
	got := after.Status.Attempts
	want := slices.Clone(before.Status.Attempts)
	number := before.Status.Restarts + 1
	recorded := len(got) > 0 && got[len(got)-1].Attempt == number

	var ended bool
	switch {
	case getEffectiveLimits(after).BackoffLimit == nil:
	case getOutcome(before) != "":
		if len(want) > 0 {
			c.count("finished TrainJob with records updated")
		}
	case getOutcome(after) == deadlineExceeded, getOutcome(after) == progressDeadlineExceeded:
		ended = recorded // The attempt may have failed just before.
	default:
		ended = after.Status.Restarts == number || hasNoRetries(after)
	}

	if ended && !recorded {
		c.addViolationf("attempt %d is not recorded once: status.attempts is %s", number, toJSON(got))
		return
	}
	if ended {
		record := got[len(got)-1]
		c.checkRecord(record, before, after)
		want = append(c.makeRoomForRecord(want), record)
	}

	if !equality.Semantic.DeepEqual(got, want) {
		c.addViolationf("an attempt is not recorded once: status.attempts is %s, want %s", toJSON(got), toJSON(want))
	}
}

// makeRoomForRecord removes the oldest disruption from a full list or, if there is none, the oldest record.
func (c *checker) makeRoomForRecord(records []trainer.AttemptRecord) []trainer.AttemptRecord {
	if len(records) < maxRecords {
		return records
	}

	c.count("record dropped")
	for i, record := range records {
		if isDisruptionCategory(record.Category) {
			return slices.Delete(records, i, i+1)
		}
	}

	return records[1:]
}

// checkRecord checks that a new record agrees with the rest of the status update.
func (c *checker) checkRecord(record trainer.AttemptRecord, before, after *trainer.TrainJob) {
	c.count("attempt recorded")

	cause := ptr.Deref(after.Status.LastFailure, trainer.Failure{})
	counted := getCountedFailures(after) > getCountedFailures(before)
	if record.Category != cause.Category || record.Reason != cause.Reason || record.Node != cause.Node || record.Counted != counted {
		c.addViolationf("record %s does not match lastFailure %s with counted=%t", toJSON(record), toJSON(cause), counted)
	}

	ready := ptr.Deref(record.ReadyTime, record.StartTime)
	if !slices.IsSortedFunc([]time.Time{record.StartTime.Time, ready.Time, record.EndTime.Time, time.Now()}, time.Time.Compare) {
		c.addViolationf("the times of record %s are out of order", toJSON(record))
	}
}
