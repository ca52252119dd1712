#!/usr/bin/env bash
# Verifies that Go code passes gofmt, that git checks out text with LF on every system, and that no file contains a path
# from a developer's machine.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

failed=0
report() {
  echo "verify-format: $1"$'\n'"$2" >&2
  failed=1
}

unformatted=$(git ls-files -z --cached --others --exclude-standard -- '*.go' |
  while IFS= read -r -d '' file; do if [[ -e $file ]]; then printf '%s\0' "$file"; fi; done | xargs -0r gofmt -l)
if [[ -n $unformatted ]]; then report "these files need gofmt -w:" "$unformatted"; fi

converted=$(git ls-files --eol | grep -vE '^i/(lf|none|-text)? .* eol=lf|attr/-text' || true)
if [[ -n $converted ]]; then report "git can change the line endings of these files (see .gitattributes):" "$converted"; fi

# Look for home and workspace directories. /home/mpiuser and /home/trainer are directories in the runtimes' containers.
paths=$(git grep -nIE --untracked '(^|[^[:alnum:]_./-])/(home|Users|work|root/go)/[[:alnum:]]' -- ':!hack/verify-format.sh' ':!*.sum' |
  grep -vE '/home/(mpiuser|trainer)' || true)
if [[ -n $paths ]]; then report "found machine-specific paths:" "$paths"; fi

if [[ $failed -ne 0 ]]; then exit 1; fi
echo "verify-format: OK"
