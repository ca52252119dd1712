package chaos

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/cluster"
)

// outage is something that happens to the servers behind the controller. It calls begun when
// they are out, and is over when it returns.
type outage func(t *testing.T, s *subject, begun func())

var outages = []struct {
	name   string
	happen outage
}{
	{"all connections are cut", func(_ *testing.T, s *subject, begun func()) {
		s.proxy.Cut()
		begun()
	}},
	{"every watch is too old", forgotten},
	{"API server and etcd freeze", frozen},
	{"etcd is started again", restarted(cluster.Etcd)},
	{"the API server is started again", restarted(cluster.APIServer)},
}

func restarted(component cluster.Component) outage {
	return func(t *testing.T, _ *subject, begun func()) {
		t.Helper()
		must(t, env.Cluster.StopComponent(component))
		defer begun()
		if long() {
			begun() // calls that fail meanwhile cost up to a minute of backoff
		}
		must(t, env.Cluster.StartComponent(t.Context(), component))
	}
}

func frozen(t *testing.T, _ *subject, begun func()) {
	t.Helper()
	signal := func(s syscall.Signal) error {
		pids := env.Cluster.Pids()
		return errors.Join(syscall.Kill(pids[cluster.APIServer], s), syscall.Kill(pids[cluster.Etcd], s))
	}
	must(t, signal(syscall.SIGSTOP))
	begun()
	time.Sleep(time.Duration(size(2, 30)) * time.Second)
	must(t, signal(syscall.SIGCONT))
}

// forgotten cuts the watches, and refuses to continue them from where they were until the
// controller has asked for them.
func forgotten(t *testing.T, s *subject, begun func()) {
	t.Helper()
	s.setStale(true)
	defer s.setStale(false)
	s.proxy.Cut()
	begun()
	eventually(t, func() string {
		if s.refusedWatches() < 3 {
			return "the controller has not come back to its watches"
		}
		return ""
	})
}

// interrupted is a life with an outage between the act of a step and its answer.
type interrupted struct {
	life      string
	step      int
	namespace string
}

func (i interrupted) String() string { return fmt.Sprint(i.life, ", step ", i.step) }

// In a long run each outage meets a job at every step of every life. In a short one it meets
// one, of the life that waits for no timer and no garbage collector.
func TestTheServersMayStopFreezeAndForget(t *testing.T) {
	chance, names := random(t), []string{"suspended and resumed"}
	if long() {
		names = lifeNames
	}
	for _, o := range outages {
		var jobs []interrupted
		for _, life := range names {
			steps := len(lives[life])
			for _, step := range chance.Perm(steps)[:size(1, steps)] {
				jobs = append(jobs, interrupted{life, step, newNamespace(t)})
			}
		}
		t.Run(o.name, func(t *testing.T) { interrupt(t, jobs, o.happen) })
	}
}

// interrupt brings each job to its step, and lets the controller's answers run into the outage.
func interrupt(t *testing.T, jobs []interrupted, happen outage) {
	s, of, since := startSubject(t), references(t), env.AuditNow(t)
	each(t, jobs, len(jobs), func(t *testing.T, job interrupted) { live(t, lives[job.life][:job.step], job.namespace) })
	release := s.hold()
	defer release()
	for _, job := range jobs {
		lives[job.life][job.step].act(t, job.namespace)
	}
	happen(t, s, release)
	wantLeft(t, metav1.NamespaceDefault, "") // every kind is served again
	each(t, jobs, len(jobs), func(t *testing.T, job interrupted) {
		lives[job.life][job.step].await(t, job.namespace)
		live(t, lives[job.life][job.step+1:], job.namespace)
		wantLeft(t, job.namespace, of[job.life].left)
		empty(t, job.namespace)
	})
	done := carriedOut(t, since)
	for _, job := range jobs {
		wantMade(t, job.String(), of[job.life].done, done[job.namespace])
	}
	t.Logf("%d jobs were interrupted", len(jobs))
}
