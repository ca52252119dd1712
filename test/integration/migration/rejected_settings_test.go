package migration

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/trainerv23"
)

const rejectedSettingsHeading = "Check for rejected settings"

// TestRejectedSettingsCheck uses its own API server, because the check reads all namespaces.
func TestRejectedSettingsCheck(t *testing.T) {
	t.Parallel()
	old, err := harness.Start(t.Context(), cluster.APIServerOnly())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, old.Stop()) })

	const namespace = "default"
	harness.Must(t, trainerv23.CreateRuntimes(t.Context(), old.Dynamic, namespace))
	create := func(job string, options trainerv23.Options) {
		options.ExcludedKinds = append(options.ExcludedKinds, "JobSet")
		harness.Must(t, trainerv23.Create(t.Context(), old.Dynamic, namespace, job, options))
	}
	for _, job := range []string{trainerv23.RunningJobName, trainerv23.QueuedMPIJobName, trainerv23.FinishedJobName} {
		create(job, trainerv23.Options{})
	}

	shell := old.NewShell(t)
	shell.AddPlugin(t)
	section := harness.Guide(t, "admin/migration.md")[2]
	if section.Heading != rejectedSettingsHeading {
		t.Fatalf("got the third section %q, want the check to precede every change", section.Heading)
	}
	// An interactive shell continues after an error.
	check := func(setUp string) string {
		output, _ := shell.Try(t, "set +eu +o pipefail\n"+setUp+"\n"+section.Blocks[0])
		return output
	}

	if output := check(""); output != "None found\n" {
		t.Errorf("got output %q for valid TrainJobs, want None found", output)
	}

	for name, setUp := range map[string]string{
		"the API server denies the request": `kubectl() { command kubectl "$@" --as=nobody; }`,
		"the plugin is not installed":       `kubectl() { command kubectl "${@/#trainjob/missing}"; }`,
		"the plugin is killed":              `kubectl() { [ "$1" != trainjob ] && command kubectl "$@"; }`,
	} {
		if output := check(setUp); output == "" || strings.Contains(output, "None found") {
			t.Errorf("%s: got output %q, want an error", name, output)
		}
	}

	// The runtime was fixed after Trainer had taken these snapshots.
	withoutHostnames := func(object *unstructured.Unstructured) {
		if object.GetKind() != "ConfigMap" {
			return
		}
		snapshot, _, _ := unstructured.NestedString(object.Object, "data", "runtime")
		snapshot = strings.Replace(snapshot, "\n      replicatedJobs:", "\n      network: {enableDNSHostnames: false}\n      replicatedJobs:", 1)
		harness.Must(t, unstructured.SetNestedField(object.Object, snapshot, "data", "runtime"))
	}
	create(trainerv23.RunningJobName, trainerv23.Options{Name: "old-snapshot", MutateFunc: withoutHostnames})
	create(trainerv23.FinishedJobName, trainerv23.Options{Name: "old-finished", MutateFunc: withoutHostnames})
	output := check("")
	expectStranded(t, output, namespace, "old-snapshot")
	expectInOutput(t, output, "enableDNSHostnames")

	// A valid runtime must not stand in for a snapshot that cannot be read.
	old.Kubectl(t, "create", "clusterrole", "reader", "--verb=get,list", "--resource=trainjobs,trainingruntimes,clustertrainingruntimes")
	old.Kubectl(t, "create", "clusterrolebinding", "reader", "--clusterrole=reader", "--user=reader")
	harness.Eventually(t, harness.Timeout, func() string {
		output := check(`kubectl() { command kubectl "$@" --as=reader; }`)
		if !strings.Contains(output, "old-snapshot cannot get a new JobSet") {
			return "got output " + output
		}
		return ""
	})

	// Before v2.3, Trainer took no snapshots.
	create(trainerv23.QueuedJobName, trainerv23.Options{Name: "no-snapshot", ExcludedKinds: []string{"ConfigMap"}})
	old.Kubectl(t, "patch", "clustertrainingruntime", "torch", "--type=merge", "-p",
		`{"spec":{"template":{"spec":{"network":{"enableDNSHostnames":false}}}}}`)
	expectStranded(t, check(""), namespace, "no-snapshot", "old-snapshot")
}

// expectStranded checks which TrainJobs of a namespace cannot get a new JobSet, according to the output of the check.
func expectStranded(t *testing.T, output, namespace string, want ...string) {
	t.Helper()
	var got []string
	for _, match := range regexp.MustCompile(`(?m)^`+namespace+`/(\S+) cannot get a new JobSet`).FindAllStringSubmatch(output, -1) {
		got = append(got, match[1])
	}

	if diff := cmp.Diff(want, got); diff != "" || strings.Contains(output, "None found") {
		t.Errorf("unexpected TrainJobs that cannot get a new JobSet (-want +got):\n%s\noutput:\n%s", diff, output)
	}
}
