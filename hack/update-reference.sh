#!/usr/bin/env bash
# Generates the API reference from the Go types.
#
# Usage: hack/update-reference.sh [--verify]
# With --verify, fails if the page is out of date, instead of writing it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CGO_ENABLED=0

pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT

crd_ref_docs=$(go -C hack/tools tool -n crd-ref-docs)
"$crd_ref_docs" --source-path apis --config hack/docs/api/config.yaml --templates-dir hack/docs/api/templates \
  --renderer markdown --max-depth 30 --log-level ERROR --output-path "$pages/api.md"

if [[ ${1:-} != --verify ]]; then
  cp "$pages/api.md" docs/reference/
elif ! diff --unified docs/reference/api.md "$pages/api.md"; then
  echo "docs/reference/api.md is out of date: run make generate-docs and commit the result" >&2
  exit 1
fi
