#!/usr/bin/env bash
# Runs MkDocs on the documentation. The first run installs Material for MkDocs and Node.js from conda-forge,
# which requires micromamba, mamba or conda, and downloads Mermaid from npm.
#
# Usage: hack/docs/mkdocs.sh build|serve [FLAG...]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

material_version=9.7.6
node_version=26
mermaid_version=13.0.0
cache=${TRAINJOB_CLUSTER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/trainjob-controller}

root=$cache/conda/mkdocs-material-$material_version-nodejs-$node_version
if [[ ! -x $root/bin/mkdocs ]]; then
  client=$(command -v micromamba || command -v mamba || command -v conda) || {
    echo "mkdocs: no conda client on PATH: install micromamba, mamba or conda" >&2
    exit 1
  }
  "$client" create --yes --quiet --override-channels --channel conda-forge --prefix "$root" \
    "mkdocs-material=$material_version" "nodejs=$node_version" >&2
fi

# conda-forge has no Mermaid. Its npm package has a bundle, so npm pack is enough, which installs and runs nothing.
export MERMAID_PACKAGE=$cache/npm/mermaid-$mermaid_version.tgz
if [[ ! -f $MERMAID_PACKAGE ]]; then
  mkdir -p "$cache/npm"
  PATH=$root/bin:$PATH npm pack --loglevel=error --pack-destination "$cache/npm" "mermaid@$mermaid_version" >&2
fi

NO_MKDOCS_2_WARNING=1 PYTHONDONTWRITEBYTECODE=1 exec "$root/bin/mkdocs" "$@"
