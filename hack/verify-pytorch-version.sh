#!/usr/bin/env bash
# Verifies that the manifests and the documentation use the version of PyTorch that the tests install. The worker hook reads
# private APIs, which change between versions.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
  echo "verify-pytorch-version: $1" >&2
  exit 1
}

tested=$(sed -n 's/.*pytorch-cpu=\([0-9.]*\).*/\1/p' hack/cluster/frameworks.sh)
images=$(git grep -noE --untracked 'pytorch/pytorch:[[:alnum:].-]+' -- artifacts docs README.md) || fail "found no PyTorch image"

if others=$(grep -vF "pytorch/pytorch:$tested-" <<<"$images"); then
  fail "hack/cluster/frameworks.sh installs PyTorch $tested. Use the same version in these images:"$'\n'"$others"
fi
echo "verify-pytorch-version: OK"
