#!/usr/bin/env bash
# Runs a test command, and fails if it skips a whole package, or if RUN is set and selects no test.
# go test only prints a warning in those cases. If the command fails, the last lines name the failed tests.
#
# Usage: hack/require-tests.sh COMMAND [ARG...]
#
# RERUN  The make command to suggest for a failed test, without SUITE and RUN.
set -euo pipefail

output=$(mktemp)
trap 'rm -f "$output"' EXIT
# If tee exited on a signal, SIGPIPE would kill the command before it has cleaned up.
"$@" 2>&1 | (trap '' INT TERM HUP && exec tee "$output") || {
  exit_code=$?
  awk -v make="${RERUN:-make test}" -f "$(dirname "${BASH_SOURCE[0]}")/failed-tests.awk" "$output" >&2
  exit "$exit_code"
}

if [[ -z ${RUN:-} ]]; then
  if grep '^ok .*no tests to run' "$output" >&2; then
    echo "The packages above ran no tests. Check that hack/test.sh sets TRAINJOB_INTEGRATION=1." >&2
    exit 1
  fi
  exit
fi

# Look for a summary line of go test or of Python's unittest.
if ! awk '(/^ok / && !/no tests to run/) || /^Ran [1-9]/ { ran = 1 } END { exit !ran }' "$output"; then
  echo "RUN=$RUN matches no test. Check the pattern and SUITE: see docs/development/testing.md." >&2
  exit 1
fi
