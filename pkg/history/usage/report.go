// Package usage adds up the ledgers of TrainJobs, for the history server's page and API, and for the plugin.
package usage

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/types"

	"github.com/trainjob/controller/pkg/history/ledger"
)

// By selects the rows of a report. It is one of the constants, or LabelPrefix and the key of a label.
type By string

// Values of By.
const (
	ByNamespace By = "namespace"
	ByRuntime   By = "runtime"
	ByNode      By = "node"
	ByTrainJob  By = "trainjob"

	LabelPrefix = "label:"
)

// Label returns the key of the label, or "".
func (b By) Label() string {
	if key, found := strings.CutPrefix(string(b), LabelPrefix); found {
		return key
	}
	return ""
}

// Validate returns an error unless b is a valid value.
func (b By) Validate() error {
	switch b {
	case ByNamespace, ByRuntime, ByNode, ByTrainJob:
		return nil
	}
	if len(content.IsLabelKey(b.Label())) > 0 {
		return fmt.Errorf("invalid by %.100q: must be namespace, runtime, node, trainjob, or a label's key as in label:team", b)
	}
	return nil
}

// Report describes where the GPU time of a period went.
type Report struct {
	// Since and Until bound the period, which excludes Until.
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	By    By        `json:"by"`
	// Rows starts with the largest.
	Rows []Row `json:"rows"`
	// Others is the sum of the rows beyond Query.Limit, or nil.
	Others *Row `json:"others,omitempty"`
	Total  Row  `json:"total"`
	// Days lists the days in UTC on which GPUs were held, in order.
	Days []Day `json:"days"`
	// Notes explains the figures and their marks.
	Notes []string `json:"notes"`
}

// Row holds the figures of a group of TrainJobs. With ByNode, it holds only those of the failures on a node.
type Row struct {
	// Key is the namespace, runtime, node, label value or NAMESPACE/NAME. It is empty for the group without one.
	Key string `json:"key"`
	// UID is set with ByTrainJob.
	UID types.UID `json:"uid,omitempty"`

	// TrainJobs counts those that were unfinished, or had pods, during the period.
	TrainJobs  int            `json:"trainJobs"`
	GPUHours   float64        `json:"gpuHours"`
	GPUSeconds ledger.Seconds `json:"gpuSeconds"`
	// FailedJobGPUSeconds is the part of GPUSeconds that belongs to TrainJobs which have failed.
	FailedJobGPUSeconds int64 `json:"failedJobGPUSeconds"`
	GPUHoursUncertain   bool  `json:"gpuHoursUncertain"`

	FailedAttempts          int  `json:"failedAttempts"`
	FailedAttemptsUncertain bool `json:"failedAttemptsUncertain"`
	// Namespaces counts those of the failed attempts, and Cause is their most frequent reason. Both are set with ByNode.
	Namespaces int    `json:"namespaces,omitempty"`
	Cause      string `json:"cause,omitempty"`
}

// Day holds the GPU time of one day.
type Day struct {
	Start      time.Time      `json:"start"`
	GPUSeconds ledger.Seconds `json:"gpuSeconds"`
}

func (r *Row) add(other *Row) {
	r.TrainJobs += other.TrainJobs
	r.GPUSeconds.Add(other.GPUSeconds)
	r.GPUHours = r.GPUSeconds.Hours()
	r.FailedJobGPUSeconds += other.FailedJobGPUSeconds
	r.GPUHoursUncertain = r.GPUHoursUncertain || other.GPUHoursUncertain
	r.FailedAttempts += other.FailedAttempts
	r.FailedAttemptsUncertain = r.FailedAttemptsUncertain || other.FailedAttemptsUncertain
}

func (r *Row) mark() {
	r.GPUHoursUncertain = true
	r.FailedAttemptsUncertain = true
}
