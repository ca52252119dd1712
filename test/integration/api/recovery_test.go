package api

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	jobset "sigs.k8s.io/jobset/api/jobset/v1alpha2"

	"github.com/trainjob/controller/test/harness"
)

func TestRunPolicyProgressDeadline(t *testing.T) {
	t.Parallel()
	for _, resource := range runtimeKinds {
		t.Run(kinds[resource], func(t *testing.T) {
			runtime := create(t, resource, baseRuntime, "metadata: {name: null, generateName: deadline-}", `spec: {runPolicy: {progressDeadlineSeconds: 30}}`)
			expectInvalid(t, dryRunPatch(t, resource, runtime.GetName(), `spec: {runPolicy: {progressDeadlineSeconds: 29}}`),
				"spec.runPolicy.progressDeadlineSeconds")
			patch(t, resource, runtime.GetName(), `spec: {runPolicy: {progressDeadlineSeconds: 900}}`)
		})
	}
}

// newImpersonatingClient returns a client that impersonates user. RBAC allows all of its requests, so only admission can deny a request.
func newImpersonatingClient(t *testing.T, user string) kubernetes.Interface {
	t.Helper()
	config := rest.CopyConfig(env.Config)
	config.Impersonate = rest.ImpersonationConfig{UserName: user, Groups: []string{"system:masters"}}
	return kubernetes.NewForConfigOrDie(config)
}

// enforcePolicy applies a policy manifest from artifacts and waits until the probe request is denied. The policy is
// deleted when the test ends.
func enforcePolicy(t *testing.T, file string, probe func() error) {
	t.Helper()
	file = filepath.Join(harness.SourceDir(), "artifacts", file)
	env.Kubectl(t, "apply", "-f", file)
	t.Cleanup(func() {
		if out, err := env.TryKubectl(context.Background(), "delete", "-f", file); err != nil {
			t.Errorf("failed to delete the admission policy: %v\n%s", err, out)
		}
	})
	harness.Eventually(t, harness.Timeout, func() string {
		if probe() == nil {
			return "the policy is not enforced yet"
		}
		return ""
	})
}

// expectDenied checks that a policy denied a request with the given message, or allowed it if message is empty.
func expectDenied(t *testing.T, err error, message string) {
	t.Helper()
	if message == "" && err != nil {
		t.Errorf("got error %v, want none", err)
	}
	if message != "" && (!apierrors.IsForbidden(err) || !strings.Contains(err.Error(), message)) {
		t.Errorf("got error %v, want Forbidden with %q", err, message)
	}
}

// customNamespaceUser is the controller's username when it is installed in a non-default namespace with kustomize.
const customNamespaceUser = "system:serviceaccount:elsewhere:trainjob-controller"

var minimalPodSpec = corev1.PodSpec{
	RestartPolicy: corev1.RestartPolicyNever,
	Containers:    []corev1.Container{{Name: "node", Image: "node:1"}},
}

