#!/bin/sh
# Lints the Python and shell files, and checks the types of Python files outside examples/ and
# tests/. Files in tools/unlinted.txt are older than these checks, and are left out.
set -eu
cd "$(dirname "$0")/.."

scripts() {
    find adapters bench examples finds harness src tests tools -name "*.$1" \
        -not -path '*/target/*' | grep -vxFf tools/unlinted.txt || true
}

export PYTHONPATH="$PWD/.tools/linters"
scripts sh | xargs -r shellcheck --external-sources
scripts py | xargs -r .tools/linters/bin/ruff check --quiet --no-cache --line-length 100 --extend-select E,B
scripts py | grep -vE '^(examples|tests)/' |
    xargs -r python3 -m mypy --strict --cache-dir /dev/null
