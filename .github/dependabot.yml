version: 2
updates:
# The modules in hack/cluster are omitted, because they pin the versions that the tests run against.
- package-ecosystem: gomod
  directories: [/, /hack/chart, /hack/monitoring, /hack/tools, /test/integration/browser]
  schedule:
    interval: weekly
  groups:
    go:
      patterns: ["*"]
  # These libraries must have the same versions as in hack/cluster, so upgrade them manually with Kubernetes, and run
  # make sync-deps. Because the rules name update types, they do not suppress security updates.
  ignore:
  - dependency-name: k8s.io/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: sigs.k8s.io/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: golang.org/x/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: go.yaml.in/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: gopkg.in/evanphx/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: github.com/spf13/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: github.com/prometheus/client_model
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: github.com/google/go-cmp
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: github.com/blang/semver/*
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
  - dependency-name: github.com/google/go-containerregistry
    update-types: [version-update:semver-major, version-update:semver-minor, version-update:semver-patch]
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: weekly
  groups:
    actions:
      patterns: ["*"]
- package-ecosystem: docker
  directory: /
  schedule:
    interval: weekly
