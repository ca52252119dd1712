//go:build linux

package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/e2e/testbed"
)

// TestExistingCluster runs this binary as make e2e-cluster does, with the kubeconfig of the local nodes.
func TestExistingCluster(t *testing.T) {
	t.Parallel()
	command := func(t *testing.T, kubeconfig, scenarios string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "/proc/self/exe", "-test.v", "-test.run="+scenarios,
			"-kubeconfig="+kubeconfig, "-image="+testbed.DebianImage)
	}
	created := regexp.MustCompile(`created namespace (\S+)`)
	expectCleanup := func(t *testing.T, output string) {
		t.Helper()
		match := created.FindStringSubmatch(output)
		if match == nil {
			t.Fatalf("expected a namespace in the output:\n%s", output)
		}
		namespace, err := env.Core.CoreV1().Namespaces().Get(t.Context(), match[1], metav1.GetOptions{})
		if !apierrors.IsNotFound(err) && namespace.DeletionTimestamp == nil {
			t.Errorf("namespace %s was not deleted (error: %v)", match[1], err)
		}
	}

	t.Run("reports the results and cleans up", func(t *testing.T) {
		out, err := command(t, testCluster.Kubeconfig(), "TTL|Preflight").CombinedOutput()
		image := regexp.QuoteMeta("trainjob-controller:" + testbed.Version())
		want := regexp.MustCompile(`(?s)Controller +` + image + `\n.*MESSAGE\nTTL +passed .*\nPreflight +skipped `)
		if err != nil || !want.Match(out) {
			t.Errorf("got error %v, want a report that matches %s:\n%s", err, want, out)
		}
		expectCleanup(t, string(out))
	})

	t.Run("cleans up after an interrupt", func(t *testing.T) {
		cmd := command(t, testCluster.Kubeconfig(), "Deadline")
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		for scanner := bufio.NewScanner(stdout); scanner.Scan(); {
			fmt.Fprintln(&out, scanner.Text())
			if scanner.Text() == "=== RUN   TestAcceptance/Deadline" {
				_ = cmd.Process.Signal(os.Interrupt) // The exit code shows whether it arrived.
			}
		}
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 130 {
			t.Errorf("got error %v, want exit code 130:\n%s", err, &out)
		}
		expectCleanup(t, out.String())
	})

	t.Run("lists the missing permissions", func(t *testing.T) {
		kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
		if err := testCluster.WriteKubeconfig(kubeconfig, "visitor"); err != nil {
			t.Fatal(err)
		}
		out, err := command(t, kubeconfig, "").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "missing permissions for a new namespace: create namespaces") {
			t.Errorf("got error %v, want a failure that lists the missing permissions:\n%s", err, out)
		}
	})
}
