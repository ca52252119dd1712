package chaos

import (
	"errors"
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

// outage is something that happens to the servers behind the controller and is over when
// the function returns.
type outage func(t *testing.T, inject *injector, proxy *harness.APIProxy)

var outages = map[string]outage{
	"all connections are cut":         func(_ *testing.T, _ *injector, proxy *harness.APIProxy) { proxy.Cut() },
	"the API server is started again": restarted(cluster.APIServer),
	"etcd is started again":           restarted(cluster.Etcd),
	"API server and etcd freeze":      frozen,
	"every watch is too old":          forgotten,
}

func restarted(component cluster.Component) outage {
	return func(t *testing.T, _ *injector, _ *harness.APIProxy) {
		t.Helper()
		if err := env.Cluster.StopComponent(component); err != nil {
			t.Fatal(err)
		}
		if err := env.Cluster.StartComponent(t.Context(), component); err != nil {
			t.Fatal(err)
		}
	}
}

func frozen(t *testing.T, _ *injector, _ *harness.APIProxy) {
	t.Helper()
	during := 4 * time.Second
	if long() {
		during = 30 * time.Second
	}
	signal := func(s syscall.Signal) error {
		pids := env.Cluster.Pids()
		return errors.Join(syscall.Kill(pids[cluster.APIServer], s), syscall.Kill(pids[cluster.Etcd], s))
	}
	if err := signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	select {
	case <-t.Context().Done():
	case <-time.After(during):
	}
	if err := signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}

// forgotten cuts the watches, and refuses to continue them from where they were until the
// controller has asked for each of them.
func forgotten(t *testing.T, inject *injector, proxy *harness.APIProxy) {
	t.Helper()
	inject.setStale(true)
	defer inject.setStale(false)
	proxy.Cut()
	harness.Eventually(t, patience, func() string {
		if inject.refusedWatches() < 3 {
			return "the controller has not come back to its watches"
		}
		return ""
	})
}

// Between an act and its answer something happens to the servers. In a short run that is
// at one step of the lives, by chance, in a long one at each.
func TestTheServersMayStopFreezeAndForget(t *testing.T) {
	chance, inject := random(t), newInjector()
	controller := startBehind(t, inject)
	of := references(t, inject)
	names := []string{"suspended and resumed", "deleted after its time to live"}
	for _, what := range slices.Sorted(maps.Keys(outages)) {
		t.Run(what, func(t *testing.T) {
			since := env.AuditNow(t)
			namespaces := map[string]string{}
			longest := 0
			for _, life := range names {
				namespaces[life] = env.Namespace(t)
				longest = max(longest, len(lives[life]))
			}
			at := chance.IntN(longest)
			for i := range longest {
				going := slices.DeleteFunc(slices.Clone(names), func(life string) bool { return i >= len(lives[life]) })
				for _, life := range going {
					lives[life][i].act(t, namespaces[life])
				}
				if long() || i == at {
					outages[what](t, inject, controller.proxy)
					awaitServers(t)
				}
				for _, life := range going {
					lives[life][i].await(t, namespaces[life])
				}
			}
			for _, life := range names {
				wantLeft(t, namespaces[life], of[life].left)
			}
			done := carriedOut(t, since)
			for _, life := range names {
				wantMade(t, life, of[life].done, done[namespaces[life]])
			}
		})
	}
}

// awaitServers waits until the API server answers the tests again.
func awaitServers(t *testing.T) {
	t.Helper()
	harness.Eventually(t, patience, func() string {
		if _, err := env.Core.CoreV1().Namespaces().List(t.Context(), metav1.ListOptions{Limit: 1}); err != nil {
			return err.Error()
		}
		return ""
	})
}
