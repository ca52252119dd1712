package main

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	chart "helm.sh/helm/v4/pkg/chart/v2"
	"k8s.io/client-go/util/jsonpath"
)

// allComponentsValues enables every optional component that does not require third-party CRDs.
const allComponentsValues = `
runtimes: {enabled: true}
progress: {enabled: true}
sdkVersion: {enabled: true}
history: {enabled: true, logLines: 100, tlsSecretName: trainjob-history-tls}
`

const allMonitoringValues = "monitoring: {serviceMonitor: {enabled: true}, prometheusRule: {enabled: true}, dashboard: {enabled: true}}\n"

// overlayValues maps each overlay in artifacts/deploy/overlays to the equivalent Helm values.
var overlayValues = map[string]string{
	"ha":           "",
	"single":       "replicaCount: 1\naffinity: null\n",
	"cert-manager": "webhook: {certManager: {enabled: true}}\n",
	"no-webhook":   "webhook: {enabled: false}\n",
}

// componentValues maps each component in artifacts/deploy/components to the equivalent Helm values, except for the
// components used by the overlays.
var componentValues = map[string]string{
	"progress":                 "progress: {enabled: true}\n",
	"sdk-version":              "sdkVersion: {enabled: true}\n",
	"without-kubeflow-roles":   "userRoles: {kubeflow: false}\n",
	"without-kubernetes-roles": "userRoles: {kubernetes: false}\n",
	"without-public-runtimes":  "userRoles: {publicRuntimes: false}\n",
	"without-saved-logs":       "savedLogs: {enabled: false}\n",
}

func listSubdirectories(t *testing.T, dir string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(artifactsDir, dir, "*"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("failed to list artifacts/%s: %v", dir, err)
	}
	for i := range paths {
		paths[i] = filepath.Base(paths[i])
	}
	return paths
}

// Kueue requeues running TrainJobs if the containers of their runtime change.
func TestRuntimesDoNotDependOnVersion(t *testing.T) {
	next := loadChart(t, chartDir)
	next.Metadata.Version = "9.0.0"
	next.Metadata.AppVersion = "v9.0.0"
	before := template{values: "runtimes: {enabled: true}"}.objects(t)
	after := template{chart: next, values: "{runtimes: {enabled: true}, image: {repository: example.com/controller, tag: dev}}"}.objects(t)

	for key := range buildKustomization(t, "resources: [../runtimes]") {
		expectEqualObjects(t, objects{key: before[key]}, objects{key: after[key]})
	}
}

