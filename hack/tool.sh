#!/usr/bin/env bash
# Runs a pinned version of a development tool. With micromamba, mamba or conda, it installs the tool from conda-forge, which
# is much faster than compiling it. Otherwise it compiles a tool that is written in Go, and skips any other.
#
# Usage: hack/tool.sh TOOL [ARG...]
set -euo pipefail

tool=${1:-}
case $tool in
actionlint) version=1.7.12 go_package=github.com/rhysd/actionlint/cmd/actionlint ;;
golangci-lint) version=2.16.0 go_package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint ;;
helm-docs) version=1.14.2 go_package=github.com/norwoodj/helm-docs/cmd/helm-docs ;;
mypy) version=2.3.0 go_package= ;;
ruff) version=0.16.9 go_package= ;;
shellcheck) version=0.11.0 go_package= ;;
*)
  echo "Unknown tool \"$tool\": must be actionlint, golangci-lint, helm-docs, mypy, ruff or shellcheck." >&2
  exit 2
  ;;
esac
shift

# Like all other builds, so that the tool and the packages that it loads share the build cache.
export CGO_ENABLED=0
# golangci-lint caches its findings by content, but with absolute paths. Exclusions do not match the paths of another
# checkout, or of this one before it was moved, so each location needs its own cache.
GOLANGCI_LINT_CACHE=$PWD/.local/golangci-lint/$(cksum <<<"$PWD" | cut -d ' ' -f 1)
export GOLANGCI_LINT_CACHE

# golangci-lint reads the standard library and the export data of the compiler, so compile it with the active Go release.
if [[ $tool == golangci-lint ]]; then exec go run "$go_package@v$version" "$@"; fi

prefix=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}/conda/$tool-$version
if [[ ! -x $prefix/bin/$tool ]] && client=$(command -v micromamba || command -v mamba || command -v conda); then
  # A failed installation is an error only if the tool cannot be compiled instead.
  "$client" create --yes --quiet --override-channels --channel conda-forge --prefix "$prefix" "$tool=$version" >&2 || [[ -n $go_package ]]
fi

if [[ -x $prefix/bin/$tool ]]; then exec "$prefix/bin/$tool" "$@"; fi
if [[ -n $go_package ]]; then exec go run "$go_package@v$version" "$@"; fi
echo "****** No conda client: $tool was SKIPPED. Install micromamba, mamba or conda. ******" >&2
