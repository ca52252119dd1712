# Values of the chart, each with its default. values.schema.json says what may be here.

image:
  # No registry is named: your own, in which the image is, as in REGISTRY/trainjob-controller.
  repository: trainjob-controller
  # The version of the controller; by default that of the chart.
  tag: ""
  # sha256:…; takes the place of the tag.
  digest: ""
  pullPolicy: IfNotPresent
# Secrets to pull it with, each as {name: NAME}.
imagePullSecrets: []

# One works, the others answer the webhook too and take over. More than one are put on
# different nodes and in different zones wherever there are some.
replicas: 2

webhook:
  # own: the controller makes and rotates its certificate. cert-manager: cert-manager does,
  # which must be installed. none: no webhook; mistakes show in a TrainJob's status.
  certificates: own

# For 10,000 TrainJobs and seven new ones a second; the limit of memory for 30,000.
# GOMEMLIMIT is nine tenths of that limit, which must be in Mi or Gi.
resources:
  requests:
    cpu: 100m
    memory: 256Mi
  limits:
    cpu: "2"
    memory: 512Mi

# Taints of nodes that the controller may run on.
tolerations: []

# The only namespace whose objects are cached and whose TrainJobs are run. Empty: all.
watchNamespace: ""

# More flags of the controller, each as --flag=value. docs/flags.md has them all.
args: []

# How long a node that preflight has found at fault is marked, such as 24h; it brings the
# right to mark nodes. Empty: nodes are not marked.
preflightQuarantine: ""

progress:
  # Training code reports its progress into the status of its TrainJob, as the callback of
  # Hugging Face's transformers does by itself. Needs the webhook, with whose certificate
  # the reports are taken.
  install: false

# What people may do with TrainJobs and runtimes.
userRoles:
  # As part of Kubernetes' roles view, edit and admin.
  kubernetes: true
  # As part of Kubeflow's roles.
  kubeflow: true
  # Everybody who can log in may look at ClusterTrainingRuntimes, as the Kubeflow SDK does.
  publicRuntimes: true

monitoring:
  # A ServiceMonitor and a PrometheusRule with the alerts. Needs the Prometheus Operator.
  install: false

runtimes:
  # The ClusterTrainingRuntimes of this version. Not at the first installation: the
  # controller judges them, and must be there.
  install: false
  # The image of preflight in them, with its tag or digest; by default preflight beside the
  # controller's image, in the version of the chart.
  preflightImage: ""

admissionPolicy:
  # Nobody but the controller writes or deletes the snapshots of runtimes.
  install: false

sdkVersion:
  # Tells the Kubeflow SDK which version of Kubeflow Trainer this is compatible with, in
  # the namespace kubeflow-system, which comes with it. Not beside Kubeflow Trainer.
  install: false
