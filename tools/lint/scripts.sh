#!/bin/sh
# Lints the Python and shell files, and checks the types of Python files outside examples/ and
# tests/. Files in tools/unlinted.txt are older than these checks, and are left out. The clients,
# their examples and their tests are checked in all three languages, with types. java.sh lints Java.
set -eu
cd "$(dirname "$0")/../.."

scripts() {
    find adapters bench clients crates examples finds fuzz harness src tests tools -name "*.$1" \
        -not -path '*/target/*' -not -path '*/.venv/*' | grep -vxFf tools/unlinted.txt || true
}

export PYTHONPATH="$PWD/.tools/linters"
scripts sh | xargs -r shellcheck --external-sources
scripts py | xargs -r .tools/linters/bin/ruff check --quiet --no-cache --line-length 100 --extend-select E,B
scripts py | grep -vE '^(clients|examples|tests)/' |
    xargs -r python3 -m mypy --strict --cache-dir /dev/null
tools/keys.py | diff docs/keys.md - || {
    echo 'docs/keys.md is outdated: tools/keys.py > docs/keys.md' >&2
    exit 1
}

more=tests/systems/test_code
cache=$(mktemp -d)
trap 'rm -rf "$cache"' EXIT
for tests in examples/pytest "$more"; do
    PYTHONPATH="$PYTHONPATH:$PWD/.tools/clients/python" \
        python3 -m mypy --strict --cache-dir "$cache" clients/python/raftq "$tests"/*.py
done

if gofmt -d clients/go examples/go-test "$more" tests/systems/strangers tests/stores/bbolt | grep .; then exit 1; fi
go vet tests/systems/strangers/*.go
for module in clients/go examples/go-test tests/stores/bbolt; do
    (cd "$module" && go vet ./...)
done

tools/lint/java.sh

rustfmt --check --edition 2021 clients/rust/src/lib.rs examples/cargo-test/tests/raft.rs
# From its input, rustfmt does not look for the modules of a file.
if rustfmt --check --edition 2021 <"$more/client.rs" | grep .; then exit 1; fi
# The library has no lock file in git, and would get whatever versions are the newest.
cp examples/cargo-test/Cargo.lock clients/rust
for crate in clients/rust examples/cargo-test; do
    cargo clippy --quiet --all-targets --manifest-path "$crate/Cargo.toml" \
        --target-dir "$(tools/target-dir.sh)/clients" -- -D warnings
done
