// Package webhook tests admission against a real API server: errors and warnings, behavior during a webhook
// outage, and certificate rotation.
package webhook

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

var (
	env harness.Env
	// proxy simulates the webhook Service.
	proxy *harness.Service
	// webhookAddress is the address of the controller behind proxy.
	webhookAddress string
)

func TestMain(m *testing.M) {
	if os.Getenv(envRunReplica) != "" {
		os.Exit(runReplica())
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "trainjob-admission-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	config, err := writeAdmissionConfig(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	options := cluster.FullStack()
	options.APIServerFlags = append(options.APIServerFlags, "--admission-control-config-file="+config)
	return harness.MainWithSetup(m, options, &env, setUp)
}

func setUp(ctx context.Context) error {
	var err error
	if proxy, err = harness.NewService(); err != nil {
		return err
	}
	if webhookAddress, err = harness.FreeAddress(); err != nil {
		return err
	}
	proxy.SetBackends(webhookAddress)
	if err := env.RegisterWebhooks(ctx, proxy.Address()); err != nil {
		return fmt.Errorf("failed to register the webhooks: %w", err)
	}
	env.Flags = webhookFlags(webhookAddress)
	if err := env.StartController(ctx); err != nil {
		return err
	}
	return env.WaitForWebhooks(ctx)
}

func webhookFlags(address string) []string {
	return harness.WebhookFlags(address)
}

// apply runs kubectl apply on a manifest and returns its output.
func apply(t *testing.T, yaml string, flags ...string) (string, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
		t.Fatal(err)
	}
	return env.TryKubectl(t.Context(), append([]string{"apply", "-f", file}, flags...)...)
}

// stopWebhookServer stops the controller, which serves the webhooks, until the test ends.
func stopWebhookServer(t *testing.T) {
	t.Helper()
	if err := env.StopController(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The test's context is already canceled.
		if err := env.StartController(context.Background()); err != nil {
			t.Fatal(err)
		}
		if err := env.WaitForWebhooks(context.Background()); err != nil {
			t.Error(err)
		}
	})
}
