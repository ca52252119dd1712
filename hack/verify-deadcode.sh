#!/usr/bin/env bash
# Reports functions that nothing can call. golangci-lint's unused linter ignores exported functions, and counts a test as a caller.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CGO_ENABLED=0
# deadcode asks the go command for its release with modules turned off, which ignores GOTOOLCHAIN.
# It would then check a newer standard library against an older version of the language.
PATH=$(go env GOROOT)/bin:$PATH

module=github.com/trainjob/controller
deadcode=$(go -C hack/tools tool -n deadcode)
# The end-to-end tests build only on Linux, and some utilities have no other caller.
export GOOS=linux

# A function in cmd or pkg must be reachable from a binary, and a test utility from a test or a tool.
dead=$(
  "$deadcode" -filter "^$module/(cmd|pkg)/" ./cmd/... &&
    "$deadcode" -filter "^$module/(hack|test)/" -test ./...
)

if [[ -n $dead ]]; then
  echo "$dead" >&2
  echo "Delete these functions. If only tests need a function in cmd or pkg, move it to a _test.go file or to test/util." >&2
  exit 1
fi
