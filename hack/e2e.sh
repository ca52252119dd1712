#!/usr/bin/env bash
# Runs the end-to-end tests on two real nodes on this machine, and continues after a failure. See docs/development/testing.md.
#
# Usage: hack/e2e.sh [PART...]
#
# Each part has its own cluster and its own timeout. The default is all parts.
#
# RUN     Regular expression that selects tests instead of a part, as in go test -run.
# SHORT   1 skips the slowest scenarios. Without a part, the others share one cluster.
# ROUNDS  Number of times to run the tests.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# go test handles Ctrl-C and exits normally, after which bash would continue with the next part.
trap 'exit 130' INT

all_parts=(install preflight plugin runtimes recovery defaults checkpoints diagnostics nodes)

# Each value matches the start of a test's name, after "Test".
declare -A tests=(
  [install]='Installation|Upgrade|Migration|ControllerDeployment|Profiling|Webhook|History|Acceptance|ExistingCluster'
  [preflight]='Preflight|CustomChecks|CheckInInitContainer'
  [plugin]='Plugin|Launcher'
  [recovery]='Recovery|Attempts|Restart|OwnRuntime|Kueue|ControlPlane|Leader|Deadline'
  [defaults]='Defaults'
  [checkpoints]='Checkpoint'
  [diagnostics]='Diagnostics|WorkerHook|VisibleHang'
)

rounds=${ROUNDS:-1}
exit_code=0

# go_test runs the tests of one package. With several, go test would hold back the output of the second until it ends.
go_test() {
  local package=$1
  shift
  CGO_ENABLED=0 go test -vet=off ${SHORT:+-short} -count "$rounds" -parallel 6 -v "$@" "$package" -real-nodes || exit_code=1
}

run_part() {
  local timeout=$((2 * rounds))h
  echo "== End-to-end tests, part $1 (started at $(date +%T))"
  case $1 in
    nodes)
      go_test ./test/util/nodes -timeout "$timeout"
      ;;
    runtimes)
      # This part has every test that no other part names, so that a new test cannot be forgotten.
      go_test ./test/e2e -timeout "$timeout" -skip "^Test($(printf '%s\n' "${tests[@]}" | paste -sd '|' -))"
      ;;
    *)
      go_test ./test/e2e -timeout "$timeout" -run "^Test(${tests[$1]})"
      ;;
  esac
}

if [[ ! $rounds =~ ^[1-9][0-9]*$ ]]; then
  echo "Invalid ROUNDS=$rounds: must be a positive integer, such as 3." >&2
  exit 2
fi
if [[ ${SHORT:-1} != 1 ]]; then
  echo "Invalid SHORT=$SHORT: set SHORT=1, or omit it to run all scenarios." >&2
  exit 2
fi
for part; do
  if [[ " ${all_parts[*]} " != *" $part "* ]]; then
    echo "Unknown part \"$part\". Available parts: ${all_parts[*]}" >&2
    exit 2
  fi
done
if [[ $# -gt 0 && -n ${RUN:-} ]]; then
  echo "PART=$* and RUN=$RUN both select tests: set only one of them." >&2
  exit 2
fi

# Exit code 3 means that there is no conda client.
TRAINJOB_E2E_FRAMEWORKS=$(hack/cluster/frameworks.sh) || [[ $? == 3 ]] || exit 1
export TRAINJOB_E2E_FRAMEWORKS
if [[ -z ${SHORT:-} ]]; then
  TRAINJOB_E2E_LONG_FRAMEWORKS=$(hack/cluster/frameworks.sh long) || [[ $? == 3 ]] || exit 1
  export TRAINJOB_E2E_LONG_FRAMEWORKS
fi

if [[ $# == 0 && -n ${RUN:-}${SHORT:-} ]]; then
  # RUN can select as many tests as all parts together.
  for package in ./test/util/nodes ./test/e2e; do
    go_test "$package" -timeout "$((8 * rounds))h" -run "${RUN:-}"
  done
else
  for part in ${*:-${all_parts[*]}}; do
    run_part "$part"
  done
fi

if [[ -z $TRAINJOB_E2E_FRAMEWORKS ]]; then
  echo "****** No conda client: the scenarios with real frameworks were SKIPPED. Install micromamba, mamba or conda. ******"
fi
exit "$exit_code"
