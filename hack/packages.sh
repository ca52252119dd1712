#!/usr/bin/env bash
# Installs the given Debian packages if they are missing. The history server tests use postgresql, pgbouncer and chromium,
# and the preflight tests use iproute2 and nftables. Requires root and apt.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

missing=()
for package in "$@"; do
  if [[ $(dpkg-query -W -f '${Status}' "$package" 2>/dev/null) != "install ok installed" ]]; then missing+=("$package"); fi
done
if ((${#missing[@]} == 0)); then exit 0; fi
echo "packages: installing ${missing[*]}" >&2
install() { apt-get -qq -o DPkg::Lock::Timeout=600 install -y --no-install-recommends "${missing[@]}" >&2; }
# On a fresh machine the package index is missing or stale, so update it and retry.
install || { apt-get -qq -o DPkg::Lock::Timeout=600 update >&2 && install; }