func TestChartKustomizeParity(t *testing.T) {
	type testCase struct {
		kustomization string
		values        string
		namespace     string
	}
	tests := map[string]testCase{
		"defaults":                {kustomization: "resources: [../deploy]\ncomponents: [../deploy/components/progress]"},
		"without progress server": {kustomization: "resources: [../deploy]"},
		"history server": {
			kustomization: "resources: [../deploy, ../history]",
			values:        "history: {enabled: true}",
		},
		"history server with logs and TLS": {
			kustomization: "resources: [../deploy, ../history]\ncomponents: [../history/components/logs, ../history/components/tls]",
			values:        "history: {enabled: true, logLines: 100, tlsSecretName: trainjob-history-tls}",
		},
		"history server with oauth2-proxy": {
			kustomization: "resources: [../deploy, ../history]\ncomponents: [../history/components/tls, ../history/components/oauth2-proxy]",
			values:        "history: {enabled: true, tlsSecretName: trainjob-history-tls, oauth2Proxy: {secretName: trainjob-history-oidc}}",
		},
		"runtimes with the default preflight image": {
			kustomization: `
resources: [../deploy/overlays/no-webhook, ../runtimes]
images: [{name: trainjob-controller, newName: example.com/ml/controller}, {name: preflight, newName: example.com/ml/preflight}]`,
			values: overlayValues["no-webhook"] + "image: {repository: example.com/ml/controller}\nruntimes: {enabled: true}",
		},
		"runtimes with a custom preflight image": {
			kustomization: "resources: [../deploy/overlays/no-webhook, ../runtimes]\nimages: [{name: preflight, newName: example.com/checks, newTag: v7}]",
			values:        overlayValues["no-webhook"] + "runtimes: {enabled: true, preflightImage: 'example.com/checks:v7'}",
		},
		"restricted runtimes": {
			kustomization: "resources: [../deploy/overlays/no-webhook, ../runtimes]\ncomponents: [../runtimes/components/restricted]",
			values:        overlayValues["no-webhook"] + "runtimes: {enabled: true, restricted: true}",
		},
		"progress server with cert-manager": {
			kustomization: "resources: [../deploy/overlays/cert-manager]\ncomponents: [../deploy/components/progress]",
			values:        overlayValues["cert-manager"] + componentValues["progress"],
		},
	}
	for _, overlay := range listSubdirectories(t, "deploy/overlays") {
		values, ok := overlayValues[overlay]
		if !ok {
			t.Errorf("overlay %s has no entry in overlayValues", overlay)
		}
		kustomization := "namespace: ml-platform\nresources: [../monitoring, ../deploy/overlays/" + overlay + "]\n"
		if overlay == "cert-manager" {
			kustomization += "transformers: [../deploy/transformers/cert-manager-namespace]\n"
		}
		tests["overlay "+overlay+" with monitoring in another namespace"] = testCase{
			kustomization: kustomization,
			values:        values + "monitoring: {serviceMonitor: {enabled: true}, prometheusRule: {enabled: true}}",
			namespace:     "ml-platform",
		}
	}
	for _, component := range listSubdirectories(t, "deploy/components") {
		if _, isOverlay := overlayValues[component]; isOverlay || component == "webhook" {
			continue
		}
		values, ok := componentValues[component]
		if !ok {
			t.Errorf("component %s has no entry in componentValues", component)
		}
		tests["component "+component] = testCase{
			kustomization: "resources: [../deploy]\ncomponents: [../deploy/components/" + component + "]",
			values:        values,
		}
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			// With kustomize, the progress server is a component. The chart runs it whenever it runs the webhook.
			if !strings.Contains(tc.kustomization, "components/progress") && !strings.Contains(tc.kustomization, "no-webhook") {
				tc.values += "\nprogress: {enabled: false}"
			}
			rendered := template{values: tc.values, namespace: tc.namespace}.mustRun(t)
			want := buildKustomization(t, tc.kustomization)
			delete(want, "Namespace "+rendered.Namespace)
			expectEqualObjects(t, want, parseManifest(t, rendered.Manifest))
		})
	}
}

