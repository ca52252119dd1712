package app

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
	"k8s.io/klog/v2"
)

// listeners returns the addresses of the enabled servers, by name.
func listeners(o *Options) map[string]string {
	addresses := map[string]string{"health": o.BindAddress}
	if o.Metrics.Secure {
		addresses["metrics"] = o.Metrics.BindAddress
	}
	if o.Webhook.Enabled {
		addresses["webhook"] = o.Webhook.BindAddress
	}
	if o.Progress.Enabled {
		addresses["progress"] = o.Progress.BindAddress
	}
	return addresses
}

func TestOutOfClusterDefaults(t *testing.T) {
	const freePort = "127.0.0.1:0"
	tests := map[string]struct {
		inPod bool
		args  string
		want  map[string]string
	}{
		"a pod keeps its defaults": {
			inPod: true,
			args:  "--progress-server",
			want:  map[string]string{"health": ":8080", "metrics": ":8443", "webhook": ":9443", "progress": ":9444"},
		},
		"a notebook with a kubeconfig": {
			inPod: true,
			args:  "--kubeconfig=file --leader-elect-resource-namespace=trainjob-system",
			want:  map[string]string{"health": freePort, "metrics": freePort},
		},
		"a pod without flags serves the webhooks": {
			inPod: true,
			want:  map[string]string{"health": ":8080", "metrics": ":8443", "webhook": ":9443"},
		},
		"only a kubeconfig": {
			args: "--kubeconfig=file",
			want: map[string]string{"health": freePort, "metrics": freePort},
		},
		"public health checks do not publish the metrics": {
			args: "--bind-address=:8080",
			want: map[string]string{"health": ":8080", "metrics": freePort},
		},
		"a metrics address": {
			args: "--metrics-bind-address=:8443",
			want: map[string]string{"health": freePort, "metrics": ":8443"},
		},
		"the webhooks stay on loopback": {
			args: "--webhook",
			want: map[string]string{"health": freePort, "metrics": freePort, "webhook": "127.0.0.1:9443"},
		},
		"a webhook address enables the webhooks": {
			args: "--webhook-bind-address=:443",
			want: map[string]string{"health": freePort, "metrics": freePort, "webhook": ":443"},
		},
		"disabled webhooks stay disabled": {
			args: "--webhook=false --webhook-bind-address=:443",
			want: map[string]string{"health": freePort, "metrics": freePort},
		},
		"the progress server enables the webhooks": {
			args: "--progress-server",
			want: map[string]string{"health": freePort, "metrics": freePort, "webhook": "127.0.0.1:9443", "progress": "127.0.0.1:9444"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Setenv("KUBERNETES_SERVICE_HOST", "")
			t.Setenv("KUBECONFIG", "file")
			if tc.inPod {
				t.Setenv("KUBECONFIG", "")
				t.Setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
			}
			options := NewOptions()
			flags := pflag.NewFlagSet(name, pflag.ContinueOnError)
			for _, section := range options.Flags().FlagSets {
				flags.AddFlagSet(section)
			}
			if err := flags.Parse(strings.Fields(tc.args)); err != nil {
				t.Fatal(err)
			}

			applyOutOfClusterDefaults(klog.Logger{}, options, flags)

			if diff := cmp.Diff(tc.want, listeners(options)); diff != "" {
				t.Errorf("unexpected servers (-want +got):\n%s", diff)
			}
		})
	}
}
