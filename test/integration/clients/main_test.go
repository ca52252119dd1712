// Package clients tests the controller through its clients. The Kubeflow SDK runs as a user with the edit role
// in one namespace. The history server runs with the arguments and RBAC permissions from its manifests.
package clients

import (
	"context"
	"errors"
	"log"
	"os"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
	"github.com/trainjob/controller/test/util/sdk"
)

var env harness.Env

func TestMain(m *testing.M) {
	harness.SetParallelism(8)
	options := cluster.FullStack()
	options.JobSetFeatureGates = map[string]bool{"ElasticJobSet": true}
	if harness.IsLong() {
		var err error
		if issuer, err = startIssuer(&options); err != nil {
			log.Fatal(err)
		}
	}
	code := harness.MainWithSetup(m, options, &env, func(ctx context.Context) error {
		return errors.Join(env.ServeLogs(ctx, fakeLog), env.StartWithWebhooks(ctx))
	})
	if issuer != nil {
		os.Remove(issuer.caFile)
	}
	os.Exit(code)
}

// fakeLog returns the log output of a simulated container.
func fakeLog(pod, _ string) string { return "output of " + pod + "\n" }

// newSDKClient creates a namespace and an SDK client for a user who only has the edit role in it.
func newSDKClient(t *testing.T) (namespace string, client *sdk.Client) {
	t.Helper()
	namespace = env.Namespace(t)
	name := "user-of-" + namespace
	_, err := env.Core.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "edit"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "edit"},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: name}},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	config, err := env.Cluster.RESTConfigForUser(name)
	if err != nil {
		t.Fatal(err)
	}
	if client, err = sdk.New(config, namespace); err != nil {
		t.Fatal(err)
	}
	// Wait for the RoleBinding to take effect.
	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := client.ListJobs(t.Context(), ""); err != nil {
			return err.Error()
		}
		return ""
	})
	return namespace, client
}
