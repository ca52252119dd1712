package clients

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/trainjob/controller/test/util/cluster"
	"github.com/trainjob/controller/test/util/harness"
)

const oidcClientID = "kubernetes"

// issuer is nil, except in a long run.
var issuer *oidcIssuer

// oidcIssuer is an OIDC provider that authenticates every login as user "ann" in group "ml".
type oidcIssuer struct {
	*httptest.Server
	key    *rsa.PrivateKey
	caFile string
}

// startIssuer starts an OIDC provider and configures the API server to trust it.
func startIssuer(options *cluster.Options) (*oidcIssuer, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	ca, err := os.CreateTemp("", "oidc-ca-")
	if err != nil {
		return nil, err
	}
	defer ca.Close()
	i := &oidcIssuer{key: key, caFile: ca.Name()}
	i.Server = httptest.NewTLSServer(i)
	options.APIServerFlags = append(options.APIServerFlags, "--oidc-issuer-url="+i.URL, "--oidc-ca-file="+i.caFile,
		"--oidc-client-id="+oidcClientID, "--oidc-username-claim=email", "--oidc-groups-claim=groups")
	return i, pem.Encode(ca, &pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate().Raw})
}

func (i *oidcIssuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	type object = map[string]any
	encode := base64.RawURLEncoding.EncodeToString
	self := "https://" + r.Host
	var response object
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		response = object{"issuer": self, "authorization_endpoint": self + "/authorize", "token_endpoint": self + "/token", "jwks_uri": self + "/keys"}
	case "/keys":
		response = object{"keys": []object{{"kty": "RSA", "alg": "RS256", "n": encode(i.key.N.Bytes()), "e": "AQAB"}}}
	case "/authorize":
		query := url.Values{"code": {"code"}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusFound)
		return
	case "/token":
		claims, _ := json.Marshal(object{
			"iss": self, "aud": oidcClientID, "exp": time.Now().Add(time.Hour).Unix(),
			"sub": "ann", "email": "ann@example.com", "email_verified": true, "groups": []string{"ml"},
		})
		payload := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(claims)
		digest := sha256.Sum256([]byte(payload))
		signature, _ := rsa.SignPKCS1v15(nil, i.key, crypto.SHA256, digest[:])
		response = object{"token_type": "Bearer", "access_token": "unused", "expires_in": 3600, "id_token": payload + "." + encode(signature)}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response)
}

// startOAuth2Proxy runs oauth2-proxy with the container arguments and Secret from docs/admin/history.md. It returns
// the URL of a TLS-terminating reverse proxy that simulates the Ingress.
func startOAuth2Proxy(t *testing.T, binary string, server *historyServer) string {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	ingress := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address}))
	t.Cleanup(ingress.Close)

	page, err := os.ReadFile(filepath.Join(harness.SourceDir(), "docs", "admin", "history.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, settings, _ := strings.Cut(string(page), "```text\n")
	settings, _, _ = strings.Cut(settings, "```")
	shell := env.NewShell(t)
	shell.Write(t, "oidc.env", strings.NewReplacer("https://issuer.example.com", issuer.URL, "https://history.example.com", ingress.URL,
		"=CLIENT_ID", "="+oidcClientID, "=COOKIE_SECRET", "="+strings.Repeat("x", 32)).Replace(settings))
	shell.Run(t, harness.Commands(t, "admin/history.md", "kubectl -n trainjob-system create secret generic"))
	shell.Write(t, "kustomization.yaml", harness.Manifests(t, "admin/history.md")[1])
	var container corev1.Container
	for manifest := range strings.SplitSeq(shell.Run(t, "ln -s . trainjob-controller; kubectl kustomize"), "\n---\n") {
		var deployment appsv1.Deployment
		if yaml.Unmarshal([]byte(manifest), &deployment) == nil && deployment.Kind == "Deployment" {
			container = deployment.Spec.Template.Spec.Containers[1]
		}
	}
	secret, err := env.Core.CoreV1().Secrets(harness.SystemNamespace).Get(t.Context(), container.EnvFrom[0].SecretRef.Name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(binary, "--provider-ca-file="+issuer.caFile)
	for _, arg := range container.Args {
		cmd.Args = append(cmd.Args, strings.NewReplacer("=:4180", "="+address, "127.0.0.1:8443", server.address).Replace(arg))
	}
	for name, value := range secret.Data {
		cmd.Env = append(cmd.Env, name+"="+string(value))
	}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cluster.StartChild(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	harness.Eventually(t, harness.Timeout, func() string {
		if _, err := harness.Get(t.Context(), "http://"+address+container.ReadinessProbe.HTTPGet.Path); err != nil {
			return err.Error()
		}
		return ""
	})
	return ingress.URL
}

func TestHistoryLogin(t *testing.T) {
	harness.SkipUnlessLong(t)
	install := exec.CommandContext(t.Context(), filepath.Join(harness.SourceDir(), "hack", "cluster", "oauth2-proxy.sh"))
	install.Stderr = t.Output()
	binary, err := install.Output()
	if err != nil {
		t.Fatalf("failed to install oauth2-proxy: %v", err)
	}
	server := startHistoryServer(t, t.TempDir())
	allowed, _ := server.createRecordedTrainJob(t, "bert")
	denied, _ := server.createRecordedTrainJob(t, "llama")
	grantView(t, allowed, "ml")
	base := startOAuth2Proxy(t, strings.TrimSpace(string(binary)), server)

	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Transport: issuer.Client().Transport, Jar: jar} // All httptest servers have the same certificate.
	get := func(client *http.Client, path string) (int, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("X-Remote-User", "admin")
		request.Header.Set("X-Remote-Group", "system:masters")
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return response.StatusCode, string(body)
	}
	anonymous := &http.Client{Transport: browser.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if code, body := get(anonymous, "/"); code != http.StatusFound || !strings.Contains(body, issuer.URL) {
		t.Errorf("without a session: got %d %s, want a redirect to the OIDC provider", code, body)
	}
	if code, body := get(browser, "/"); code != http.StatusOK || !strings.Contains(body, "bert") || strings.Contains(body, "llama") {
		t.Errorf("after signing in: got %d, want a page that lists TrainJob bert but not TrainJob llama:\n%s", code, body)
	}
	for path, want := range map[string]int{
		fmt.Sprintf("/namespaces/%s/jobs/bert", allowed): http.StatusOK,
		fmt.Sprintf("/namespaces/%s/jobs/llama", denied): http.StatusNotFound,
	} {
		if code, body := get(browser, path); code != want {
			t.Errorf("GET %s: got %d, want %d:\n%s", path, code, want, body)
		}
	}
}
