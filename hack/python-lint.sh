#!/usr/bin/env bash
# Lints the Python code and checks its formatting. If Ruff is not cached, it is installed from conda-forge. Without
# micromamba, mamba or conda, the check is skipped.
#
# Usage: hack/python-lint.sh [--fix]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../pkg/workerhook"

version=0.16.9
root=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}/conda/ruff-$version
if [[ ! -x $root/bin/ruff ]]; then
  client=$(command -v micromamba || command -v mamba || command -v conda) || {
    echo "****** No conda client: the Python linter was SKIPPED. Install micromamba, mamba or conda. ******" >&2
    exit 0
  }
  "$client" create --yes --quiet --override-channels --channel conda-forge --prefix "$root" "ruff=$version" >&2
fi

export RUFF_NO_CACHE=true
files=(--config ruff.toml . ../cli/launch)
if [[ ${1:-} == --fix ]]; then
  "$root/bin/ruff" format "${files[@]}"
  exec "$root/bin/ruff" check --fix "${files[@]}"
fi
"$root/bin/ruff" format --diff "${files[@]}"
"$root/bin/ruff" check "${files[@]}"
