#!/usr/bin/env bash
# Verifies that the controller and the history server keep the form of sample-controller: unmodified generated clientsets, informer
# factories and listers, and no controller-runtime. See docs/development/architecture.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
  echo "$*" >&2
  exit 1
}

dependencies=$(go list -deps ./cmd/... ./pkg/...)
if grep '^sigs.k8s.io/controller-runtime' <<<"$dependencies"; then
  fail "The binaries must not depend on controller-runtime."
fi

if go list -deps ./cmd/trainjob-controller | grep -E 'go-containerregistry|gitignore|tools/remotecommand'; then
  fail "The controller must not depend on the plugin's libraries."
fi

for app in ./cmd/trainjob-{controller,history}/app; do
  imports=$(go list -f '{{join .Imports "\n"}}' "$app")
  for package in {github.com/trainjob/controller/generated,sigs.k8s.io/jobset/client-go}/{clientset/versioned,informers/externalversions} \
    k8s.io/client-go/{kubernetes,informers}; do
    grep -qxF "$package" <<<"$imports" || fail "$app must create its clientsets and informer factories with $package."
  done
done

# Generated code calls these. Other code needs them only to replace a part of it.
replacements='\.New(Shared|SharedIndex|Indexer|Transforming|TransformingIndexer)?Informer(WithOptions)?\(|\.New\w*Reflector|\.InformerFor\('
replacements+='|ListWatch|NewStreamWatcher|NegotiatedSerializer|RESTClientFor|listers\.New\w+Lister'
# The one exception wraps the generated client's serializer, and acts only after that has failed to decode an object.
exception='^pkg/undecodable/undecodable\.go:[0-9]+:.*(NegotiatedSerializer|RESTClientFor)'
if grep -rnE --include '*.go' --exclude '*_test.go' --exclude-dir cli "$replacements" cmd pkg | grep -vE "$exception"; then
  fail "Get informers and listers from a generated factory, and clients from NewForConfig or undecodable.NewRESTClient."
fi
