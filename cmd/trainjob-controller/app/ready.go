package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/wait"
	cliflag "k8s.io/component-base/cli/flag"
)

// readyOptions are the flags of the command ready.
type readyOptions struct {
	url     string
	timeout time.Duration
}

// newReadyCommand is the command that asks a controller elsewhere whether it is ready. The
// image has no other program that could.
func newReadyCommand() *cobra.Command {
	options := new(readyOptions)
	sections := options.flags()
	cmd := &cobra.Command{
		Use:   "ready --url URL",
		Short: "Waits until a controller is ready, and says what it waits for if it is not",
		Long: `ready asks the endpoint /readyz of a controller until it answers that it is ready,
or the time is over: then it prints the last answer and fails. The test of the Helm
chart runs it.

  trainjob-controller ready --url http://trainjob-controller-metrics.trainjob-system:8080/readyz`,
		Args:              cobra.NoArgs,
		SilenceUsage:      true,
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM)
			defer stop()
			return options.wait(ctx, cmd.OutOrStdout())
		},
	}
	cmd.Flags().AddFlagSet(sections.FlagSet("ready"))
	cliflag.SetUsageAndHelpFunc(cmd, sections, 0)
	return cmd
}

func (o *readyOptions) flags() cliflag.NamedFlagSets {
	var sections cliflag.NamedFlagSets
	flags := sections.FlagSet("ready")
	flags.StringVar(&o.url, "url", "http://localhost:8080/readyz", "Where the controller answers whether it is ready.")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "How long to ask.")
	return sections
}

// wait asks once a second.
func (o *readyOptions) wait(ctx context.Context, out io.Writer) error {
	if where, err := url.Parse(o.url); err != nil || where.Host == "" {
		return fmt.Errorf("--url: %q is no URL such as http://localhost:8080/readyz", o.url)
	}
	client := &http.Client{Timeout: 10 * time.Second}
	last := errors.New("it was not asked")
	err := wait.PollUntilContextTimeout(ctx, time.Second, o.timeout, true, func(ctx context.Context) (bool, error) {
		answer := askReady(ctx, client, o.url)
		// The end of the time cuts the last question short; the answer before it says more.
		if ctx.Err() == nil {
			last = answer
		}
		return answer == nil, nil
	})
	if err != nil {
		return fmt.Errorf("%s is not ready: %w; see docs/deploying.md, \"When something is wrong\"", o.url, last)
	}
	_, err = fmt.Fprintf(out, "%s is ready\n", o.url)
	return err
}

// askReady is nil if the controller is ready, or why it is not.
func askReady(ctx context.Context, client *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<16))
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, strings.TrimSpace(string(body)))
	}
	return nil
}
