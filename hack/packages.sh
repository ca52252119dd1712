#!/usr/bin/env bash
# Installs Debian packages that tests of the archive run with, those of the arguments that are
# not there yet: postgresql, chromium. As root; needs apt.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

missing=()
for package in "$@"; do
  if [[ $(dpkg-query -W -f '${Status}' "$package" 2>/dev/null) != "install ok installed" ]]; then missing+=("$package"); fi
done
if ((${#missing[@]} == 0)); then exit 0; fi
echo "packages: installing ${missing[*]}" >&2
install() { apt-get -qq -o DPkg::Lock::Timeout=600 install -y --no-install-recommends "${missing[@]}" >&2; }
# The lists of packages of a fresh machine are missing or too old.
install || { apt-get -qq -o DPkg::Lock::Timeout=600 update >&2 && install; }
