package api

import (
	"strings"
	"testing"
)

const baseJob = `
metadata: {name: base}
spec: {runtimeRef: {name: torch}}
`

// rule is a test case for one CRD validation rule. It holds a valid and an invalid change to a base object,
// and a substring of the expected error.
type rule struct {
	valid, invalid string
	wantErr        string
}

var trainJobRules = map[string]rule{
	"name must start with a letter": {
		`metadata: {name: a1-b}`, `metadata: {name: 1ab}`, "metadata.name"},
	"name must not contain dots": {
		`metadata: {name: ab}`, `metadata: {name: a.b}`, "metadata.name"},
	"name must not end with a hyphen": {
		`metadata: {name: a-b}`, `metadata: {name: a-}`, "metadata.name"},
	"name length limit": {
		`metadata: {name: ` + strings.Repeat("a", 63) + `}`, `metadata: {name: ` + strings.Repeat("a", 64) + `}`, "metadata.name must be no more than 63"},
	"runtime name is required": {
		`spec: {runtimeRef: {name: a}}`, `spec: {runtimeRef: {name: ""}}`, "spec.runtimeRef.name"},
	"runtimeRef is required": {
		``, `spec: {runtimeRef: null, suspend: true}`, "spec.runtimeRef"},
	"runtime name length limit": {
		`spec: {runtimeRef: {name: ` + strings.Repeat("a", 253) + `}}`,
		`spec: {runtimeRef: {name: ` + strings.Repeat("a", 254) + `}}`, "spec.runtimeRef.name"},
	"runtime name must be a DNS subdomain": {
		`spec: {runtimeRef: {name: a-1.b}}`, `spec: {runtimeRef: {name: A_1}}`, "invalid runtime name A_1: use"},
	"runtime name must not end with a dot": {
		`spec: {runtimeRef: {name: a.b}}`, `spec: {runtimeRef: {name: a.}}`, "invalid runtime name a.: use"},
	"env name is required": {
		`spec: {trainer: {env: [{name: A}]}}`, `spec: {trainer: {env: [{name: ""}]}}`, "spec.trainer.env[0].name"},
	"env name must not contain an equals sign": {
		`spec: {trainer: {env: [{name: "~A.b-c 1<>"}]}}`, `spec: {trainer: {env: [{name: A=B}]}}`, "spec.trainer.env[0].name"},
	"env name must be ASCII": {
		`spec: {initializer: {model: {env: [{name: " "}]}}}`, `spec: {initializer: {model: {env: [{name: "Ä"}]}}}`, "spec.initializer.model.env[0].name"},
	"env name must not contain tabs": {
		`spec: {initializer: {dataset: {env: [{name: "a b"}]}}}`,
		`spec: {initializer: {dataset: {env: [{name: "a\tb"}]}}}`, "spec.initializer.dataset.env[0].name"},
	"valueFrom requires a source": {
		`spec: {trainer: {env: [{name: A, valueFrom: {configMapKeyRef: {name: c, key: k}}}]}}`,
		`spec: {trainer: {env: [{name: A, valueFrom: {}}]}}`, "spec.trainer.env[0].valueFrom"},
	"valueFrom allows only one source": {
		`spec: {trainer: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}}`,
		`spec: {trainer: {env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}, secretKeyRef: {name: s, key: k}}}]}}`,
		"spec.trainer.env[0].valueFrom"},
	"limits must not be negative": {
		`spec: {trainer: {resourcesPerNode: {limits: {memory: 0, cpu: "-0"}}}}`,
		`spec: {trainer: {resourcesPerNode: {limits: {memory: -1Gi}}}}`, `spec.trainer.resourcesPerNode.limits.memory: Invalid value: "-1Gi"`},
	"requests must not be negative": {
		`spec: {trainer: {resourcesPerNode: {requests: {cpu: 500m}}}}`, `spec: {trainer: {resourcesPerNode: {requests: {cpu: -1}}}}`,
		"spec.trainer.resourcesPerNode.requests.cpu in body should be greater than or equal to 0"},
	"dataset secretRef requires a name": {
		`spec: {initializer: {dataset: {secretRef: {name: s}}}}`, `spec: {initializer: {dataset: {secretRef: {}}}}`, "spec.initializer.dataset.secretRef"},
	"model secretRef requires a name": {
		`spec: {initializer: {model: {secretRef: {name: s}}}}`,
		`spec: {initializer: {model: {secretRef: {name: ""}}}}`, "spec.initializer.model.secretRef"},
	"value and valueFrom are mutually exclusive": {
		`spec: {trainer: {env: [{name: A, value: "", valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}}`,
		`spec: {trainer: {env: [{name: A, value: "1", valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}}`, "remove one of them"},
	"dataset storageUri conflicts with STORAGE_URI": {
		`spec: {initializer: {dataset: {env: [{name: STORAGE_URI, value: /d}]}}}`,
		`spec: {initializer: {dataset: {storageUri: "hf://d", env: [{name: STORAGE_URI, value: /d}]}}}`, "STORAGE_URI is set from storageUri"},
	"model storageUri conflicts with STORAGE_URI": {
		`spec: {initializer: {model: {storageUri: "hf://d", env: [{name: OTHER, value: /d}]}}}`,
		`spec: {initializer: {model: {storageUri: "hf://d", env: [{name: STORAGE_URI, value: /d}]}}}`, "STORAGE_URI is set from storageUri"},
	"managedBy must be a supported controller": {
		`spec: {managedBy: kueue.x-k8s.io/multikueue}`, `spec: {managedBy: example.com/mine}`, "multikueue, not example.com/mine"},
	"TTL must not be negative": {
		`spec: {ttlSecondsAfterFinished: 0}`, `spec: {ttlSecondsAfterFinished: -1}`, "spec.ttlSecondsAfterFinished"},
	"TTL must fit in int32": {
		`spec: {ttlSecondsAfterFinished: 2147483647}`, `spec: {ttlSecondsAfterFinished: 2147483648}`, "spec.ttlSecondsAfterFinished"},
	"deadline must not be zero": {
		`spec: {activeDeadlineSeconds: 1}`, `spec: {activeDeadlineSeconds: 0}`, "spec.activeDeadlineSeconds"},
	"deadline must not be negative": {
		`spec: {activeDeadlineSeconds: 9223372036854775807}`, `spec: {activeDeadlineSeconds: -5}`, "spec.activeDeadlineSeconds"},
	"progress deadline must be at least 30 seconds": {
		`spec: {progressDeadlineSeconds: 30}`, `spec: {progressDeadlineSeconds: 29}`, "spec.progressDeadlineSeconds"},
	"backoffLimit must not be negative": {
		`spec: {backoffLimit: 0}`, `spec: {backoffLimit: -1}`, "spec.backoffLimit"},
	"progress deadline must fit in int32": {
		`spec: {progressDeadlineSeconds: 2147483647}`, `spec: {progressDeadlineSeconds: 2147483648}`, "spec.progressDeadlineSeconds"},
	"numProcPerNode must be positive": {
		`spec: {trainer: {numProcPerNode: 1}}`, `spec: {trainer: {numProcPerNode: 0}}`, "spec.trainer.numProcPerNode"},
	"numNodes must be positive": {
		`spec: {trainer: {numNodes: 1}}`, `spec: {trainer: {numNodes: -1}}`, "spec.trainer.numNodes"},
	"image length limit": {
		`spec: {trainer: {image: ` + strings.Repeat("i", 500) + `}}`, `spec: {trainer: {image: ` + strings.Repeat("i", 501) + `}}`, "spec.trainer.image"},
	"command item limit": {
		`spec: {trainer: {command: ` + repeatYAMLList(128, "x") + `}}`,
		`spec: {trainer: {command: ` + repeatYAMLList(129, "x") + `}}`, "spec.trainer.command"},
	"args item limit": {
		`spec: {trainer: {args: ` + repeatYAMLList(128, "x") + `}}`, `spec: {trainer: {args: ` + repeatYAMLList(129, "x") + `}}`, "spec.trainer.args"},
	"argument length limit": {
		`spec: {trainer: {args: [` + strings.Repeat("a", 1<<20) + `]}}`,
		`spec: {trainer: {args: [` + strings.Repeat("a", 1<<20+1) + `]}}`, "spec.trainer.args[0]"},
	"env names must be unique": {
		`spec: {trainer: {env: [{name: A, value: "1"}, {name: B}]}}`,
		`spec: {trainer: {env: [{name: A, value: "1"}, {name: A, value: "2"}]}}`, "spec.trainer.env[1]"},
	"env item limit": {
		`spec: {trainer: {env: ` + repeatYAMLList(128, "{name: A%d}") + `}}`,
		`spec: {trainer: {env: ` + repeatYAMLList(129, "{name: A%d}") + `}}`, "spec.trainer.env"},
	"dataset storageUri requires a scheme": {
		`spec: {initializer: {dataset: {storageUri: "s3://bucket/path"}}}`, `spec: {initializer: {dataset: {storageUri: bucket/path}}}`,
		"spec.initializer.dataset.storageUri"},
	"dataset storageUri may be empty": {
		`spec: {initializer: {dataset: {storageUri: ""}}}`, `spec: {initializer: {dataset: {storageUri: /data}}}`, "spec.initializer.dataset.storageUri"},
	"model storageUri requires a scheme": {
		`spec: {initializer: {model: {storageUri: "hf://org/name"}}}`,
		`spec: {initializer: {model: {storageUri: org/name}}}`, "spec.initializer.model.storageUri"},
	"model storageUri may be empty": {
		`spec: {initializer: {model: {storageUri: ""}}}`, `spec: {initializer: {model: {storageUri: "hf://"}}}`, "spec.initializer.model.storageUri"},
	"dataset storageUri length limit": {
		`spec: {initializer: {dataset: {storageUri: "s3://` + strings.Repeat("d", 2043) + `"}}}`,
		`spec: {initializer: {dataset: {storageUri: "s3://` + strings.Repeat("d", 2044) + `"}}}`, "spec.initializer.dataset.storageUri"},
	"model storageUri length limit": {
		`spec: {initializer: {model: {storageUri: "s3://` + strings.Repeat("m", 2043) + `"}}}`,
		`spec: {initializer: {model: {storageUri: "s3://` + strings.Repeat("m", 2044) + `"}}}`, "spec.initializer.model.storageUri"},
	"dataset env names must be unique": {
		`spec: {initializer: {dataset: {env: [{name: A}]}}}`,
		`spec: {initializer: {dataset: {env: [{name: A}, {name: A}]}}}`, "spec.initializer.dataset.env[1]"},
	"model env names must be unique": {
		`spec: {initializer: {model: {env: [{name: A}]}}}`, `spec: {initializer: {model: {env: [{name: A}, {name: A}]}}}`, "spec.initializer.model.env[1]"},
}

