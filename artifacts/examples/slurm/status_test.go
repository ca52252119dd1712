package main

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

var (
	pastTime = metav1.NewTime(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC))
	now      = metav1.NewTime(pastTime.Add(time.Minute))
)

func condition(conditionType, status, reason string, since metav1.Time) metav1.Condition {
	return metav1.Condition{Type: conditionType, Status: metav1.ConditionStatus(status), Reason: reason, Message: "because", LastTransitionTime: since}
}

func TestGetConditions(t *testing.T) {
	trainJob := &unstructured.Unstructured{Object: map[string]any{"status": map[string]any{
		"state": "Failed",
		"conditions": []any{map[string]any{
			"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "because", "lastTransitionTime": "2026-03-01T12:00:00Z",
		}},
	}}}
	got := getConditions(trainJob)
	if len(got) != 1 || got[0].Type != "Failed" || got[0].Reason != "DeadlineExceeded" || !got[0].LastTransitionTime.Time.Equal(pastTime.Time) {
		t.Errorf("got conditions %+v, want one Failed condition", got)
	}
	if !isFinished(trainJob) {
		t.Error("isFinished() = false, want true")
	}
}

func TestConditionsForState(t *testing.T) {
	healthy, suspended := condition("Healthy", "True", "Fine", pastTime), condition("Suspended", "True", "S", pastTime)
	cases := map[string]struct {
		before []metav1.Condition
		state  string
		want   []metav1.Condition
	}{
		"running":   {nil, "Running", nil},
		"suspended": {nil, "Suspended", []metav1.Condition{condition("Suspended", "True", "R", now)}},
		"still suspended": {
			[]metav1.Condition{suspended}, "Suspended", []metav1.Condition{condition("Suspended", "True", "R", pastTime)},
		},
		"resumed":                            {[]metav1.Condition{suspended}, "Pending", []metav1.Condition{}},
		"complete":                           {[]metav1.Condition{suspended}, "Complete", []metav1.Condition{condition("Complete", "True", "R", now)}},
		"other conditions kept when running": {[]metav1.Condition{healthy}, "Running", []metav1.Condition{healthy}},
		"other conditions kept on failure":   {[]metav1.Condition{healthy}, "Failed", []metav1.Condition{healthy, condition("Failed", "True", "R", now)}},
		"other conditions kept on resume":    {[]metav1.Condition{suspended, healthy}, "Running", []metav1.Condition{healthy}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, conditionsForState(tc.before, tc.state, "R", "because", now)); diff != "" {
				t.Errorf("unexpected conditions (-want +got):\n%s", diff)
			}
		})
	}
}
