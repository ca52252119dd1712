#!/usr/bin/env bash
# Checks that this machine can run real nodes, for make e2e and make demo-train, and installs their packages.
set -euo pipefail

fail() {
  echo "Cannot run real nodes: $1 To test with simulated nodes, use make test." >&2
  exit 1
}
privileged="Use a host or a privileged container."

[[ $(uname) == Linux ]] || fail "Linux is required."
[[ $(id -u) == 0 ]] || fail "root is required to create namespaces and mounts. Use sudo."
[[ -d /sys/fs/cgroup/cpuset ]] ||
  fail "cgroup v1 is required, but /sys/fs/cgroup/cpuset does not exist. On Debian 12, boot with systemd.unified_cgroup_hierarchy=0."
command -v apt-get >/dev/null || fail "apt-get is required to install containerd, runc and other Debian packages."
{ mkdir /sys/fs/cgroup/cpuset/trainjob-probe && rmdir /sys/fs/cgroup/cpuset/trainjob-probe; } 2>/dev/null ||
  fail "failed to create cgroups in /sys/fs/cgroup. $privileged"
unshare --mount --net --pid --fork mount -t tmpfs none /mnt 2>/dev/null ||
  fail "failed to create namespaces and mounts with unshare. $privileged"
"$(dirname "${BASH_SOURCE[0]}")/packages.sh" >/dev/null || fail "failed to install the required packages. See the output above."
