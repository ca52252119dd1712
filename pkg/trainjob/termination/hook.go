package termination

import (
	"encoding/json"
	"strings"

	"k8s.io/utils/ptr"
)

const (
	hookPrefix         = "trainjob-hook/v1 "
	maxHookHeaderBytes = 256
)

// apartLine starts the message of a pod whose workers have each trained a model of their own.
const apartLine = "trainjob-apart/v1\n"

// CutApart returns a termination message without the worker hook's line about workers that have
// trained without a process group, and reports whether it had that line.
func CutApart(message string) (rest string, found bool) { return strings.CutPrefix(message, apartLine) }

// Kind is the type of a HookResult.
type Kind string

const (
	// KindException is the first uncaught exception in the pod.
	KindException Kind = "Exception"
	// KindExit is an exit with a message, as in sys.exit("the loss is NaN").
	KindExit Kind = "Exit"
	// KindPeerError is an exception that only says that a process in another pod has gone away or
	// did not respond.
	KindPeerError Kind = "PeerError"
	// KindHang describes the process that the others were waiting for, which may be in another pod.
	KindHang Kind = "Hang"
)

// HookResult is what the worker hook has written to a termination message. The training code can write
// anything there, so a HookResult must only affect its own TrainJob.
type HookResult struct {
	Kind Kind `json:"kind"`
	// Rank is the global rank of the process that raised the exception or hangs, or nil if it is unknown.
	Rank *int32 `json:"rank"`
	// MultipleRanks is true if another process in the pod had the same error.
	MultipleRanks bool `json:"multipleRanks"`
	// PodIndex is the index of the pod that runs the hung process, or nil if it is unknown.
	PodIndex *int32 `json:"podIndex"`
	// Time is when the process failed, in seconds since the Unix epoch. It is 0 for a hang that had
	// not ended training.
	Time int64 `json:"time"`
	// Since is when a hang began, in seconds since the Unix epoch, or 0.
	Since int64 `json:"since"`
	// Required is true if the failure counts even if the container exits with code 0. It is false if the
	// user, a shell script or a Python driver tolerates it, and for a lost peer, except in elastic pod 0.
	Required bool `json:"required"`
	// Message is a summary line, followed by the traceback if there is one. It is not validated or truncated.
	Message string `json:"-"`
}

// ParseHookResult returns the result in a container's termination message, or nil if the message has no
// valid header.
func ParseHookResult(message string) *HookResult {
	rest, found := strings.CutPrefix(message, hookPrefix)
	header, text, _ := strings.Cut(rest, "\n")
	if !found || len(header) > maxHookHeaderBytes {
		return nil
	}

	result := &HookResult{Message: strings.TrimSpace(text)}
	if err := json.Unmarshal([]byte(header), result); err != nil {
		return nil
	}
	if ptr.Deref(result.Rank, 0) < 0 || ptr.Deref(result.PodIndex, 0) < 0 {
		return nil
	}

	switch result.Kind {
	case KindException, KindExit, KindPeerError, KindHang:
		return result
	}

	return nil
}
