package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// Restore writes values to etcd by key, such as /registry/pods/NAMESPACE/NAME. Unlike objects that
// a client creates, they keep their UIDs, timestamps and status, and bypass admission.
//
// It restarts kube-controller-manager and JobSet, which must be enabled. They could otherwise see a
// Job before its pods, and create others.
func (c *Cluster) Restore(ctx context.Context, values map[string][]byte) error {
	controllers := []Component{ControllerManager, JobSet}
	for _, name := range controllers {
		if err := c.StopComponent(name); err != nil {
			return err
		}
	}

	for key, value := range values {
		body, _ := json.Marshal(map[string][]byte{"key": []byte(key), "value": value}) // Bytes cannot fail.
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url("http", etcdPort)+"/v3/kv/put", bytes.NewReader(body))
		if err != nil {
			return err
		}
		if _, err := fetch(http.DefaultClient, request); err != nil {
			return fmt.Errorf("failed to write %s: %w", key, err)
		}
	}

	return c.startParallel(ctx, controllers)
}
