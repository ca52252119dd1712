package webhook

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/webhook"
	"github.com/trainjob/controller/test/util/builders"
	"github.com/trainjob/controller/test/util/harness"
)

// Clients that stop sending their requests, or never read the responses, must neither block the
// API server's requests nor exceed the memory for connections.
func TestSlowClients(t *testing.T) {
	// The response repeats the UID, and JSON needs six bytes for each of these characters.
	review := `{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"namespace":"NNN","uid":"` +
		strings.Repeat("<", 60_000) + `"}}`
	request := func(length int, body string) string {
		return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			webhook.PathValidateTrainJob, length, body)
	}

	for name, tc := range map[string]struct {
		connections, addresses int
		sent                   string
	}{
		"unread responses":           {connections: 16, addresses: 2, sent: strings.Repeat(request(len(review), review), 30)},
		"a few stalled bodies":       {connections: 4, addresses: 2, sent: request(6<<20, strings.Repeat(" ", 128<<10))},
		"many stalled bodies":        {connections: 600, addresses: 8, sent: request(6<<20, strings.Repeat(" ", 128<<10))},
		"many stalled small bodies":  {connections: 600, addresses: 8, sent: request(64<<10, strings.Repeat(" ", 64<<10-1))},
		"bodies without a last byte": {connections: 32, addresses: 8, sent: request(6<<20, strings.Repeat(" ", 6<<20-1))},
	} {
		t.Run(name, func(t *testing.T) {
			restartWebhookServer(t) // Resets the peak memory.
			namespace := env.Namespace(t)
			env.NewRuntime(t, namespace, builders.TorchSpec())
			job := env.NewTrainJob(t, namespace, "a", builders.Suspend(true))
			before := env.Controller.PeakMemory(t)

			var writers sync.WaitGroup
			for i := range tc.connections {
				dialer := harness.AttackerDialer(t)
				dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i%tc.addresses))}
				conn, err := tls.DialWithDialer(dialer, "tcp", webhookAddress, &tls.Config{InsecureSkipVerify: true})
				if err != nil {
					t.Fatal(err)
				}
				defer conn.NetConn().Close()

				// One namespace cannot use all review slots.
				sent := strings.ReplaceAll(tc.sent, "NNN", fmt.Sprintf("%03d", i))

				// The write fails if the server does not read the request, or closes the connection.
				_ = conn.SetWriteDeadline(time.Now().Add(3 * time.Second))
				writers.Go(func() { _, _ = io.WriteString(conn, sent) })
			}
			writers.Wait()

			jobs := env.Trainer.TrainerV1alpha1().TrainJobs(namespace)
			for i := range 8 {
				size := i % 2 * 200_000
				meta := metav1.ObjectMeta{Name: fmt.Sprint("b", i), Annotations: map[string]string{"a": strings.Repeat("a", size)}}
				_, err := jobs.Create(t.Context(), &trainer.TrainJob{ObjectMeta: meta, Spec: job.Spec}, metav1.CreateOptions{})
				if err != nil {
					t.Errorf("failed to create a TrainJob with an annotation of %d bytes: %v", size, err)
				}
			}

			env.Controller.ExpectBoundedMemory(t, before)
		})
	}
}
