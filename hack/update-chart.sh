#!/usr/bin/env bash
# Copies the manifests that the Helm chart shares with kustomize into its files/ directory, and generates its
# README from values.yaml.
#
# Usage: hack/update-chart.sh [CHART]
# CHART is the chart directory to update (default: artifacts/chart).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
chart=${1:-artifacts/chart}

rm -rf "$chart/files"
for dir in admission-policy crds runtimes; do
  mkdir -p "$chart/files/$dir"
  cp artifacts/$dir/*.yaml "$chart/files/$dir"
  rm "$chart/files/$dir/kustomization.yaml"
done
cp artifacts/monitoring/{dashboard.json,prometheus-rule.yaml} "$chart/files"

hack/tool.sh helm-docs --chart-search-root "$chart" --sort-values-order file --log-level warning