var patchRules = map[string]rule{
	"managers must be unique": {
		`spec: {runtimePatches: [{manager: example.com/a}, {manager: example.com/b}]}`,
		`spec: {runtimePatches: [{manager: example.com/a}, {manager: example.com/a}]}`, "spec.runtimePatches[1]"},
	"manager is required": {
		`spec: {runtimePatches: [{manager: example.com/a}]}`, `spec: {runtimePatches: [{manager: ""}]}`, "spec.runtimePatches[0].manager"},
	"manager requires a domain prefix": {
		`spec: {runtimePatches: [{manager: kueue.x-k8s.io/manager}, {manager: a/b/C%~}]}`, `spec: {runtimePatches: [{manager: me}]}`,
		"spec.runtimePatches[0].manager: Invalid value"},
	"manager domain must be valid": {
		`spec: {runtimePatches: [{manager: a-1.b/c}]}`, `spec: {runtimePatches: [{manager: A.b/c}]}`, "use a name such as example.com/me"},
	"manager requires a path": {
		`spec: {runtimePatches: [{manager: a.b/-}]}`, `spec: {runtimePatches: [{manager: a.b/}]}`, "spec.runtimePatches[0].manager"},
	"manager path must be valid": {
		`spec: {runtimePatches: [{manager: a.b/c}]}`, `spec: {runtimePatches: [{manager: a.b/c d}]}`, "spec.runtimePatches[0].manager"},
	"termination grace period must not be negative": {
		podPatch(`{terminationGracePeriodSeconds: 0}`), podPatch(`{terminationGracePeriodSeconds: -1}`), "terminationGracePeriodSeconds"},
	"runtimePatches item limit": {
		`spec: {runtimePatches: ` + repeatYAMLList(16, "{manager: example.com/m%d}") + `}`,
		`spec: {runtimePatches: ` + repeatYAMLList(17, "{manager: example.com/m%d}") + `}`, "spec.runtimePatches"},
	"replicated job names must be unique": {
		`spec: {runtimePatches: [{manager: example.com/m, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: a}, {name: b}]}}}}]}`,
		`spec: {runtimePatches: [{manager: example.com/m, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: a}, {name: a}]}}}}]}`,
		"spec.runtimePatches[0].trainingRuntimeSpec.template.spec.replicatedJobs[1]"},
	"replicated job name must be a DNS label": {
		`spec: {runtimePatches: [{manager: example.com/m, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: a-b}]}}}}]}`,
		`spec: {runtimePatches: [{manager: example.com/m, trainingRuntimeSpec: {template: {spec: {replicatedJobs: [{name: a_b}]}}}}]}`,
		"replicatedJobs[0].name"},
	"container names must be unique": {
		podPatch(`{containers: [{name: a}, {name: b}]}`), podPatch(`{containers: [{name: a}, {name: a}]}`), "containers[1]"},
	"init container names must be unique": {
		podPatch(`{initContainers: [{name: a}, {name: b}]}`), podPatch(`{initContainers: [{name: a}, {name: a}]}`), "initContainers[1]"},
	"volume names must be unique": {
		podPatch(`{volumes: [{name: a}, {name: b}]}`), podPatch(`{volumes: [{name: a}, {name: a}]}`), "volumes[1]"},
	"mount paths must be unique": {
		podPatch(`{containers: [{name: a, volumeMounts: [{name: v, mountPath: /a}, {name: v, mountPath: /b}]}]}`),
		podPatch(`{containers: [{name: a, volumeMounts: [{name: v, mountPath: /a}, {name: w, mountPath: /a}]}]}`), "volumeMounts[1]"},
	"scheduling gates must be unique": {
		podPatch(`{schedulingGates: [{name: a}, {name: b}]}`), podPatch(`{schedulingGates: [{name: a}, {name: a}]}`), "schedulingGates[1]"},
	"schedulingGates item limit": {
		podPatch(`{schedulingGates: ` + repeatYAMLList(16, "{name: g%d}") + `}`),
		podPatch(`{schedulingGates: ` + repeatYAMLList(17, "{name: g%d}") + `}`), "schedulingGates"},
	"toleration without a key requires operator Exists": {
		podPatch(`{tolerations: [{operator: Exists}]}`), podPatch(`{tolerations: [{key: a}, {value: a}]}`), "tolerations: Invalid value"},
	"toleration with operator Exists must not have a value": {
		podPatch(`{tolerations: [{key: a, operator: Exists, value: ""}, {key: b, operator: Equal, value: c}]}`),
		podPatch(`{tolerations: [{key: a, operator: Exists, value: b}]}`), "remove the value"},
	"patch env name is required": {
		podPatch(`{containers: [{name: a, env: [{name: A}]}]}`), podPatch(`{containers: [{name: a, env: [{name: ""}]}]}`), "containers[0].env[0].name"},
	"patch env name must not contain an equals sign": {
		podPatch(`{initContainers: [{name: a, env: [{name: A-B}]}]}`), podPatch(`{initContainers: [{name: a, env: [{name: A=B}]}]}`),
		"initContainers[0].env[0].name"},
	"patch valueFrom requires a source": {
		podPatch(`{containers: [{name: a, env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}]}`),
		podPatch(`{containers: [{name: a, env: [{name: A, valueFrom: {}}]}]}`), "containers[0].env[0].valueFrom"},
	"tolerations item limit": {
		podPatch(`{tolerations: ` + repeatYAMLList(128, "{key: k%d}") + `}`),
		podPatch(`{tolerations: ` + repeatYAMLList(129, "{key: k%d}") + `}`), "tolerations"},
}

