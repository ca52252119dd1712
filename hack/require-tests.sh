#!/usr/bin/env bash
# Runs a test command, and fails if RUN is set and selects no test. go test only prints a warning in that case.
#
# Usage: hack/require-tests.sh COMMAND [ARG...]
set -euo pipefail

if [[ -z ${RUN:-} ]]; then exec "$@"; fi

output=$(mktemp)
trap 'rm -f "$output"' EXIT
"$@" 2>&1 | tee -i "$output"

# Look for a summary line of go test or of Python's unittest.
if ! awk '(/^ok / && !/no tests to run/) || /^Ran [1-9]/ { ran = 1 } END { exit !ran }' "$output"; then
  echo "RUN=$RUN matches no test. Check the pattern and SUITE: see docs/development/testing.md." >&2
  exit 1
fi
