package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/trainjob/controller/test/util/cluster"
)

// The controller's identity, as defined in artifacts/rbac.
const (
	SystemNamespace = "trainjob-system"
	ServiceAccount  = "trainjob-controller"
	// ControllerUser is the ServiceAccount's username in the audit log.
	ControllerUser = "system:serviceaccount:" + SystemNamespace + ":" + ServiceAccount
)

// ApplyRBAC applies the default namespace, ServiceAccount and roles, including the user-facing roles.
func ApplyRBAC(ctx context.Context, c *cluster.Cluster) error {
	artifacts := filepath.Join(SourceDir(), "artifacts")
	rbac := filepath.Join(artifacts, "rbac")
	for _, path := range []string{
		filepath.Join(artifacts, "deploy", "base", "namespace.yaml"),
		rbac, filepath.Join(rbac, "users"), filepath.Join(rbac, "webhook"), filepath.Join(rbac, "progress"),
	} {
		if err := c.Apply(ctx, path); err != nil {
			return fmt.Errorf("failed to apply RBAC manifests: %w", err)
		}
	}
	return nil
}

// WriteControllerKubeconfig writes a kubeconfig with a new token for the controller's ServiceAccount.
// It returns the token's credential ID, which appears in the audit log as AuditEvent.Credential.
func WriteControllerKubeconfig(ctx context.Context, c *cluster.Cluster, path string) (credential string, err error) {
	admin := c.RESTConfig()
	client, err := kubernetes.NewForConfig(admin)
	if err != nil {
		return "", err
	}
	// The token is never refreshed, so it must remain valid for the duration of the longest test suite.
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(24 * 60 * 60))}}
	token, err := client.CoreV1().ServiceAccounts(SystemNamespace).CreateToken(ctx, ServiceAccount, request, metav1.CreateOptions{})
	if err != nil {
		return "", fmt.Errorf("failed to request token for ServiceAccount %s: %w", ServiceAccount, err)
	}
	const name = "controller"
	config := clientcmdapi.NewConfig()
	config.Clusters[name] = &clientcmdapi.Cluster{Server: admin.Host, CertificateAuthorityData: admin.CAData}
	config.AuthInfos[name] = &clientcmdapi.AuthInfo{Token: token.Status.Token}
	config.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name}
	config.CurrentContext = name
	if err := clientcmd.WriteToFile(*config, path); err != nil {
		return "", fmt.Errorf("failed to write the controller kubeconfig: %w", err)
	}
	return credentialID(token.Status.Token)
}

// ControllerKubeconfig returns the path of the kubeconfig that this Env's controllers use. It has only the
// permissions of the controller's ServiceAccount.
func (e *Env) ControllerKubeconfig() string { return filepath.Join(e.dir, "controller.kubeconfig") }

// NewIdentity is like ControllerKubeconfig but uses a new token and also returns its credential ID, so
// that tests can distinguish replicas in the audit log.
func (e *Env) NewIdentity(t *testing.T) (kubeconfig, credential string) {
	t.Helper()
	kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
	credential, err := WriteControllerKubeconfig(t.Context(), e.Cluster, kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	return kubeconfig, credential
}

// setUpServiceAccount applies the RBAC manifests and writes the controller's kubeconfig.
func (e *Env) setUpServiceAccount(ctx context.Context) error {
	if err := ApplyRBAC(ctx, e.Cluster); err != nil {
		return err
	}
	_, err := WriteControllerKubeconfig(ctx, e.Cluster, e.ControllerKubeconfig())
	return err
}

// RBACUsageDir returns the directory where each test package records the permissions that its controllers used.
// `go run ./test/util/rbac` reads the records.
func RBACUsageDir() string { return filepath.Join(SourceDir(), ".local", "rbac-usage") }

// RecordPermissions records the permissions that the ServiceAccount used in RBACUsageDir.
func (e *Env) RecordPermissions(ctx context.Context) error {
	dir := RBACUsageDir()
	events, err := e.Cluster.AuditEvents(ctx, 0, cluster.AuditFilter{User: ControllerUser})
	if err != nil {
		return err
	}
	here, err := os.Getwd() // the test package's directory
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s-%d.tsv", filepath.Base(here), os.Getpid()) // A package can run in more than one suite.
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), FormatPermissions(UsedPermissions(events)), 0o644))
}
