package harness

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// ServeLogs starts a fake kubelet that serves container logs for the simulated nodes. getLog returns the
// log of a container.
func (e *Env) ServeLogs(ctx context.Context, getLog func(pod, container string) string) error {
	e.kubelet = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The kubelet's path is /containerLogs/NAMESPACE/POD/CONTAINER.
		parts := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
		if len(parts) != 4 || parts[0] != "containerLogs" {
			http.NotFound(w, r)
			return
		}

		var stamp string
		if r.URL.Query().Get("timestamps") == "true" {
			stamp = "2026-01-01T00:00:00.000000000Z "
		}

		for line := range strings.Lines(getLog(parts[2], parts[3])) {
			_, _ = io.WriteString(w, stamp+line) // the client may have disconnected
		}
	}))
	port := e.kubelet.Listener.Addr().(*net.TCPAddr).Port
	patch := fmt.Appendf(nil,
		`{"status":{"addresses":[{"type":"InternalIP","address":"127.0.0.1"}],"daemonEndpoints":{"kubeletEndpoint":{"Port":%d}}}}`, port)
	nodes, err := e.Core.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes.Items {
		if _, err := e.Core.CoreV1().Nodes().Patch(ctx, node.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status"); err != nil {
			return fmt.Errorf("failed to set kubelet endpoint of node %s: %w", node.Name, err)
		}
	}
	return nil
}
