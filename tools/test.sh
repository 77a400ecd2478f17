#!/bin/sh
# Builds tests as the user, and runs one group of them.
#
#   test.sh default [--no-capture] [PATTERN...]    the quick tests, or those with PATTERN in their name
#   test.sh rootless [--no-capture] [PATTERN...]   the same without those that need root
#   test.sh PROFILE [NEXTEST ARGS...]              timing, systems, long or evidence of .config/nextest.toml
#   test.sh docs                                   the examples in doc comments
#   test.sh built                                  only builds
#   test.sh list GROUP|all                         prints the binary and the name of each test
#   test.sh count                                  checks that each test is in exactly one group
#
# With RAFTQ_BUILD=full the quick tests use the build of the long ones. With RAFTQ_BARE_PATH=1 they
# find only the binaries that their setup installs. The times of a group are kept in target/times/.
set -eu
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. tools/lib.sh
PATH="$PWD/.tools/nextest/bin:$PATH"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
chmod a+rx "$scratch"

build=${RAFTQ_BUILD:-quick}
case $build in quick | full) ;; *) die "RAFTQ_BUILD is \`$build\`; write quick or full." ;; esac

cargo_test() {
    [ "$build" = quick ] || set -- --workspace --profile systems "$@"
    as_user cargo test "$@"
}

# Prints cargo's messages, which name the binaries.
build_tests() {
    set -- --no-run --message-format json-render-diagnostics
    if [ "$build" = full ]; then
        cargo_test "$@" --lib --bins --test '*'
    else
        cargo_test "$@"
        [ "$group" = rootless ] || cargo_test "$@" --test live --test systems
    fi
}

# Tests start Python hundreds of times, and the script of a version manager would double each start.
find_python() {
    python=$(python3 -c 'import sys; print(sys.executable)')
    if [ "$(head -c 2 "$(command -v python3)")" = '#!' ]; then PATH="${python%/*}:$PATH"; fi
}

# Keeps the rows on its input for tools/testing/times.py, and prints the slowest.
keep_times() {
    times=$(tools/target-dir.sh)/times
    as_user mkdir -p "$times"
    say "" "The slowest tests, in seconds:"
    as_user tee "$times/tests-$group.tsv" | cut -f 2- | sort -rn | awk "NR <= ${SLOWEST:-10}" >&2
}

# quick root|user ARGS...
quick() {
    who=$1
    shift
    find_python
    build_tests >"$scratch/build.jsonl"
    as_user cargo metadata --format-version 1 --no-deps >"$scratch/workspace.json"
    [ "$group" != rootless ] || set -- --rootless "$@"
    if [ -n "${RAFTQ_BARE_PATH:-}" ]; then
        tools/testing/minimal-path.sh "$scratch/cargo" cargo
        tools/testing/minimal-path.sh "$scratch/test" test
        set -- --plain-path "$scratch/cargo" --path "$scratch/test" "$@"
    fi
    # The user may be unable to create a file there.
    install -m 666 /dev/null "$scratch/times.tsv"
    chmod -R a+rX "$scratch"
    code=0
    "as_$who" tools/testing/keep-cpus-awake.sh tools/testing/quick.py --times "$scratch/times.tsv" \
        --workspace "$scratch/workspace.json" --build "$scratch/build.jsonl" "$@" || code=$?
    [ ! -s "$scratch/times.tsv" ] || keep_times <"$scratch/times.tsv"
    return "$code"
}

# nextest runs as root, and must not call cargo then: it gets what cargo knows in files.
prepare_nextest() {
    runner=$(as_user sh -c 'command -v cargo-nextest') ||
        die "cargo-nextest is missing; \`tools/setup.sh long\` installs it."
    find_python
    as_user cargo nextest list --workspace --cargo-profile systems --lib --bins --test '*' \
        --list-type binaries-only --message-format json >"$scratch/binaries.json"
    host=$(as_user rustc -vV | sed -n 's/^host: //p')
    as_user cargo metadata --format-version 1 --filter-platform "$host" >"$scratch/cargo.json"
    # Root's results do not belong into target/.
    printf '[store]\ndir = "%s"\n' "$scratch" >"$scratch/store.toml"
}

# nextest as_root|env run|list PROFILE ARGS...
nextest() {
    wrapper=$1 action=$2 profile=$3
    shift 3
    "$wrapper" tools/testing/keep-cpus-awake.sh "$runner" nextest "$action" --profile "$profile" \
        --run-ignored all --tool-config-file "raftq:$scratch/store.toml" \
        --binaries-metadata "$scratch/binaries.json" --cargo-metadata "$scratch/cargo.json" "$@"
}

run_profile() {
    prepare_nextest
    code=0
    nextest as_root run "$group" "$@" || code=$?
    if [ -e "$scratch/$group/junit.xml" ]; then
        tools/testing/times.py junit "$scratch/$group/junit.xml" | keep_times
    fi
    as_root rm -rf "${scratch:?}/$group"
    return "$code"
}

list_profile() {
    [ -e "$scratch/binaries.json" ] || prepare_nextest
    nextest env list "$1" --message-format human --color never >"$scratch/list"
    awk '/^[^ ]/ { sub(/:$/, ""); binary = $0; next } NF == 1 { print binary, $1 }' "$scratch/list"
}

list() {
    group=$1
    case $group in
    default | rootless) quick user --list ;;
    all) list_profile default ;;
    timing | systems | long) list_profile "$group" ;;
    *) die "There is no group \`$group\`; write default, rootless, timing, systems, long or all." ;;
    esac
}

count() {
    build=full
    for name in default timing systems all; do
        list "$name" >"$scratch/$name.txt"
        printf '%5d %s\n' "$(wc -l <"$scratch/$name.txt")" "$name"
    done
    cd "$scratch"
    sort -o all.txt all.txt
    sort default.txt timing.txt systems.txt | diff all.txt - ||
        die "These tests are in no group (<) or in two (>)." \
            "Correct .config/nextest.toml or tools/testing/quick.py."
}

group=${1:-}
[ $# = 0 ] || shift
case $group in
default) quick root "$@" ;;
rootless) quick user "$@" ;;
timing | systems | long | evidence) run_profile "$@" ;;
docs) cargo_test --doc >"$scratch/output" 2>&1 || die "$(cat "$scratch/output")" ;;
built) build_tests >/dev/null ;;
list) list "${1:-all}" ;;
count) count ;;
*) die "$(sed -n 's/^#   /usage: /p' tools/test.sh)" ;;
esac
