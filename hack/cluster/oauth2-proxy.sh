#!/usr/bin/env bash
# Installs oauth2-proxy from conda-forge, at the version used in the history server's manifests, and prints
# the path of the binary. Requires micromamba, mamba or conda, unless the binary is cached.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

version=$(sed -n 's/.*oauth2-proxy:v//p' artifacts/history/components/oauth2-proxy/kustomization.yaml)
root=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}/conda/oauth2-proxy-$version
if [[ ! -x $root/bin/oauth2-proxy ]]; then
  client=$(command -v micromamba || command -v mamba || command -v conda) || {
    echo "oauth2-proxy: no conda client on PATH: install micromamba, mamba or conda" >&2
    exit 1
  }
  "$client" create --yes --quiet --override-channels --channel conda-forge --prefix "$root" "oauth2-proxy=$version" >&2
fi
echo "$root/bin/oauth2-proxy"
