package app

import (
	"context"
	"sync"

	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/jobset"
	"github.com/trainjob/controller/pkg/controller/lifecycle"
	"github.com/trainjob/controller/pkg/controller/snapshot"
	"github.com/trainjob/controller/pkg/progress"
	"github.com/trainjob/controller/pkg/trainjob/recovery"
)

// newControllers creates the controllers. The returned function runs them until its context is
// canceled and their work queues have drained.
func newControllers(config controller.Config, o *Options, s *servers) (func(context.Context), error) {
	snapshotErrors := &controller.SnapshotErrors{}
	snapshotController, err := snapshot.NewController(config, o.externalKinds(), snapshotErrors)
	if err != nil {
		return nil, err
	}
	var monitor *progress.Monitor
	if p := s.progressEndpoint; p != nil {
		monitor = &progress.Monitor{URL: p.URL, CABundle: p.CABundle, Clock: config.Clock, OnProbe: config.Metrics.SetProgressProbe}
		p.State = func() recovery.ProgressServerState {
			return recovery.ProgressServerState{
				AvailableSince: monitor.AvailableSince(),
				CACreationTime: s.certs.CACreationTime(),
				MaxReportDelay: o.Progress.Interval + progress.MaxWriteDelay,
			}
		}
	}
	jobSetController := jobset.NewController(config, snapshotErrors, s.progressEndpoint)
	lifecycleController := lifecycle.NewController(config)
	return func(ctx context.Context) {
		var wg sync.WaitGroup
		wg.Go(func() { snapshotController.Run(ctx, int(o.SnapshotSyncs)) })
		wg.Go(func() { jobSetController.Run(ctx, int(o.JobSetSyncs)) })
		wg.Go(func() { lifecycleController.Run(ctx, int(o.LifecycleSyncs)) })
		if monitor != nil {
			wg.Go(func() { monitor.Run(ctx) })
		}
		wg.Wait()
	}, nil
}
