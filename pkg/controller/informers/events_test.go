package informers_test

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	"github.com/trainjob/controller/pkg/controller/informers"
	"github.com/trainjob/controller/pkg/trainjob/podinfo"
	"github.com/trainjob/controller/test/util/builders"
	ct "github.com/trainjob/controller/test/util/controllertest"
)

func TestEventCacheUpdate(t *testing.T) {
	const old = "the cached message"
	const updated = "the new message"
	pod := builders.Pod(js, "p")

	for name, tc := range map[string]struct {
		change watch.EventType
		reason string
		second int
		want   string
	}{
		"a later Event":                  {change: watch.Added, reason: "NetworkNotReady", second: 6, want: updated},
		"an earlier Event":               {change: watch.Added, reason: "NetworkNotReady", second: 4, want: old},
		"an Event that explains nothing": {change: watch.Added, reason: "DNSConfigForming", second: 6, want: old},
		"the Event changes":              {change: watch.Modified, reason: "FailedMount", second: 5, want: updated},
		"the Event expires":              {change: watch.Deleted, reason: "FailedMount", second: 5},
		"another Event expires":          {change: watch.Deleted, reason: "NetworkNotReady", second: 6, want: old},
	} {
		t.Run(name, func(t *testing.T) {
			var events informers.EventCache
			events.Update(watch.Added, builders.Event("Pod", pod, "FailedMount", old, builders.Time(5)))
			notified := false
			events.OnChange(func(*podinfo.Event) { notified = true })

			events.Update(tc.change, builders.Event("Pod", pod, tc.reason, updated, builders.Time(tc.second)))

			ct.Expect(t, "message", tc.want, ptr.Deref(events.Latest(pod.Namespace, pod.UID), podinfo.Event{}).Message)
			ct.Expect(t, "notified", tc.want != old, notified)
		})
	}
}

func TestEventCacheKeepsFirstEviction(t *testing.T) {
	pod := builders.Pod(js, "p")
	var events informers.EventCache
	for i, reason := range []string{"FailedMount", "Evicted", "FailedMount", "Evicted"} {
		event := builders.Event("Pod", pod, reason, fmt.Sprint(i), builders.Time(i))
		event.Name, event.FirstTimestamp = fmt.Sprint(i), event.LastTimestamp
		events.Update(watch.Added, event)
	}

	ct.Expect(t, "message", "1", events.Latest(pod.Namespace, pod.UID).Message)
}

func TestEventCacheLimit(t *testing.T) {
	var events informers.EventCache
	add := func(namespace string, uid int) {
		pod := &metav1.ObjectMeta{Namespace: namespace, UID: types.UID(fmt.Sprint(uid))}
		events.Update(watch.Added, builders.Event("Pod", pod, "FailedMount", "", builders.Epoch))
	}

	add("victim", 0)
	for uid := range informers.MaxEventsPerNamespace + 1 {
		add("attacker", uid)
	}

	ct.Expect(t, "has the attacker's first Event", false, events.Latest("attacker", "0") != nil)
	ct.Expect(t, "has the attacker's second Event", true, events.Latest("attacker", "1") != nil)
	ct.Expect(t, "has the victim's Event", true, events.Latest("victim", "0") != nil)
}
