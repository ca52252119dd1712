#!/usr/bin/env bash
# Checks each Python file and shell script that hack/script-lint-exempt.txt does not list: all of them with Ruff or ShellCheck,
# and the Python sources, but not their tests, with mypy. Without micromamba, mamba or conda, the checks are skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# list_files PATTERN prints the files to check, including those that have not been committed.
list_files() {
  git ls-files --cached --others --exclude-standard "$1" | grep -vxFf hack/script-lint-exempt.txt || true
}

mapfile -t scripts < <(list_files '*.sh')
hack/tool.sh shellcheck "${scripts[@]}"

mapfile -t python_files < <(list_files '*.py')
RUFF_NO_CACHE=true hack/tool.sh ruff check --config pkg/workerhook/ruff.toml "${python_files[@]}"

# The exempt modules and PyTorch have no types here, so their imports are not followed.
mapfile -t sources < <(printf '%s\n' "${python_files[@]}" | grep -vE '^test/|/tests/|/testdata/')
hack/tool.sh mypy --disallow-untyped-defs --follow-imports=skip --ignore-missing-imports --platform=linux --cache-dir=/dev/null "${sources[@]}"
