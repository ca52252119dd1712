#!/usr/bin/env bash
# Prepares the cluster of the current kubectl context for make run. It installs JobSet if its CRD is missing, applies the
# CRDs and the admission policies, and creates the bundled runtimes if the cluster has none. It never changes a runtime.
#
# Usage: make install [JOBSET_MANIFESTS=URL_OR_FILE]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
fail() { echo "install: $*" >&2; exit 1; }

jobset_manifests=${JOBSET_MANIFESTS:-https://github.com/kubernetes-sigs/jobset/releases/download/v0.12.0/manifests.yaml}

context=$(kubectl config current-context)
echo "Installing into context $context."
# Another terminal can switch the current context while this script runs.
kubectl() { command kubectl --context "$context" "$@"; }

# Each result is assigned before it is tested, so that any error other than NotFound stops the script.
trainer=$(kubectl get --ignore-not-found -o name validatingwebhookconfiguration/validator.trainer.kubeflow.org)
[[ -z $trainer ]] || fail "Kubeflow Trainer is installed in context $context: see docs/admin/migration.md"

installed=$(kubectl get deployments,validatingwebhookconfigurations --all-namespaces -o name -l app.kubernetes.io/name=trainjob-controller)
[[ -z $installed ]] || fail "the controller is already installed in context $context, which has ${installed//$'\n'/ and }:" \
  "upgrade it with the tool that installed it, or see docs/development/debugging.md to take over from it"

# Trainer's CRD has no status.lifecycle. A label would not identify ours, because it remains if Trainer's is applied over it.
crd=$(kubectl get --ignore-not-found crd/trainjobs.trainer.kubeflow.org \
  -o 'jsonpath={.metadata.name} {.spec.versions[*].schema.openAPIV3Schema.properties.status.properties.lifecycle.type}')
[[ -z $crd || $crd == *object* ]] ||
  fail "CRD trainjobs.trainer.kubeflow.org in context $context is not from this project: see docs/admin/migration.md"

jobset=$(kubectl get --ignore-not-found -o name crd/jobsets.jobset.x-k8s.io)
if [[ -z $jobset ]]; then
  # After a partial installation, the next run would find the CRD and skip JobSet.
  retry=$(printf 'kubectl --context %q apply --server-side -f %q' "$context" "$jobset_manifests")
  trap 'fail "JobSet is not fully installed. If its manifests could not be read, set JOBSET_MANIFESTS to a local copy." \
    "Otherwise, run this command before you run make install again: $retry"' EXIT
  kubectl apply --server-side -f "$jobset_manifests"
  trap - EXIT
fi

# make deploy uses client-side apply too, so it can take over all of these objects.
kubectl apply -k artifacts/crds
kubectl apply -k artifacts/admission-policy
kubectl wait --for=condition=Established --timeout=2m crd/{trainjobs,trainingruntimes,clustertrainingruntimes}.trainer.kubeflow.org

runtimes=$(kubectl get clustertrainingruntimes.trainer.kubeflow.org -o name)
if [[ -z $runtimes ]]; then
  kubectl create --save-config -k artifacts/runtimes
else
  echo "The cluster has runtimes, so none were created. To add a bundled one, run: kubectl apply -f artifacts/runtimes/NAME.yaml"
fi
echo "Installed into context $context. Start the controller with: make run"
