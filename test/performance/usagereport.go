package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
	"github.com/trainjob/controller/pkg/history/store"
	historyusage "github.com/trainjob/controller/pkg/history/usage"
	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/life"
	"github.com/trainjob/controller/test/util/postgres"
)

const (
	usageSlowest = "slowest report"
	// usageOriginals is the number of different lives, which spread over four weeks.
	usageOriginals = 500
)

// copyJobsSQL copies the records without their objects, which a report does not read, and gives the copies other names.
const copyJobsSQL = `
WITH RECURSIVE copies (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM copies WHERE i < %d)
INSERT INTO jobs (uid, namespace, name, labels, %[2]s)
SELECT uid || '-' || i, 'team-' || (i %% 20), name || '-' || i, ',sweep=' || name || '-' || (i / 6) || ',', %[2]s FROM jobs, copies`

const copiedColumns = `version, namespace_uid, runtime, state, reason, message, submitter, command, nodes, restarts, created, started,
  finished, gpus, queue_seconds, run_seconds, counted_until, deleted, deletion_reason, ledger, ledger_end`

// runUsageScenario measures how long a report of one month takes if all records are from that month.
func (b *bench) runUsageScenario(ctx context.Context) (err error) {
	binary, err := harness.BuildBinary(ctx, "./cmd/trainjob-history", false)
	if err != nil {
		return err
	}

	server, err := postgres.Start(ctx, harness.SourceDir())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()

	env, err := b.newEnvironment(ctx, cluster.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, env.close()) }()

	for _, records := range b.options.history {
		b.logf("usage: %d records", records)
		url, err := server.CreateDatabase(ctx, fmt.Sprint("usage", records))
		if err != nil {
			return err
		}

		slowest := 0.0
		for name, database := range map[string]string{"SQLite": filepath.Join(b.dir, fmt.Sprint("usage", records)), "PostgreSQL": url} {
			seconds, err := env.measureUsage(ctx, command{name: currentName, line: binary}, name, database, records)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			slowest = max(slowest, seconds)
		}
		b.results.recorder("usage", currentName, records).add(usageSlowest, "s", slowest)
	}

	return nil
}

// measureUsage returns the median time of the slowest report, in seconds.
func (env *environment) measureUsage(ctx context.Context, build command, name, database string, records int) (slowest float64, err error) {
	want, err := seedUsage(ctx, database, records)
	if err != nil {
		return 0, err
	}

	server, address, err := env.startHistoryServer(ctx, build, database)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, server.stop()) }()

	for _, by := range []string{"namespace", "node", "trainjob", "label:sweep"} {
		var seconds []float64
		for range 7 {
			start := time.Now()
			body, err := harness.Get(ctx, "http://"+address+"/api/v1/usage?by="+by)
			seconds = append(seconds, time.Since(start).Seconds())

			var report historyusage.Report
			if err := errors.Join(err, json.Unmarshal([]byte(body), &report)); err != nil {
				return 0, err
			}
			if got := report.Total.GPUSeconds.Total(); got != want {
				return 0, fmt.Errorf("got %d GPU-seconds by %s, want %d", got, by, want)
			}
		}

		env.bench.results.recorder("usage", currentName, records).add(name+", by "+by, "ms", 1000*median(seconds))
		slowest = max(slowest, median(seconds))
	}

	return slowest, nil
}

// seedUsage fills a database with deleted TrainJobs that had up to three attempts, and returns their GPU-seconds.
func seedUsage(ctx context.Context, database string, records int) (gpuSeconds int64, err error) {
	var changes []history.Change
	for i := range usageOriginals {
		l := life.New("team-0", fmt.Sprint("run-", i), 2, 8, time.Now().Truncate(time.Second).AddDate(0, 0, -29).Add(time.Duration(i)*time.Hour))
		for range i % 3 {
			l.Start(time.Minute).Wait(3*time.Hour).Crash(fmt.Sprint("node-", i%100), "Error").Stop(time.Minute).Restart()
		}

		change := l.Start(time.Minute).Wait(3 * time.Hour).Stop(time.Minute).Finish(trainer.TrainJobComplete).Change()
		change.Summary.MarkDeleted(change.Summary.Finished, history.DeletionReasonTTLExpired)
		changes = append(changes, change)
		gpuSeconds += int64(1+i%3) * 16 * 182 * 60
	}

	s, err := store.Open(ctx, database)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(s.Write(ctx, changes), s.Close()); err != nil {
		return 0, err
	}

	driver := "sqlite"
	if store.IsURL(database) {
		driver = "pgx"
	}
	db, err := sql.Open(driver, database)
	if err != nil {
		return 0, err
	}

	copies := max(records/usageOriginals-1, 1)
	_, err = db.ExecContext(ctx, fmt.Sprintf(copyJobsSQL, copies, copiedColumns))

	return gpuSeconds * int64(copies+1), errors.Join(err, db.Close())
}
