#!/usr/bin/env bash
# Reports progress on behalf of a simulated pod, with the URL, token and CA bundle that a real pod would have.
#
# Usage: hack/demo/report-progress.sh TRAINJOB PERCENT
set -euo pipefail
if (($# != 2)); then
  echo "Usage: $0 TRAINJOB PERCENT" >&2
  exit 2
fi

pod=$(kubectl get pods -l "jobset.sigs.k8s.io/jobset-name=$1" -o jsonpath='{.items[0].metadata.name}')
field() { kubectl get pod "$pod" -o jsonpath="{$1}"; }
url=$(field '.spec.containers[0].env[?(@.name=="KUBEFLOW_TRAINER_SERVER_URL")].value')
if [[ -z $url ]]; then
  echo "Pod $pod has no progress server URL. Use make local-run FLAGS='--webhook --progress-server', and create a new TrainJob." >&2
  exit 1
fi
token=$(kubectl create token "$(field .spec.serviceAccountName)" --bound-object-kind Pod --bound-object-name "$pod" \
  --audience "$(field '.spec.volumes[?(@.name=="kubeflow-trainer-token")]..audience')")
ca=$(mktemp)
trap 'rm -f "$ca"' EXIT
kubectl get configmap "$1-tls-config" -o jsonpath='{.data.ca\.crt}' >"$ca"

curl --silent --show-error --fail-with-body --noproxy '*' --cacert "$ca" \
  -H "Authorization: Bearer $token" -H "Content-Type: application/json" \
  -d "{\"trainerStatus\": {\"progressPercentage\": $2, \"lastUpdatedTime\": \"$(date -u +%Y-%m-%dT%H:%M:%SZ)\"}}" "$url"