func TestJobDeadlinePolicy(t *testing.T) {
	namespace := env.Namespace(t)
	for name, owner := range map[string]metav1.TypeMeta{
		"jobset":    {APIVersion: jobset.GroupVersion.String(), Kind: "JobSet"},
		"no-ttl":    {APIVersion: jobset.GroupVersion.String(), Kind: "JobSet"},
		"cronjob":   {APIVersion: "batch/v1", Kind: "CronJob"},
		"lookalike": {APIVersion: "example.com/v1", Kind: "JobSet"},
		"unowned":   {},
	} {
		job := &batchv1.Job{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"a": "b"}},
			Spec: batchv1.JobSpec{
				Suspend:  new(true), // More fields are mutable in a suspended Job.
				Template: corev1.PodTemplateSpec{Spec: minimalPodSpec},
			},
		}
		if name != "no-ttl" {
			job.Spec.TTLSecondsAfterFinished = new(int32(60))
		}
		if owner.Kind != "" {
			job.OwnerReferences = []metav1.OwnerReference{{APIVersion: owner.APIVersion, Kind: owner.Kind, Name: "a", UID: "u", Controller: new(true)}}
		}
		if _, err := env.Core.BatchV1().Jobs(namespace).Create(t.Context(), job, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	try := func(user, job, patch string) error {
		_, err := newImpersonatingClient(t, user).BatchV1().Jobs(namespace).Patch(t.Context(), job, types.MergePatchType, toJSON(t, patch),
			metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}})
		return err
	}
	const (
		deadline   = `spec: {activeDeadlineSeconds: 1}`
		wrongJob   = "may update only the Jobs of a JobSet"
		wrongField = "may change only spec.activeDeadlineSeconds"
	)
	enforcePolicy(t, "admission-policy/job-deadlines.yaml", func() error { return try(controllerUser, "unowned", deadline) })

	withSpec := func(fields string) string { return `spec: {activeDeadlineSeconds: 1, ` + fields + `}` }
	withMetadata := func(fields string) string { return `{metadata: {` + fields + `}, ` + deadline + `}` }
	const jobSetOwner = `ownerReferences: [{apiVersion: jobset.x-k8s.io/v1alpha2, kind: JobSet, name: b, uid: v, controller: true}]`
	for name, tc := range map[string]struct{ job, patch, want string }{
		"set the deadline":                          {"jobset", deadline, ""},
		"Job without an owner":                      {"unowned", deadline, wrongJob},
		"Job owned by a CronJob":                    {"cronjob", deadline, wrongJob},
		"owner from another group":                  {"lookalike", deadline, wrongJob},
		"adopt a Job":                               {"unowned", withMetadata(jobSetOwner), wrongJob},
		"set a deadline other than 1":               {"jobset", `spec: {activeDeadlineSeconds: 2}`, wrongField},
		"change only another field":                 {"jobset", `spec: {parallelism: 5}`, wrongField},
		"set the deadline and change another field": {"jobset", withSpec(`parallelism: 5`), wrongField},
		"set the deadline and resume":               {"jobset", withSpec(`suspend: false`), wrongField},
		"set the deadline and remove a field":       {"jobset", withSpec(`ttlSecondsAfterFinished: null`), wrongField},
		"set the deadline and add a field":          {"no-ttl", withSpec(`ttlSecondsAfterFinished: 0`), wrongField},
		"set the deadline and change the template":  {"jobset", withSpec(`template: {spec: {nodeSelector: {a: b}}}`), wrongField},
		"set the deadline and change a label":       {"jobset", withMetadata(`labels: {a: c}`), wrongField},
		"set the deadline and add an annotation":    {"jobset", withMetadata(`annotations: {a: b}`), wrongField},
		"set the deadline and add a finalizer":      {"jobset", withMetadata(`finalizers: [example.com/hold]`), wrongField},
		"set the deadline and replace the owner":    {"jobset", withMetadata(jobSetOwner), wrongField},
		"set the deadline and remove the owner":     {"jobset", withMetadata(`ownerReferences: null`), wrongField},
	} {
		t.Run(name, func(t *testing.T) {
			expectDenied(t, try(controllerUser, tc.job, tc.patch), tc.want)
			expectDenied(t, try(customNamespaceUser, tc.job, tc.patch), tc.want)
			expectDenied(t, try(adminUser, tc.job, tc.patch), "")
		})
	}
}

func TestForceDeletePolicy(t *testing.T) {
	namespace := env.Namespace(t)
	pods, jobSetLabels := env.Core.CoreV1().Pods(namespace), map[string]string{jobset.JobSetNameKey: "a"}
	const denied = "may delete only the terminating pods of a JobSet"
	cases := map[string]struct {
		labels      map[string]string
		terminating bool
		want        string
	}{
		"terminating-jobset-pod":    {labels: jobSetLabels, terminating: true},
		"running-jobset-pod":        {labels: jobSetLabels, want: denied},
		"terminating-other-pod":     {labels: map[string]string{"a": "b"}, terminating: true, want: denied},
		"terminating-unlabeled-pod": {terminating: true, want: denied},
		"running-unlabeled-pod":     {want: denied},
	}
	for name, tc := range cases {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: tc.labels}, Spec: minimalPodSpec}
		pod.Spec.NodeName = "node" // A pod without a node is deleted immediately.
		if _, err := pods.Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		if tc.terminating {
			if err := pods.Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	try := func(user, pod string) error {
		options := metav1.DeleteOptions{GracePeriodSeconds: new(int64(0)), DryRun: []string{metav1.DryRunAll}}
		return newImpersonatingClient(t, user).CoreV1().Pods(namespace).Delete(t.Context(), pod, options)
	}
	enforcePolicy(t, "rbac/force-delete-pods/policy.yaml", func() error { return try(controllerUser, "running-unlabeled-pod") })

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			expectDenied(t, try(controllerUser, name), tc.want)
			expectDenied(t, try(customNamespaceUser, name), tc.want)
			expectDenied(t, try(adminUser, name), "")
		})
	}
}