func TestTrainJobValidation(t *testing.T) {
	t.Parallel()
	for _, rules := range []map[string]rule{trainJobRules, patchRules} {
		for name, rule := range rules {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				if err := dryRunCreate(t, trainJobs, baseJob, rule.valid); err != nil {
					t.Errorf("valid object was rejected: %v", err)
				}
				expectInvalid(t, dryRunCreate(t, trainJobs, baseJob, rule.invalid), rule.wantErr)
			})
		}
	}
}

const baseRuntime = `
metadata: {name: base}
spec:
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}
          spec: {template: {spec: {containers: [{name: node, image: "node:1"}]}}}
`

// templateWithJobs returns the YAML of a template with the given replicated jobs, each as {name, ancestor step, replicas}.
func templateWithJobs(jobs ...[3]string) string {
	var all []string
	for _, job := range jobs {
		all = append(all, `{name: `+job[0]+`, replicas: `+job[2]+`, `+
			`template: {metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: `+job[1]+`}},
			spec: {template: {spec: {containers: [{name: c, image: "c:1"}]}}}}}`)
	}
	return `spec: {template: {spec: {replicatedJobs: [` + strings.Join(all, ", ") + `]}}}`
}

// withMPI adds an MPI policy to the result of templateWithJobs.
func withMPI(template string) string {
	return strings.Replace(template, "spec: {", "spec: {mlPolicy: {mpi: {}}, ", 1)
}