// getField evaluates a JSONPath expression on an object. Missing fields evaluate to the empty string.
func getField(t *testing.T, all objects, key, expression string) string {
	t.Helper()
	if all[key] == nil {
		t.Fatalf("missing object %s", key)
	}
	path := jsonpath.New(key).AllowMissingKeys(true)
	var out strings.Builder
	if err := errors.Join(path.Parse(expression), path.Execute(&out, all[key].Object)); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// A training pod with hostNetwork has its node's address, which no pod or namespace selector matches. Only a rule
// without peers admits its reports. See https://kubernetes.io/docs/concepts/services-networking/network-policies/.
func TestProgressPolicyAdmitsHostNetwork(t *testing.T) {
	const key = "NetworkPolicy trainjob-system/trainjob-controller-progress"
	for name, all := range map[string]objects{
		"kustomize": buildKustomization(t, "resources: [../deploy]\ncomponents: [../deploy/components/progress]"),
		"Helm":      template{values: componentValues["progress"]}.objects(t),
	} {
		t.Run(name, func(t *testing.T) {
			port := getField(t, all, "Service trainjob-system/trainjob-controller-progress", "{..targetPort}")
			want := `[{"ports":[{"port":` + port + `,"protocol":"TCP"}]}]`
			if got := getField(t, all, key, "{.spec.ingress}"); got != want {
				t.Errorf("got ingress rules %s, want %s", got, want)
			}
		})
	}
}

func TestWorkloadValues(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	values := fmt.Sprintf(`
image: {repository: example.com/image, tag: v9, digest: %q, pullPolicy: Always},
extraArgs: [--v=4],
extraEnv: [{name: GOMEMLIMIT, value: 1GiB}],
extraVolumes: [{name: extra, emptyDir: {}}],
extraVolumeMounts: [{name: extra, mountPath: /extra}],
resources: {limits: {cpu: 0.5}},
podLabels: {team: ml},
podAnnotations: {owner: ml},
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null},
securityContext: {readOnlyRootFilesystem: false},
priorityClassName: critical,
nodeSelector: {pool: system},
tolerations: [{key: system, operator: Exists}],
affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: []}}},
serviceAccount: {create: false, name: custom}`, digest)
	all := template{values: fmt.Sprintf("{%s, imagePullSecrets: [{name: registry}], history: {enabled: true, %[1]s}}", values)}.objects(t)

	for _, key := range []string{controllerKey, historyKey} {
		for path, want := range map[string]string{
			"metadata.labels.team":                                      "ml",
			"metadata.annotations.owner":                                "ml",
			"spec.imagePullSecrets[0].name":                             "registry",
			"spec.securityContext.runAsNonRoot":                         "true",
			"spec.securityContext.runAsUser":                            "",
			"spec.securityContext.runAsGroup":                           "",
			"spec.securityContext.fsGroup":                              "",
			"spec.priorityClassName":                                    "critical",
			"spec.nodeSelector.pool":                                    "system",
			"spec.tolerations[0].key":                                   "system",
			"spec.affinity.nodeAffinity.*":                              `{"nodeSelectorTerms":[]}`,
			"spec.serviceAccountName":                                   "custom",
			"spec.volumes[-1].name":                                     "extra",
			"spec.containers[0].image":                                  "example.com/image@" + digest,
			"spec.containers[0].imagePullPolicy":                        "Always",
			"spec.containers[0].args[-1]":                               "--v=4",
			`spec.containers[0].env[?(@.name=="GOMEMLIMIT")].value`:     "1GiB",
			"spec.containers[0].volumeMounts[-1].mountPath":             "/extra",
			"spec.containers[0].resources.limits.cpu":                   "0.5",
			"spec.containers[0].securityContext.readOnlyRootFilesystem": "false",
		} {
			if got := getField(t, all, key, "{.spec.template."+path+"}"); got != want {
				t.Errorf("%s: %s = %q, want %q", key, path, got, want)
			}
		}
	}
	for key, o := range all {
		if o.GetKind() == "ServiceAccount" {
			t.Errorf("unexpected object %s", key)
		}
		if got := getField(t, all, key, `{.subjects[?(@.kind=="ServiceAccount")].name}`); got != "" && got != "custom" {
			t.Errorf("%s binds ServiceAccount %q, want custom", key, got)
		}
	}
}

func TestValues(t *testing.T) {
	const (
		name       = " trainjob-system/trainjob-controller"
		history    = " trainjob-system/trainjob-history"
		crdKey     = "CustomResourceDefinition trainjobs.trainer.kubeflow.org"
		keepPolicy = `{.metadata.annotations.helm\.sh/resource-policy}`
		team       = "{.metadata.labels.team}"
	)
	version := loadChart(t, chartDir).Metadata.AppVersion
	for _, tc := range []struct{ values, key, path, want string }{
		{"", crdKey, keepPolicy, "keep"},
		{"crds: {keep: false}", crdKey, keepPolicy, ""},
		{"replicaCount: 3", controllerKey, "{.spec.replicas}", "3"},
		{"hostNetwork: true", controllerKey, "{..hostNetwork} {..dnsPolicy} {..maxSurge}", "true ClusterFirstWithHostNet 0"},
		{"ports: {health: 2000}", controllerKey, `{..args[-6]} {..ports[?(@.name=="health")].containerPort}`, "--bind-address=:2000 2000"},
		{"ports: {webhook: 2000}", controllerKey, `{..args[-3]} {..ports[?(@.name=="webhook")].containerPort}`, "--webhook-bind-address=:2000 2000"},
		{"ports: {metrics: 2000}", controllerKey, `{..args[-5]} {..ports[?(@.name=="metrics")].containerPort}`, "--metrics-bind-address=:2000 2000"},
		{"ports: {metrics: 2000}", "Service" + name + "-metrics", "{..port}", "2000"},
		{"{ports: {progress: 2000}, progress: {enabled: true}}", controllerKey, "{..args[-1]}", "--progress-bind-address=:2000"},
		{"{ports: {progress: 2000}, progress: {enabled: true}}", "Service" + name + "-progress", "{..targetPort}", "2000"},
		{"{ports: {progress: 2000}, progress: {enabled: true}}", "NetworkPolicy" + name + "-progress", "{..port}", "2000"},
		{"history: {enabled: true, logURL: 'https://logs/${pod}'}", "Deployment" + history, "{..args[-1]}", "--log-url=https://logs/${pod}"},
		{
			"history: {enabled: true, tlsSecretName: a, oauth2Proxy: {secretName: b}, ingress: {host: h.example.com, className: c, tlsSecretName: d}}",
			"Ingress" + history, "{..ingressClassName} {..secretName} {..host} {..service.name} {..port.name}", "c d h.example.com trainjob-history login",
		},
		{"watchNamespace: a", controllerKey, "{..args[-1]}", "--watch-namespace=a"},
		{"deploymentAnnotations: {a: b}", controllerKey, "{.metadata.annotations.a}", "b"},
		{"topologySpreadConstraints: [{maxSkew: 2}]", controllerKey, "{..maxSkew}", "2"},
		{"serviceAccount: {annotations: {a: b}}", "ServiceAccount" + name, "{.metadata.annotations.a}", "b"},
		{"podDisruptionBudget: {minAvailable: 50%}", "PodDisruptionBudget" + name, "{.spec.minAvailable}{.spec.maxUnavailable}", "50%"},
		{
			"networkPolicy: {egress: [{ports: [{port: 6443}]}]}", "NetworkPolicy" + name, "{.spec.policyTypes[*]} {.spec.egress..port}", "Ingress Egress 6443",
		},
		{"networkPolicy: {webhookFrom: [{ipBlock: {cidr: 10.0.0.0/28}}]}", "NetworkPolicy" + name, "{.spec.ingress[1]..cidr}", "10.0.0.0/28"},
		{"networkPolicy: {metricsFrom: []}", "NetworkPolicy" + name, "{.spec.ingress..port}", "webhook"},
		{"webhook: {failurePolicy: Ignore}", "ValidatingWebhookConfiguration trainjob-controller", "{..failurePolicy}", "Ignore Ignore Ignore"},
		{"monitoring: {serviceMonitor: {enabled: true, labels: {team: ml}}}", "ServiceMonitor" + name, team, "ml"},
		{"monitoring: {prometheusRule: {enabled: true, labels: {team: ml}}}", "PrometheusRule" + name, team, "ml"},
		{
			"monitoring: {dashboard: {enabled: true, namespace: grafana}}", "ConfigMap grafana/trainjob-controller-dashboard",
			"{.metadata.labels.grafana_dashboard} {.data.*}", "1 " + string(readFile(t, artifactsDir, "monitoring", "dashboard.json")),
		},
		{"{image: {repository: example.com/ml/controller}, history: {enabled: true}}", historyKey, "{..image}", "example.com/ml/trainjob-history:" + version},
		{"{image: {tag: dev}, history: {enabled: true}}", historyKey, "{..image}", "trainjob-history:dev"},
		{"image: {tag: dev}", controllerKey, "{..preflight-image}", "preflight:dev"},
		{"history: {enabled: true, persistence: {size: 1Gi}}", historyKey, "{..args[-1]}", "--retention-size=0.5Gi"},
		{"history: {enabled: true, persistence: {size: 8000000000}}", historyKey, "{..args[-1]}", "--retention-size=4e+09"},
		{"history: {enabled: true, retentionSize: 3Gi}", historyKey, "{..args[-1]}", "--retention-size=3Gi"},
		{"history: {enabled: true, persistence: {existingClaim: data}}", historyKey, "{..claimName}", "data"},
		{
			"history: {enabled: true, persistence: {storageClassName: ssd, size: 10G}}", "PersistentVolumeClaim trainjob-system/trainjob-history",
			keepPolicy + " {..storageClassName} {..storage}", "keep ssd 10G",
		},
	} {
		t.Run(tc.values, func(t *testing.T) {
			if got := getField(t, template{values: tc.values}.objects(t), tc.key, tc.path); got != tc.want {
				t.Errorf("%s: %s = %q, want %q", tc.key, tc.path, got, tc.want)
			}
		})
	}
}

func TestDisabledResources(t *testing.T) {
	values := "{crds: {enabled: false}, podDisruptionBudget: {enabled: false}, networkPolicy: {enabled: false}, " +
		"admissionPolicy: {enabled: false}, progress: {enabled: true}}"
	disabled := []string{"CustomResourceDefinition", "PodDisruptionBudget", "NetworkPolicy", "PriorityClass", "ValidatingAdmissionPolicy"}
	for key, o := range (template{values: values}).objects(t) {
		if slices.Contains(disabled, o.GetKind()) {
			t.Errorf("unexpected object %s", key)
		}
	}
}

func TestGoMemLimit(t *testing.T) {
	for limit, want := range map[string]string{
		"2Gi":        "1843MiB",
		"1.5Gi":      "1382MiB",
		"512M":       "439MiB",
		"1048576Ki":  "921MiB",
		"1073741824": "921MiB",
		"'1e9'":      "858MiB",
		"'0'":        "",
		"null":       "",
	} {
		t.Run(limit, func(t *testing.T) {
			all := template{values: "crds: {enabled: false}\nresources: {limits: {memory: " + limit + "}}"}.objects(t)
			if got := getField(t, all, controllerKey, `{..env[?(@.name=="GOMEMLIMIT")].value}`); got != want {
				t.Errorf("got GOMEMLIMIT %q, want %q", got, want)
			}
		})
	}
}

func TestSelectedRuntimes(t *testing.T) {
	all := template{values: "runtimes: {enabled: true, names: [torch-distributed, plain]}"}.objects(t)
	got := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool { return all[key].GetKind() != "ClusterTrainingRuntime" })
	if want := []string{"ClusterTrainingRuntime plain", "ClusterTrainingRuntime torch-distributed"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAllComponents(t *testing.T) {
	values := allComponentsValues + allMonitoringValues + overlayValues["cert-manager"] +
		"commonLabels: {team: ml}\ncommonAnnotations: {owner: ml}"
	rendered := template{values: values, namespace: "123"}.mustRun(t)

	if len(rendered.Hooks) > 0 {
		t.Errorf("got %d hooks, want none", len(rendered.Hooks))
	}
	if strings.Contains(rendered.Manifest, defaultNamespace) {
		t.Errorf("the manifest refers to namespace %s, want only the release namespace", defaultNamespace)
	}
	if strings.Contains(rendered.Manifest, "namespace: 123") {
		t.Error("the manifest contains the namespace as a number, want a string")
	}
	for key, o := range parseManifest(t, rendered.Manifest) {
		for _, label := range slices.Concat(helmLabels, []string{"app.kubernetes.io/name", "team"}) {
			if o.GetLabels()[label] == "" {
				t.Errorf("%s is missing label %s", key, label)
			}
		}
		if o.GetAnnotations()["owner"] != "ml" {
			t.Errorf("%s is missing the common annotation", key)
		}
	}

	// Helm stores the release, compressed and base64-encoded, in a Secret, which is limited to 1 MiB.
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	if err := errors.Join(json.NewEncoder(writer).Encode(rendered), writer.Close()); err != nil {
		t.Fatal(err)
	}
	if size := base64.StdEncoding.EncodedLen(compressed.Len()); size > 900_000 {
		t.Errorf("got release size %d bytes, want at most 900000", size)
	}
}

// newParentChart returns a chart that depends on this one under the alias "trainer".
func newParentChart(t *testing.T) *chart.Chart {
	t.Helper()
	child := loadChart(t, chartDir)
	parent := &chart.Chart{Metadata: &chart.Metadata{
		APIVersion:   chart.APIVersionV2,
		Name:         "platform",
		Version:      "1.0.0",
		Dependencies: []*chart.Dependency{{Name: child.Name(), Version: child.Metadata.Version, Alias: "trainer", Condition: "trainer.enabled"}},
	}}
	parent.AddDependency(child)
	return parent
}

func TestSubchart(t *testing.T) {
	values := "global: {region: eu}\ntrainer:\n  enabled: true" + strings.ReplaceAll(allComponentsValues, "\n", "\n  ")
	expectEqualObjects(t, template{values: allComponentsValues}.objects(t), template{chart: newParentChart(t), values: values}.objects(t))
}

// Helm 4 ignores null in a parent chart's values.yaml, so a parent chart cannot use null to unset the user and group IDs.
func TestSubchartOnOpenShift(t *testing.T) {
	parent := newParentChart(t)
	enabled := map[string]any{"enabled": true}
	parent.Values = map[string]any{"trainer": map[string]any{"openshift": enabled, "history": enabled}}
	all := template{chart: parent}.objects(t)
	for _, key := range []string{controllerKey, historyKey} {
		if got := getField(t, all, key, "{..runAsNonRoot}{..runAsUser}{..runAsGroup}{..fsGroup}"); got != "true" {
			t.Errorf("%s: got security settings %q, want only runAsNonRoot", key, got)
		}
	}
}

func TestInvalidValues(t *testing.T) {
	for values, want := range map[string][]string{
		"replicaCount: -1":                                       {"/replicaCount", "-1", "minimum"},
		"replicaCount: two":                                      {"/replicaCount", "string", "integer"},
		"history: {enabled: true, ingress: {host: a}}":           {"history.ingress.host requires", "oauth2Proxy"},
		"replcas: 1":                                             {"replcas", "not allowed"},
		"webhook: {failurePolicy: Open}":                         {"/webhook/failurePolicy", "Fail", "Ignore"},
		"ports: {health: 9443}":                                  {"ports must be distinct", "9443"},
		"resources: {requests: {cpu: 100mm}}":                    {"/resources/requests/cpu", "100mm"},
		"image: {pullPolicy: Sometimes}":                         {"/image/pullPolicy", "IfNotPresent"},
		"image: {tag: 'a b'}":                                    {"/image/tag", "a b"},
		"image: {digest: 'sha256:12'}":                           {"/image/digest", "sha256:12"},
		"imagePullSecrets: [registry]":                           {"/imagePullSecrets/0", "string", "object"},
		"runtimes: {preflightImage: 'A b'}":                      {"/runtimes/preflightImage", "A b"},
		"runtimes: {enabled: true, names: [tf]}":                 {"runtimes.names", `"tf"`, "torch-distributed"},
		"extraArgs: [v=4]":                                       {"/extraArgs/0", "v=4"},
		"extraArgs: [--v=4, --webhook=false]":                    {"extraArgs[1]", "--webhook=false", "webhook.enabled"},
		"extraArgs: [--leader-elect-resource-name=a]":            {"extraArgs[0]", "managed by the chart"},
		"extraArgs: [--progress-server]":                         {"extraArgs[0]", "progress.enabled"},
		"{webhook: {enabled: false}, progress: {enabled: true}}": {"progress.enabled requires webhook.enabled"},
	} {
		t.Run(values, func(t *testing.T) {
			_, err := template{values: values}.run(t)
			if err == nil {
				t.Fatal("rendering succeeded, want an error")
			}
			for _, part := range want {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("got error %q, want it to contain %q", err, part)
				}
			}
		})
	}
}
