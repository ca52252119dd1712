// Package failover takes the leader away, again and again and in every way, and checks
// that its work goes on: nothing late, nothing twice. The replicas have the identity and
// the lease times of artifacts/deploy.
package failover

import (
	"context"
	"os"
	"testing"

	"github.com/trainjob/controller/test/cluster"
	"github.com/trainjob/controller/test/harness"
)

var env harness.Env

func TestMain(m *testing.M) {
	os.Exit(harness.MainPrepared(m, cluster.WithoutJobSetController(), &env, func(context.Context) error {
		return os.WriteFile(env.LogFile(), nil, 0o644) // the test starts the replicas
	}))
}
