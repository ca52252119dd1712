package eventwatch

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/typed/core/v1/fake"
	clienttesting "k8s.io/client-go/testing"

	_ "github.com/trainjob/controller/test/util/testlog" // Keeps the logs out of the output.
)

// runFor runs a Watcher whose requests get the results of respond. Its handler panics after each Event.
func runFor(t *testing.T, duration time.Duration, respond func() (watch.Interface, error)) (handled []string, failures int) {
	t.Helper()
	client := &fake.FakeCoreV1{Fake: &clienttesting.Fake{}}
	client.AddWatchReactor("events", func(clienttesting.Action) (bool, watch.Interface, error) {
		w, err := respond()
		return true, w, err
	})

	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	Watcher{
		Client: client.Events(""),
		Handle: func(change watch.EventType, event *corev1.Event) {
			handled = append(handled, string(change)+" "+event.Reason)
			panic("injected")
		},
		CountError: func() { failures++ },
	}.Run(ctx)

	return handled, failures
}

func TestReconnect(t *testing.T) {
	for name, tc := range map[string]struct {
		end          func(*watch.RaceFreeFakeWatcher)
		wantFailures int
	}{
		"closed":  {end: (*watch.RaceFreeFakeWatcher).Stop},
		"expired": {end: func(w *watch.RaceFreeFakeWatcher) { w.Error(&apierrors.NewResourceExpired("").ErrStatus) }},
		"failed":  {end: func(w *watch.RaceFreeFakeWatcher) { w.Error(&apierrors.NewServiceUnavailable("").ErrStatus) }, wantFailures: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first := watch.NewRaceFreeFake()
				first.Add(&corev1.Event{Reason: "a"})
				tc.end(first)
				second := watch.NewRaceFreeFake()
				second.Delete(&corev1.Event{Reason: "b"})

				handled, failures := runFor(t, 2*time.Second, func() (watch.Interface, error) {
					if len(first.ResultChan()) > 0 {
						return first, nil
					}
					return second, nil
				})

				if want := []string{"ADDED a", "DELETED b"}; !slices.Equal(handled, want) || failures != tc.wantFailures {
					t.Errorf("got %q and %d failures, want %q and %d", handled, failures, want, tc.wantFailures)
				}
			})
		})
	}
}

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, failures := runFor(t, 5*time.Minute, func() (watch.Interface, error) { return nil, errors.New("forbidden") })
		if failures < 10 || failures > 15 {
			t.Errorf("got %d failed watches in five minutes, want 10 to 15", failures)
		}
	})
}
