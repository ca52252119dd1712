#!/usr/bin/env bash
# Runs MkDocs on the documentation. If Material for MkDocs is not cached, it is installed from conda-forge,
# which requires micromamba, mamba or conda.
#
# Usage: hack/docs/mkdocs.sh build|serve [FLAG...]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

version=9.7.6
root=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}/conda/mkdocs-material-$version
if [[ ! -x $root/bin/mkdocs ]]; then
  client=$(command -v micromamba || command -v mamba || command -v conda) || {
    echo "mkdocs: no conda client on PATH: install micromamba, mamba or conda" >&2
    exit 1
  }
  "$client" create --yes --quiet --override-channels --channel conda-forge --prefix "$root" "mkdocs-material=$version" >&2
fi
NO_MKDOCS_2_WARNING=1 PYTHONDONTWRITEBYTECODE=1 exec "$root/bin/mkdocs" "$@"