var runtimeRules = map[string]rule{
	"containerPort must fit in int32": {
		templateWithPodSpec(`containers: [{name: node, image: "n:1", ports: [{containerPort: 2147483647}]}]`),
		templateWithPodSpec(`containers: [{name: node, image: "n:1", ports: [{containerPort: 2147483648}]}]`), "containerPort"},
	"int-or-string port must fit in int32": {
		templateWithPodSpec(`containers: [{name: node, image: "n:1", livenessProbe: {tcpSocket: {port: web}}}]`),
		templateWithPodSpec(`containers: [{name: node, image: "n:1", livenessProbe: {tcpSocket: {port: 2147483648}}}]`), "tcpSocket.port"},
	"numNodes must fit in int32": {
		`spec: {mlPolicy: {numNodes: 2147483647}}`, `spec: {mlPolicy: {numNodes: 2147483648}}`, "mlPolicy.numNodes"},
	"at most one trainer, but any number of initializers and replicas": {
		templateWithJobs([3]string{"a", "trainer", "2"}, [3]string{"b", "dataset-initializer", "2"},
			[3]string{"c", "dataset-initializer", "1"}, [3]string{"d", "model-initializer", "2"},
			[3]string{"e", "model-initializer", "1"}),
		templateWithJobs([3]string{"a", "trainer", "1"}, [3]string{"b", "trainer", "1"}), "only one replicatedJob can have the label"},
	"only MPI can label its launcher and workers": {
		withMPI(templateWithJobs([3]string{"node", "trainer", "1"}, [3]string{"launcher", "trainer", "1"})),
		templateWithJobs([3]string{"node", "trainer", "1"}, [3]string{"launcher", "trainer", "1"}), "only one replicatedJob can have the label"},
	"MPI cannot label another pair": {
		withMPI(templateWithJobs([3]string{"launcher", "trainer", "1"}, [3]string{"node", "trainer", "1"})),
		withMPI(templateWithJobs([3]string{"launcher", "trainer", "1"}, [3]string{"b", "trainer", "1"})), "only one replicatedJob can have the label"},
	"replicatedJobs must not be empty": {
		``, `spec: {template: {spec: {replicatedJobs: []}}}`, "spec.template.spec.replicatedJobs: Invalid value"},
	"mlPolicy without a template is invalid": {
		`spec: {mlPolicy: {torch: {}}}`, `spec: {mlPolicy: {torch: {}}, template: null}`, "must have at least one replicated job"},
	"trainer label is optional": {
		`spec: {template: {spec: {replicatedJobs: [{name: node, template: {spec: {template: {spec: {containers: [{name: node, image: "n:1"}]}}}}}]}}}`,
		`spec: {template: {spec: {replicatedJobs: null}}}`, "must have at least one replicated job"},
	"subdomain must be a valid Service name": {
		withSubdomain("mesh-1"), withSubdomain("my.mesh"), "spec.template.spec.network.subdomain: Invalid value"},
	"subdomain must start with a letter": {
		withSubdomain("a"), withSubdomain("1a"), "beginning with a letter"},
	"subdomain must not end with a hyphen": {
		withSubdomain(`""`), withSubdomain("a-"), "network.subdomain"},
	"subdomain length limit": {
		withSubdomain(strings.Repeat("s", 63)), withSubdomain(strings.Repeat("s", 64)), "use at most 63"},
	"spec must not be empty": {
		``, `spec: {template: null}`, "spec"},
	"at most one framework": {
		`spec: {mlPolicy: {numNodes: 2, torch: {}}}`, `spec: {mlPolicy: {torch: {}, jax: {}}}`, "spec.mlPolicy"},
	"mpi and flux are mutually exclusive": {
		`spec: {mlPolicy: {mpi: {}}}`, `spec: {mlPolicy: {mpi: {}, flux: {}}}`, "only one of torch, mpi, jax, xgboost and flux"},
	"torch and xgboost are mutually exclusive": {
		`spec: {mlPolicy: {xgboost: {}}}`, `spec: {mlPolicy: {torch: {}, xgboost: {}}}`, "spec.mlPolicy"},
	"numNodes must not be negative": {
		`spec: {mlPolicy: {numNodes: 1}}`, `spec: {mlPolicy: {numNodes: -1}}`, "spec.mlPolicy.numNodes"},
	"at most one gang scheduler": {
		`spec: {podGroupPolicy: {coscheduling: {}}}`, `spec: {podGroupPolicy: {coscheduling: {}, volcano: {}}}`, "spec.podGroupPolicy"},
	"scheduling and podGroupPolicy are mutually exclusive": {
		`spec: {scheduling: {}}`, `spec: {scheduling: {}, podGroupPolicy: {volcano: {}}}`, "spec.scheduling: Invalid value"},
	"top-level scheduling fields and replicatedJobs are mutually exclusive": {
		`spec: {scheduling: {disruptionMode: {all: {}}, replicatedJobs: []}}`,
		`spec: {scheduling: {disruptionMode: {all: {}}, replicatedJobs: [{targetReplicatedJobs: [node]}]}}`, "move these fields into the entries"},
	"exactly one scheduling policy": {
		`spec: {scheduling: {schedulingPolicy: {gang: {}}}}`, `spec: {scheduling: {schedulingPolicy: {gang: {}, basic: {}}}}`, "either gang or basic"},
	"exactly one disruption mode": {
		`spec: {scheduling: {disruptionMode: {single: {}}}}`, `spec: {scheduling: {disruptionMode: {}}}`, "either all or single"},
	"top-level basic policy does not allow disruptionMode all": {
		`spec: {scheduling: {schedulingPolicy: {basic: {}}, disruptionMode: {single: {}}}}`,
		`spec: {scheduling: {schedulingPolicy: {basic: {}}, disruptionMode: {all: {}}}}`, "spec.scheduling.disruptionMode"},
	"replicated job basic policy does not allow disruptionMode all": {
		withNodeScheduling(`schedulingPolicy: {basic: {}}`),
		withNodeScheduling(`schedulingPolicy: {basic: {}}, disruptionMode: {all: {}}`), "requires a gang"},
	"Job basic policy does not allow disruptionMode all": {
		withNodeScheduling(`job: {disruptionMode: {all: {}}}`),
		withNodeScheduling(`job: {schedulingPolicy: {basic: {}}, disruptionMode: {all: {}}}`), "replicatedJobs[0].job.disruptionMode"},
	"at most one topology constraint": {
		withNodeScheduling(`schedulingConstraints: {topology: [{key: a}]}`),
		withNodeScheduling(`schedulingConstraints: {topology: [{key: a}, {key: b}]}`), "topology"},
	"topology key must be a label key": {
		withNodeScheduling(`schedulingConstraints: {topology: [{key: a.b/c}]}`),
		withNodeScheduling(`schedulingConstraints: {topology: [{key: a/b/c}]}`), "topology[0].key"},
	"job field and replicated job scheduling fields are mutually exclusive": {
		withNodeScheduling(`job: {}`), withNodeScheduling(`job: {}, schedulingPolicy: {gang: {}}`), "move these fields into job"},
	"job field requires exactly one target": {
		`spec: {scheduling: {replicatedJobs: [{targetReplicatedJobs: [a, b]}]}}`,
		`spec: {scheduling: {replicatedJobs: [{targetReplicatedJobs: [a, b], job: {}}]}}`, "exactly one target"},
	"shared resource claim requires exactly one source": {
		withNodeScheduling(`job: {resourceClaims: [{name: a, resourceClaimName: b}]}`), withNodeScheduling(`job: {resourceClaims: [{name: a}]}`),
		"either resourceClaimName or resourceClaimTemplateName"},
	"scheduling entries item limit": {
		`spec: {scheduling: {replicatedJobs: ` + repeatYAMLList(8, "{targetReplicatedJobs: [j%d]}") + `}}`,
		`spec: {scheduling: {replicatedJobs: ` + repeatYAMLList(9, "{targetReplicatedJobs: [j%d]}") + `}}`, "spec.scheduling.replicatedJobs"},
	"scheduleTimeoutSeconds must not be negative": {
		`spec: {podGroupPolicy: {coscheduling: {scheduleTimeoutSeconds: 0}}}`,
		`spec: {podGroupPolicy: {coscheduling: {scheduleTimeoutSeconds: -1}}}`, "scheduleTimeoutSeconds"},
	"network topology mode must be hard or soft": {
		`spec: {podGroupPolicy: {volcano: {networkTopology: {mode: soft}}}}`,
		`spec: {podGroupPolicy: {volcano: {networkTopology: {mode: firm}}}}`, "networkTopology.mode"},
	"mpi numProcPerNode must be positive": {
		`spec: {mlPolicy: {mpi: {numProcPerNode: 1}}}`, `spec: {mlPolicy: {mpi: {numProcPerNode: 0}}}`, "spec.mlPolicy.mpi.numProcPerNode"},
	"mpiImplementation must be OpenMPI": {
		`spec: {mlPolicy: {mpi: {mpiImplementation: OpenMPI}}}`,
		`spec: {mlPolicy: {mpi: {mpiImplementation: MPICH}}}`, "spec.mlPolicy.mpi.mpiImplementation"},
	"sshAuthMountPath length limit": {
		`spec: {mlPolicy: {mpi: {sshAuthMountPath: /` + strings.Repeat("s", 4095) + `}}}`,
		`spec: {mlPolicy: {mpi: {sshAuthMountPath: /` + strings.Repeat("s", 4096) + `}}}`, "spec.mlPolicy.mpi.sshAuthMountPath"},
	"flux numProcPerNode must be positive": {
		`spec: {mlPolicy: {flux: {numProcPerNode: 1}}}`, `spec: {mlPolicy: {flux: {numProcPerNode: 0}}}`, "spec.mlPolicy.flux.numProcPerNode"},
	"flux numProcPerNode must be an integer": {
		`spec: {mlPolicy: {flux: {numProcPerNode: 2}}}`, `spec: {mlPolicy: {flux: {numProcPerNode: auto}}}`, "spec.mlPolicy.flux.numProcPerNode"},
	"envInjection must not target the trainer container": {
		withEnvInjection(`[{jobName: node, containerNames: [check]}]`),
		withEnvInjection(`[{jobName: node, containerNames: [check, node]}]`), "containerNames"},
	"envInjection targets may be empty": {
		withEnvInjection(`[]`), withEnvInjection(`[{jobName: node}]`), "spec.mlPolicy.torch.envInjection.targets[0].containerNames"},
	"target containerNames must not be empty": {
		withEnvInjection(`[{jobName: node, containerNames: [a]}]`), withEnvInjection(`[{jobName: node, containerNames: []}]`), "containerNames"},
	"target containerNames must be unique": {
		withEnvInjection(`[{jobName: node, containerNames: [a, b]}]`), withEnvInjection(`[{jobName: node, containerNames: [a, a]}]`), "containerNames[1]"},
	"target jobNames must be unique": {
		withEnvInjection(`[{jobName: a, containerNames: [x]}, {jobName: b, containerNames: [x]}]`),
		withEnvInjection(`[{jobName: a, containerNames: [x]}, {jobName: a, containerNames: [y]}]`), "targets[1]"},
	"target jobName must be a DNS label": {
		withEnvInjection(`[{jobName: a-b, containerNames: [x]}]`), withEnvInjection(`[{jobName: A, containerNames: [x]}]`), "jobName"},
	"target container name must be a DNS label": {
		withEnvInjection(`[{jobName: a, containerNames: [x-y]}]`), withEnvInjection(`[{jobName: a, containerNames: [x.y]}]`), "containerNames[0]"},
	"target container name length limit": {
		withEnvInjection(`[{jobName: a, containerNames: [` + strings.Repeat("c", 63) + `]}]`),
		withEnvInjection(`[{jobName: a, containerNames: [` + strings.Repeat("c", 64) + `]}]`), "containerNames[0]"},
	"targets item limit": {
		withEnvInjection(repeatYAMLList(100, "{jobName: j%d, containerNames: [x]}")),
		withEnvInjection(repeatYAMLList(101, "{jobName: j%d, containerNames: [x]}")), "targets"},
	"target containerNames item limit": {
		withEnvInjection(`[{jobName: a, containerNames: ` + repeatYAMLList(64, "c%d") + `}]`),
		withEnvInjection(`[{jobName: a, containerNames: ` + repeatYAMLList(65, "c%d") + `}]`), "containerNames"},
}

func withNodeScheduling(settings string) string {
	return `spec: {scheduling: {replicatedJobs: [{targetReplicatedJobs: [node], ` + settings + `}]}}`
}

func withSubdomain(name string) string {
	return `spec: {template: {spec: {network: {subdomain: ` + name + `}}}}`
}

func withEnvInjection(targets string) string {
	return `spec: {mlPolicy: {torch: {envInjection: {targets: ` + targets + `}}}}`
}

func TestRuntimeValidation(t *testing.T) {
	t.Parallel()
	for _, resource := range runtimeKinds {
		for name, rule := range runtimeRules {
			t.Run(kinds[resource]+": "+name, func(t *testing.T) {
				t.Parallel()
				if err := dryRunCreate(t, resource, baseRuntime, rule.valid); err != nil {
					t.Errorf("valid object was rejected: %v", err)
				}
				expectInvalid(t, dryRunCreate(t, resource, baseRuntime, rule.invalid), rule.wantErr)
			})
		}
	}
}
