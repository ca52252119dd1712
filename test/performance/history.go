package main

import (
	"compress/gzip"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	_ "modernc.org/sqlite" // Registers the driver.

	"github.com/trainjob/controller/pkg/util/shell"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

// historyListRatio is the highest ratio between this build's time for a list and the previous build's.
const historyListRatio = "slowest list relative to before"

// historyRequests are the requests to time. want is a part of the correct response.
var historyRequests = []struct {
	metric, path, want string
	isList             bool
}{
	{metric: "list page", path: "/", want: "run-1<", isList: true},
	{metric: "list page, common label", path: "/?labelSelector=owner%3Duser-1", want: "run-1<", isList: true},
	{metric: "list page, rare label", path: "/?labelSelector=sweep%3Dsweep-7", want: "run-42<", isList: true},
	{metric: "list page, by name", path: "/?text=run-42", want: "run-42<", isList: true},
	{metric: "list API", path: "/api/v1/jobs", want: `"run-1"`, isList: true},
	{metric: "list API, rare label", path: "/api/v1/jobs?labelSelector=sweep%3Dsweep-7", want: `"run-42"`, isList: true},
	{metric: "TrainJob page", path: "/jobs/uid-42", want: "run-42"},
	{metric: "compare page", path: "/diff?job=uid-42&job=uid-43", want: "run-43"},
}

// seedHistorySQL adds copies of the finished TrainJobs to the first version of the schema, so that each build
// starts with the same file and migrates it. A sweep has six runs. To save space, only the first runs have pods and events.
const seedHistorySQL = `
CREATE TEMP TABLE copies AS
  WITH RECURSIVE runs (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM runs WHERE i < %[1]d)
  SELECT i, 100 + %[1]d - i AS copy, (SELECT id FROM jobs WHERE name = iif(i %% 5 = 0, 'failed', 'complete')) AS original FROM runs;
INSERT INTO jobs SELECT copy, 'uid-' || i, version, 'team-' || (i %% 20), 'uid-team-' || (i %% 20), 'run-' || i, runtime, state, reason, message,
  submitter, command, ',owner=user-' || (i %% 50) || ',sweep=sweep-' || (i / 6) || ',', nodes, restarts, progress,
  created - i * 1000000, started, finished, gpus, queue_seconds, run_seconds, counted_until, finished, 'TTLExpired', size
  FROM copies JOIN jobs ON id = original ORDER BY copy;
INSERT INTO parts SELECT copy, kind, name, version, time, data FROM copies JOIN parts ON job = original WHERE kind = 1 OR i < 100 ORDER BY copy`

// runHistoryScenario measures how long the history server takes to respond, for each number of records.
func (b *bench) runHistoryScenario(ctx context.Context) (err error) {
	binary, err := harness.BuildBinary(ctx, "./cmd/trainjob-history", false)
	if err != nil {
		return err
	}
	builds := []command{{name: currentName, line: binary}}
	if b.options.historyBefore != "" {
		builds = append(builds, command{name: previousName, line: b.options.historyBefore})
	}

	env, err := b.newEnvironment(ctx, cluster.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, env.close()) }()

	for _, records := range b.options.history {
		b.logf("history: %d records", records)
		if err := b.results.discardOnError(func() error { return env.measureHistory(ctx, builds, records) }); err != nil {
			return err
		}
	}

	return nil
}

// measureHistory starts all builds, and sends each request to them in turn, so that noise affects them equally.
func (env *environment) measureHistory(ctx context.Context, builds []command, records int) (err error) {
	addresses := map[string]string{}
	for _, build := range builds {
		database := filepath.Join(env.bench.dir, fmt.Sprintf("history-%s-%d.db", build.name, records))
		if err := seedHistory(ctx, database, records); err != nil {
			return fmt.Errorf("failed to create the database: %w", err)
		}

		var server *process
		if server, addresses[build.name], err = env.startHistoryServer(ctx, build, database); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, server.stop()) }()

		recorder := env.bench.results.recorder("history", build.name, records)
		recorder.recordDuration("start, with migrations", time.Since(server.started))

		// The server computes the usage of the migrated records in the background.
		err = wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
			body, _ := harness.Get(ctx, "http://"+addresses[build.name]+"/api/v1/usage")
			return !strings.Contains(body, "still adding up"), nil
		})
		if err != nil {
			return err
		}
		recorder.recordDuration("start, until usage is complete", time.Since(server.started))
	}

	const repetitions = 41
	slowest := 0.0
	for _, request := range historyRequests {
		milliseconds := map[string][]float64{}
		for i := range repetitions * len(builds) {
			name := builds[i%len(builds)].name
			start := time.Now()
			body, err := harness.Get(ctx, "http://"+addresses[name]+request.path)
			milliseconds[name] = append(milliseconds[name], time.Since(start).Seconds()*1000)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if !strings.Contains(body, request.want) {
				return fmt.Errorf("%s: the response to %s lacks %q: %.200s", name, request.path, request.want, body)
			}
		}

		for _, build := range builds {
			env.bench.results.recorder("history", build.name, records).add(request.metric, "ms", median(milliseconds[build.name]))
		}
		if before, measured := milliseconds[previousName]; measured && request.isList {
			slowest = max(slowest, median(milliseconds[currentName])/median(before))
		}
	}

	if slowest > 0 {
		env.bench.results.recorder("history", currentName, records).add(historyListRatio, "×", slowest)
	}

	return nil
}

// startHistoryServer starts a build, and returns it with the address of its web UI.
func (env *environment) startHistoryServer(ctx context.Context, build command, database string) (*process, string, error) {
	address, err := harness.FreeAddress()
	if err != nil {
		return nil, "", err
	}

	build.line += " --kubeconfig {kubeconfig} --bind-address {address} --metrics-secure=false --web-bind-address " + address +
		" --retention-period 0 --retention-size 0 --retention-size-per-namespace 0 --database " + shell.Quote([]string{database})
	server, err := env.startController(ctx, build)

	return server, address, err
}

// seedHistory creates a database from the oldest frozen one, with the given number of additional records.
func seedHistory(ctx context.Context, database string, records int) error {
	fixture, err := os.Open(filepath.Join(harness.SourceDir(), "test", "frozen", "testdata", "dd4b2c9b", "sqlite.db.gz"))
	if err != nil {
		return err
	}
	defer fixture.Close()

	reader, err := gzip.NewReader(fixture)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(reader)
	if err = errors.Join(err, os.WriteFile(database, data, 0o600)); err != nil {
		return err
	}

	db, err := sql.Open("sqlite", database+"?_pragma=journal_mode(OFF)&_pragma=synchronous(OFF)&_pragma=cache_size(-500000)")
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, fmt.Sprintf(seedHistorySQL, records))

	return errors.Join(err, db.Close())
}
