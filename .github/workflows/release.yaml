# Publishes a release to the GitHub Container Registry of the repository's owner, so it also works in a fork.
# See docs/development/releasing.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  release:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write # Create the release.
      packages: write # Push the images and the chart.
      id-token: write # Sign with the identity of this workflow.
    env:
      VERSION: ${{ github.ref_name }}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
      with:
        go-version: "1.27"
        check-latest: true
        cache: false # Do not build a release from the output of other workflows.
    - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
    - name: Choose the registry
      run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_ENV"
    - name: Build
      env:
        BASE: ${{ github.server_url }}/${{ github.repository }}/releases/download # for the krew manifest
      run: make release VERSION="$VERSION" IMAGE="$REGISTRY/trainjob-controller"
    - name: Log in to the registry
      env:
        TOKEN: ${{ github.token }}
      run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
    - name: Push and sign
      run: |
        dir=bin/release/$VERSION
        for name in trainjob-controller preflight trainjob-history; do
          image=$(hack/push.sh "$dir/$name-image.tar" "$REGISTRY/$name:$VERSION")
          cosign sign --yes "$image"
          cosign attest --yes --type cyclonedx --predicate "$dir/$name.cdx.json" "$image"
        done
        chart=$(hack/push.sh "$dir/trainjob-controller-${VERSION#v}.tgz" "$REGISTRY/charts")
        cosign sign --yes "$chart"
        cosign sign-blob --yes --bundle "$dir/SHA256SUMS.sigstore.json" "$dir/SHA256SUMS"
    - name: Create a draft release
      env:
        GH_TOKEN: ${{ github.token }}
        PRERELEASE: ${{ contains(github.ref_name, '-') }}
      run: |
        gh release create "$VERSION" "bin/release/$VERSION"/* --draft --verify-tag --prerelease="$PRERELEASE" --title "$VERSION" \
          --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$VERSION/CHANGELOG.md). Built with $(go env GOVERSION)."
