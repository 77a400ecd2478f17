#!/bin/sh
# test.sh all|rootless: builds all tests as the user, then runs each as root or as the user.
#
# Tests that need root are in tests/live, tests/live_alone and files live_*.rs, or are unit tests with
# live_ in their name. The others run as the user who built them: root would leave its own files in
# the tree. Tests that measure times, or load the machine fully, are in tests/live_alone and run one
# by one. All others run in parallel: first those that need no root, one per processor; then those
# that need it, two per processor, since they mostly wait. Each of the latter has a sandbox.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
which=$1
failed=
# These take longest, so they start first: started last they would run on alone.
long=' workloads search host::runs fleet::runs fleet::failures tutorial cluster_actions inputs::runs partition run wire_run '

scratch=$(mktemp -d)
readonly scratch
built=$scratch/built programs=$scratch/programs
rootless=$scratch/rootless one_by_one=$scratch/one_by_one lanes=$scratch/lanes short=$scratch/short
for list in "$rootless" "$one_by_one" "$lanes" "$short"; do : >"$list"; done
trap 'rm -rf "$scratch"' EXIT
trap 'exit 130' INT TERM

# Prints one line for each test program: the folder of its package, its source, the program.
test_programs() {
    package='"manifest_path":"\([^"]*\)\/Cargo.toml"'
    source='"src_path":"\([^"]*\)"'
    is_test='"profile":{[^}]*"test":true}'
    program='"executable":"\([^"]*\)"'
    sed -n "s/.*$package.*$source.*$is_test.*$program.*/\1|\2|\3/p" "$built"
}

# The modules of a program that have tests, such as `cut` or `inputs::runs`.
modules() { "$1" --list | sed -n 's/^\(.*\)::[^:]*: test$/\1/p' | sort -u; }

# by_itself PACKAGE PROGRAM MODULE ARGS...: runs one module. Records a failure, so that the others
# still run.
by_itself() {
    package=$1 program=$2 module=$3
    shift 3
    say "" "== $program $module $* (as root)"
    # Names of tests have no spaces.
    # shellcheck disable=SC2046
    (cd "$package" && as_root env "CARGO_MANIFEST_DIR=$package" "$program" "$@" \
        $(tests_of "$program" "$module")) || failed="$failed $program:$module"
}

# in_lanes COUNT LIST: runs the programs in parallel. Prints the output of each in one piece when it
# ends.
in_lanes() {
    xargs -r -d '\n' -n 4 -P "$1" tools/lane.sh "$scratch" <"$2" || failed="$failed lanes"
}

# All packages are built at once: built separately, they would have different dependencies.
as_user cargo test --no-run --workspace --message-format=json-render-diagnostics >"$built" ||
    die "test: the build failed"
test_programs >"$programs"
[ -s "$programs" ] || die "test: cargo listed no test program; has its JSON format changed?"
while IFS='|' read -r package source program; do
    case "$source" in
    */tests/live/main.rs)
        for module in $(modules "$program"); do
            case "$long" in *" $module "*) list=$lanes ;; *) list=$short ;; esac
            printf '%s\n' root "$package" "$program" "$module" >>"$list"
        done
        ;;
    */tests/live_alone/main.rs)
        for module in $(modules "$program"); do
            # These wait for timeouts most of the time.
            case "$module" in bugs | death) threads=2 ;; *) threads=1 ;; esac
            printf '%s\n' "$package|$program|$module|--test-threads=$threads" >>"$one_by_one"
        done
        ;;
    */tests/live_*) printf '%s\n' root "$package" "$program" - >>"$short" ;;
    *)
        printf '%s\n' user "$package" "$program" - >>"$rootless"
        if as_user "$program" --list live_ </dev/null | grep -q ': test$'; then
            printf '%s\n' "$package|$program|-|--test-threads=1 live_" >>"$one_by_one"
        fi
        ;;
    esac
done <"$programs"
cat "$short" >>"$lanes"

in_lanes "$(nproc)" "$rootless"
if [ "$which" = all ]; then
    # The list has its own descriptor: programs must not read it as their input.
    while IFS='|' read -r package program module args <&3; do
        # Word splitting is intended: one argument or two.
        # shellcheck disable=SC2086
        by_itself "$package" "$program" "$module" $args
    done 3<"$one_by_one"
    in_lanes $(($(nproc) * 2)) "$lanes"
fi
for failure in "$scratch"/*.failed; do
    [ ! -e "$failure" ] || failed="$failed $(cat "$failure")"
done
tools/web.sh test || failed="$failed web"
as_user cargo test --quiet --workspace --doc || failed="$failed doctests"
[ -z "$failed" ] || {
    say "" "FAILED:$failed"
    exit 1
}
