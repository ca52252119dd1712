#!/usr/bin/env bash
# Builds oauth2-proxy at the version used in the history server's manifests, and prints the path of the binary.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

version=$(sed -n 's/.*oauth2-proxy:v//p' artifacts/history/components/oauth2-proxy/kustomization.yaml)
root=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}/oauth2-proxy-$version
if [[ ! -x $root/oauth2-proxy ]]; then
  GOBIN=$root CGO_ENABLED=0 go install "github.com/oauth2-proxy/oauth2-proxy/v7@v$version" >&2
fi
echo "$root/oauth2-proxy"
