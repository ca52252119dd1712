#!/usr/bin/env bash
# Lints the Python code and checks its formatting. Without micromamba, mamba or conda, the check is skipped.
#
# Usage: hack/python-lint.sh [--fix]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../pkg/workerhook"

ruff() { ../../hack/tool.sh ruff "$@"; }

export RUFF_NO_CACHE=true
files=(--config ruff.toml . ../cli/launch ../cli/transfer ../../artifacts/examples/checkpoints)
if [[ ${1:-} == --fix ]]; then
  ruff format "${files[@]}"
  ruff check --fix "${files[@]}"
  exit
fi
ruff format --diff "${files[@]}"
ruff check "${files[@]}"
