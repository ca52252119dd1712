package store

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/pkg/util/textutil"
)

// kind is the type of a stored object. The values are stored in the database and must not change.
type kind int

const (
	kindTrainJob      kind = 1
	kindJobSet        kind = 2
	kindBatchJob      kind = 3
	kindPod           kind = 4
	kindEvent         kind = 5
	kindTransition    kind = 6
	kindLog           kind = 7
	kindProgressPoint kind = 8
	kindSnapshot      kind = 9
	// kindPruned has the name of a kind that the size limit has removed from the record.
	kindPruned kind = 10
)

// prunedNames maps the names of kindPruned to the values of history.Record.Pruned.
var prunedNames = map[string]string{"3": "Jobs", "4": "pods", "5": "events", "6": "state changes", "7": "logs", "8": "metrics"}

// objectRow is a row in the parts table. It holds one JSON-encoded object that belongs to a TrainJob.
type objectRow struct {
	kind kind
	// name is a stable key that is unique within the TrainJob and kind.
	name string
	// version determines the order of writes to the same row. If the versions are equal, the last write wins.
	version int64
	time    int64
	data    []byte
}

// encodeChange serializes each object in a change into a database row.
func encodeChange(c *history.Change) ([]objectRow, error) {
	var all []objectRow
	var firstErr error
	add := func(k kind, name string, version int64, at time.Time, v any) {
		data, err := json.Marshal(v)
		if err != nil && firstErr == nil {
			firstErr = fmt.Errorf("failed to encode %q for TrainJob %s: %w", name, c.UID, err)
		}
		all = append(all, objectRow{kind: k, name: sanitize(name), version: version, time: timeToMicros(at), data: data})
	}

	object := func(k kind, o metav1.Object, at time.Time) { add(k, o.GetName(), parseResourceVersion(o), at, o) }
	if c.TrainJob != nil {
		object(kindTrainJob, c.TrainJob, c.TrainJob.CreationTimestamp.Time)
	}
	if c.JobSet != nil {
		add(kindJobSet, "", parseResourceVersion(c.JobSet), c.JobSet.CreationTimestamp.Time, c.JobSet)
	}
	if c.Snapshot != "" {
		add(kindSnapshot, c.Digest, 0, time.Time{}, c.Snapshot)
	}

	for i := range c.Jobs {
		// The Jobs of all attempts have the same names, so include the UID in the key.
		j := &c.Jobs[i]
		add(kindBatchJob, j.Name+"/"+string(j.UID), parseResourceVersion(j), j.CreationTimestamp.Time, j)
	}

	for i := range c.Pods {
		object(kindPod, &c.Pods[i], c.Pods[i].CreationTimestamp.Time)
	}

	for i := range c.Events {
		object(kindEvent, &c.Events[i], podinfo.EventTime(&c.Events[i]).Time)
	}

	// Timestamps have a resolution of one second, so use the TrainJob's resourceVersion to break ties.
	jobVersion := int64(0)
	if c.TrainJob != nil {
		jobVersion = parseResourceVersion(c.TrainJob)
	}

	for _, t := range c.Transitions {
		// The name breaks any remaining ties, so pad the attempt to sort it numerically.
		add(kindTransition, fmt.Sprintf("%d/%010d/%s/%s", timeToMicros(t.Time), t.Attempt, t.State, t.Reason), jobVersion, t.Time, t)
	}

	for _, l := range c.Logs {
		add(kindLog, fmt.Sprintf("%s/%s/%d", l.Pod, l.Container, l.RestartCount), 0, l.Time, l)
	}

	for _, p := range c.ProgressHistory {
		add(kindProgressPoint, strconv.FormatInt(timeToMicros(p.Key()), 10), 0, p.Time, p)
	}

	return all, firstErr
}

// decodeInto unmarshals the row's data into the field of record that matches its kind.
func (p *objectRow) decodeInto(record *history.Record) error {
	switch p.kind {
	case kindTrainJob:
		return history.Unmarshal(p.data, &record.TrainJob)
	case kindJobSet:
		return history.Unmarshal(p.data, &record.JobSet)
	case kindSnapshot:
		record.Digest = p.name
		return history.Unmarshal(p.data, &record.Snapshot)
	case kindBatchJob:
		return unmarshalAndAppend(&record.Jobs, p.data)
	case kindPod:
		return unmarshalAndAppend(&record.Pods, p.data)
	case kindEvent:
		return unmarshalAndAppend(&record.Events, p.data)
	case kindTransition:
		return unmarshalAndAppend(&record.Transitions, p.data)
	case kindLog:
		return unmarshalAndAppend(&record.Logs, p.data)
	case kindProgressPoint:
		return unmarshalAndAppend(&record.ProgressHistory, p.data)
	case kindPruned:
		record.Pruned = append(record.Pruned, prunedNames[p.name])
	}

	return nil // ignore kinds that were written by a newer release
}

func unmarshalAndAppend[T any](list *[]T, data []byte) error {
	var v T
	err := history.Unmarshal(data, &v)
	*list = append(*list, v)
	return err
}

// parseResourceVersion returns the object's resourceVersion as an integer, or 0 if it is not numeric.
func parseResourceVersion(o metav1.Object) int64 {
	n, err := strconv.ParseInt(o.GetResourceVersion(), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// maxTime is the latest time that can be marshaled to JSON. A single later timestamp would cause an
// entire list response to fail to encode.
var maxTime = time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)

// timeToMicros converts t to Unix microseconds for storage. Times before 1970, including the zero
// time, map to 0.
func timeToMicros(t time.Time) int64 {
	return min(max(t.UnixMicro(), 0), maxTime.UnixMicro())
}

func timeFromMicros(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}

// boolToInt converts a flag for storage. Both databases use integers, so that a restore can copy between them.
func boolToInt(flag bool) int {
	if flag {
		return 1
	}
	return 0
}

// maxTextBytes is the maximum size of a text column other than the message, which has no index.
// PostgreSQL rejects index entries of more than about 2,700 bytes.
const maxTextBytes = 512

// sanitize truncates text and removes NUL bytes and invalid UTF-8, which PostgreSQL rejects.
func sanitize(text string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(text[:min(len(text), maxTextBytes)], "\x00", ""), "")
}

// sanitizeMessage is like sanitize, but keeps the end of the message, which has the cause.
func sanitizeMessage(message string) string {
	return textutil.TruncateMiddle(strings.ReplaceAll(message, "\x00", ""))
}
