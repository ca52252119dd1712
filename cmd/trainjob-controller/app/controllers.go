package app

import (
	"context"
	"sync"

	"k8s.io/client-go/metadata"

	"github.com/trainjob/controller/pkg/controller"
	"github.com/trainjob/controller/pkg/controller/jobset"
	"github.com/trainjob/controller/pkg/controller/lifecycle"
	"github.com/trainjob/controller/pkg/controller/quarantine"
	"github.com/trainjob/controller/pkg/controller/snapshot"
	"github.com/trainjob/controller/pkg/progress"
)

// newControllers creates the controllers. The returned function runs them until its context is
// canceled and their work queues have drained.
func newControllers(config controller.Config, nodes metadata.Interface, o *Options, s *servers) (func(context.Context), error) {
	snapshotErrors := &controller.SnapshotErrors{}
	snapshotController, err := snapshot.NewController(config, o.externalKinds(), snapshotErrors)
	if err != nil {
		return nil, err
	}
	jobSetController := jobset.NewController(config, snapshotErrors, s.progressEndpoint)
	recovery := lifecycle.RecoveryOptions{ForceDeletePods: o.ForceDeletePods}
	var monitor *progress.Monitor
	if p := s.progressEndpoint; p != nil {
		monitor = &progress.Monitor{URL: p.URL, CABundle: p.CABundle, Clock: config.Clock, OnProbe: config.Metrics.SetProgressProbe}
		recovery.ProgressServerState = func() lifecycle.ProgressServerState {
			return lifecycle.ProgressServerState{
				AvailableSince: monitor.AvailableSince(),
				CACreationTime: s.certs.CACreationTime(),
				MaxReportDelay: o.Progress.Interval + progress.MaxWriteDelay,
			}
		}
	}
	lifecycleController := lifecycle.NewController(config, recovery)
	return func(ctx context.Context) {
		var wg sync.WaitGroup
		wg.Go(func() { snapshotController.Run(ctx, int(o.SnapshotSyncs)) })
		wg.Go(func() { jobSetController.Run(ctx, int(o.JobSetSyncs)) })
		wg.Go(func() { lifecycleController.Run(ctx, int(o.LifecycleSyncs)) })
		if monitor != nil {
			wg.Go(func() { monitor.Run(ctx) })
		}
		if o.PreflightQuarantine > 0 {
			wg.Go(func() { quarantine.NewController(config, nodes, o.PreflightQuarantine).Run(ctx) })
		}
		wg.Wait()
	}, nil
}
