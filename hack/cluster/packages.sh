#!/usr/bin/env bash
# Installs the Debian packages that a cluster with real nodes needs, unpacks the root filesystem of the
# Open MPI test image, and prints its directory. Requires root and apt.
set -euo pipefail

node_packages=(containerd runc containernetworking-plugins iptables nftables conntrack iproute2 dbus-daemon)
image_packages=(openmpi-bin openssh-server openssh-client python3-mpi4py bash dash coreutils libc-bin)
export DEBIAN_FRONTEND=noninteractive

cache=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}/debian
mkdir -p "$cache"
# Serialize concurrent runs, which would otherwise fail on apt's lock.
exec 9>"$cache/.lock"
flock 9

# apt_get runs apt-get. If that fails, it updates the package index, which is missing or stale on a fresh
# machine, and retries.
apt_get() {
  apt-get -qq -o DPkg::Lock::Timeout=120 "$@" >&2 || { apt-get -qq update >&2 && apt-get -qq -o DPkg::Lock::Timeout=120 "$@" >&2; }
}

missing=()
for package in "${node_packages[@]}"; do
  if [[ $(dpkg-query -W -f '${Status}' "$package" 2>/dev/null) != "install ok installed" ]]; then missing+=("$package"); fi
done
if ((${#missing[@]})); then
  echo "packages: installing ${missing[*]}" >&2
  apt_get install -y --no-install-recommends "${missing[@]}"
fi

# The image contains the packages and all their dependencies. They are only unpacked: nothing is installed on
# the host and no maintainer scripts run.
root=$cache/mpi-$(. /etc/os-release && echo "$VERSION_ID")-$(dpkg --print-architecture)-$(sha256sum "${BASH_SOURCE[0]}" | cut -c1-12)
if [[ ! -d $root ]]; then
  work=$(mktemp -d "$cache/work-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  mkdir -p "$work/archives/partial" "$work/root"/{tmp,run/sshd,root,var,dev,proc,sys} "$work/root/usr"/{bin,sbin,lib,lib64}
  touch "$work/status"
  echo "packages: unpacking Open MPI and sshd for the test image" >&2
  apt_get install -y --no-install-recommends --download-only -o Dir::State::status="$work/status" -o Dir::Cache::archives="$work/archives" \
    -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o APT::Sandbox::User=root "${image_packages[@]}"
  for dir in bin sbin lib lib64; do ln -s "usr/$dir" "$work/root/$dir"; done
  for package in "$work"/archives/*.deb; do
    # The tests do not need these packages, which account for a third of the image size.
    case $(basename "$package") in perl*|libperl*|libx11*|adduser_*|debconf_*|dpkg_*|tar_*|usrmerge_*) continue ;; esac
    dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$work/root" \
      --exclude='./usr/share/doc/*' --exclude='./usr/share/man/*' --exclude='./usr/share/locale/*' --exclude='./usr/share/bash-completion/*'
  done
  chmod 1777 "$work/root/tmp"
  # The conda environments are mounted at their path on the host, which can be in /root, and non-root users run them too.
  chmod 711 "$work/root/root"
  # Create the files that the maintainer scripts would have created.
  printf 'root:x:0:0:root:/root:/bin/sh\nsshd:x:100:65534::/run/sshd:/usr/sbin/nologin\n' >"$work/root/etc/passwd"
  printf 'root:x:0:\nnogroup:x:65534:\n' >"$work/root/etc/group"
  ln -s mpirun.openmpi "$work/root/usr/bin/mpirun"
  # Add what the images of the bundled MPI runtimes have: their user, its SSH settings, and the name under which MLX loads MPI.
  echo 'mpiuser:*:1000:1000::/home/mpiuser:/bin/sh' >>"$work/root/etc/passwd"
  mkdir -p "$work/root/home/mpiuser"
  printf 'Port 2222\nHostKey /home/mpiuser/.ssh/id_rsa\nStrictModes no\nPidFile none\n' >"$work/root/home/mpiuser/.sshd_config"
  printf 'Match localuser mpiuser\n  Port 2222\n' >"$work/root/etc/ssh/ssh_config.d/mpiuser.conf"
  for library in "$work/root"/usr/lib/*/libmpi.so.40; do ln -s libmpi.so.40 "${library%.40}"; done
  # Host keys are ephemeral, so disable host key checking, as MPI images usually do.
  printf 'Host *\n  StrictHostKeyChecking no\n  UserKnownHostsFile /dev/null\n  LogLevel ERROR\n' >"$work/root/etc/ssh/ssh_config.d/jobs.conf"
  mv "$work/root" "$root"
fi
echo "$root"
