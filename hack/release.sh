#!/usr/bin/env bash
# Makes a release of a commit: programs, images, chart, manifests, lists of what is in
# them, and checksums. It builds a copy of the commit in a folder of its own, so that what
# lies about in the working tree does not matter. The same commit and version, built with
# the same version of Go, give the same bytes.
# usage: hack/release.sh VERSION OUT [COMMIT]
#   IMAGE      name of the controller's image in install.yaml; trainjob-controller if unset
#   RELEASE_PLATFORMS  only these of the programs and images, to try it out; all if unset
#   CYCLONEDX  the tool that lists what is in a program, module@version
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
: "${1:?usage: hack/release.sh VERSION OUT [COMMIT]}" "${2:?usage: hack/release.sh VERSION OUT [COMMIT]}" "${CYCLONEDX:?}"
version=$1 image=${IMAGE:-trainjob-controller}
platforms=${RELEASE_PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64}
commit=$(git rev-parse --verify "${3:-HEAD}^{commit}")
epoch=$(git log -1 --format=%ct "$commit")
mkdir -p "$2"
out=$(cd "$2" && pwd)
if [[ -n $(ls -A "$out") ]]; then
  echo "release: $out is not empty: remove what is in it, or name another folder" >&2
  exit 1
fi

umask 022
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
git archive "$commit" | tar -x -C "$copy"
cd "$copy"

# What else goes into a program, whatever this machine's settings are.
export CGO_ENABLED=0 GOWORK=off GOFLAGS='-mod=readonly -buildvcs=false' GOEXPERIMENT='' GOFIPS140=off GOAMD64=v1 GOARM64=v8.0 TZ=UTC LC_ALL=C
date=$(date -u -d "@$epoch" +%Y-%m-%dT%H:%M:%SZ 2>/dev/null || date -u -r "$epoch" +%Y-%m-%dT%H:%M:%SZ)
package=k8s.io/component-base/version
ldflags="-s -w -X $package.gitVersion=$version -X $package.gitCommit=$commit -X $package.buildDate=$date -X github.com/trainjob/controller/cmd/preflight/app.version=$version"

# platforms REGEXP: those of the platforms that it fits.
platforms() { tr " " "\n" <<<"$platforms" | grep -E "$1"; }

# program NAME REGEXP: archives of a program, for the platforms that the expression fits.
program() {
  local name=$1 platform os arch stage
  for platform in $(platforms "$2"); do
    os=${platform%/*} arch=${platform#*/}
    stage=$copy/bin/$name-$os-$arch
    mkdir -p "$stage"
    echo "building $name for $platform" >&2
    GOOS=$os GOARCH=$arch go build -trimpath -ldflags "$ldflags" -o "$stage/$name" "./cmd/$name"
    cp LICENSE "$stage/"
    tar --sort=name --mtime="@$epoch" --owner=0 --group=0 --numeric-owner -C "$stage" -cf - . | gzip -n >"$out/${name}_${os}_$arch.tar.gz"
  done
}

# The controller runs outside of clusters too, and renders and restores there. Preflight is
# an init container.
program trainjob-controller '^(linux|darwin)/'
program trainjob-history '^(linux|darwin)/'
program preflight '^linux/'
PLATFORMS=$platforms VERSION=$version LDFLAGS=$ldflags EPOCH=$epoch hack/plugin.sh
cp bin/plugin/*.tar.gz bin/plugin/trainjob.yaml "$out/"

for name in trainjob-controller preflight trainjob-history; do
  (cd hack/image && go run . -name "$name" -out "$out/$name-image.tar" -platforms "$(platforms '^linux/' | paste -sd,)" -version "$version" -revision "$commit" -epoch "$epoch" -ldflags "$ldflags")
done

# Licenses are looked up in the modules. This one is not to be found before it is published,
# and not afterwards either, or the list would not be the same.
export GOPRIVATE=github.com/trainjob/controller GOVCS=github.com/trainjob/controller:off
echo "listing what is in the programs" >&2
for name in trainjob-controller preflight trainjob-history kubectl-trainjob; do
  GOOS=linux GOARCH=amd64 go build -trimpath -ldflags "$ldflags" -o "bin/sbom/$name" "./cmd/$name"
  go run -trimpath "$CYCLONEDX" bin -json -licenses -noserial -notimestamp -std -version "$version" -output "$out/$name.cdx.json" "bin/sbom/$name"
done

(cd hack/chart && go run . -release "$out" -version "$version" -image "$image" -epoch "$epoch")

cd "$out"
sha256sum -- * >"$copy/SHA256SUMS"
cp "$copy/SHA256SUMS" .
echo "$version of $commit, built with $(go env GOVERSION): $(wc -l <SHA256SUMS) files in $out" >&2
