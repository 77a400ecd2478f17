#!/bin/sh
# test.sh PROFILE [NEXTEST ARGS...]: builds all tests as the user, and runs one group of them. The
# profiles are in .config/nextest.toml; `built` only builds. With RAFTQ_BARE_PATH=1 the tests of
# `make test` find only the binaries that its setup installs. RAFTQ_LEAVE_OUT is a filter of nextest
# for tests that are not run.
set -eu
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. tools/lib.sh
profile=$1
shift
PATH="$PWD/.tools/nextest/bin:$PATH"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# nextest runs as root, and must not call cargo then: it gets what cargo knows in files.
as_user cargo nextest list --workspace --all-targets --list-type binaries-only \
    --message-format json >"$scratch/binaries.json"
[ "$profile" != built ] || exit 0
host=$(as_user rustc -vV | sed -n 's/^host: //p')
as_user cargo metadata --format-version 1 --filter-platform "$host" >"$scratch/cargo.json"
nextest=$(as_user sh -c 'command -v cargo-nextest')

# Tests start Python hundreds of times, and the script of a version manager would double each start.
python=$(python3 -c 'import sys; print(sys.executable)')
if [ "$(head -c 2 "$(command -v python3)")" = '#!' ]; then PATH="${python%/*}:$PATH"; fi

path=$PATH
if [ "$profile" = default ] && [ -n "${RAFTQ_BARE_PATH:-}" ]; then
    path=$scratch/bin
    tools/bare-path.sh "$path"
fi

[ -z "${RAFTQ_LEAVE_OUT:-}" ] || set -- --filterset "not ($RAFTQ_LEAVE_OUT)" "$@"

who=root
[ "$profile" != rootless ] || who=user
# Root's results do not belong into target/.
chmod -R a+rX "$scratch"
[ "$who" = root ] || chown "${SUDO_USER:-$(id -u)}" "$scratch"
printf '[store]\ndir = "%s"\n' "$scratch" >"$scratch/store.toml"
code=0
"as_$who" env "PATH=$path" tools/awake.sh "$nextest" nextest run --profile "$profile" \
    --tool-config-file "raftq:$scratch/store.toml" \
    --binaries-metadata "$scratch/binaries.json" --cargo-metadata "$scratch/cargo.json" "$@" ||
    code=$?
if [ -e "$scratch/$profile/junit.xml" ]; then
    say "" "The slowest tests, in seconds:"
    sed -n 's/.*<testcase name="\([^"]*\)".* time="\([0-9.]*\)".*/\2 \1/p' \
        "$scratch/$profile/junit.xml" | sort -rn | head -n "${SLOWEST:-10}" >&2
fi
[ "$who" = user ] || as_root rm -rf "${scratch:?}/$profile"
exit "$code"
