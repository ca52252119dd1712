package main

import (
	"context"
	"fmt"

	"k8s.io/component-base/metrics/testutil"
)

const (
	// apiServerAllocations is the memory that the API server allocates for all of its clients. Unlike CPU time, it is
	// the same for the same requests. It falls if controllers are so far behind that they skip status writes.
	apiServerAllocations = "API server allocations"

	allocatedBytesMetric = "go_memstats_alloc_bytes_total"
	mebibyte             = 1 << 20
)

// startAllocationCount returns a function that records what the API server has allocated since this call, for n TrainJobs.
func (env *environment) startAllocationCount(ctx context.Context, recorder *recorder) (record func(n int) error, err error) {
	before, err := env.allocatedBytes(ctx)
	if err != nil {
		return nil, err
	}

	return func(n int) error {
		after, err := env.allocatedBytes(ctx)
		if err != nil {
			return err
		}
		recorder.add(apiServerAllocations, "MiB per TrainJob", (after-before)/mebibyte/float64(n))

		return nil
	}, nil
}

// allocatedBytes returns the number of bytes that the API server has allocated since it started.
func (env *environment) allocatedBytes(ctx context.Context) (float64, error) {
	body, err := env.core.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	if err != nil {
		return 0, fmt.Errorf("failed to read the API server's metrics: %w", err)
	}

	all := testutil.NewMetrics()
	if err := testutil.ParseMetrics(string(body), &all); err != nil {
		return 0, fmt.Errorf("failed to parse the API server's metrics: %w", err)
	}
	series := all[allocatedBytesMetric]
	if len(series) == 0 {
		return 0, fmt.Errorf("the API server does not report %s", allocatedBytesMetric)
	}

	return float64(series[0].Value), nil
}
