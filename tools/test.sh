#!/bin/sh
# test.sh all|rootless|built: builds all tests as the user, and runs each as root or as the user.
# With `built` it only builds the first ones.
#
# Tests that need root are in tests/live, tests/live_alone and files live_*.rs, or are unit tests with
# live_ in their name. The others run as the user who built them: root would leave its own files in
# the tree. Tests that measure times, or load the machine fully, are in tests/live_alone and run one
# by one. All others run in parallel: first those that need no root, one per processor; then those
# that need it, two per processor, since they mostly wait. Each of the latter has a sandbox.
#
# Tests that need root leave the processors idle for much of their time. That time is used to build
# the other tests, and to run those that only compute (idle.sh).
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
which=$1
failed=
# These take longest, so they start first: started last they would run on alone.
long=' adapters workloads search host::runs fleet::runs fleet::failures tutorial cluster_actions inputs::runs partition run wire_run verdict::evidence verdict::nodes verdict::limits '

scratch=$(mktemp -d)
readonly scratch
built=$scratch/built programs=$scratch/programs computing=$scratch/computing
rootless=$scratch/rootless lanes=$scratch/lanes short=$scratch/short
for list in "$computing" "$rootless" "$lanes" "$short"; do : >"$list"; done
# The process group of what runs in idle time.
idle=
trap '[ -z "$idle" ] || kill -- "-$idle" 2>/dev/null || true; rm -rf "$scratch"' EXIT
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
        $(tests_of "$program" "$module")) </dev/null || failed="$failed $program:$module"
}

# in_lanes COUNT LIST: runs the programs in parallel. Prints the output of each in one piece when it
# ends.
in_lanes() {
    xargs -r -d '\n' -n 4 -P "$1" tools/lane.sh "$scratch" <"$2" || failed="$failed lanes"
}

# Waits for what runs in idle time, and returns its exit code.
wait_for_idle() {
    code=0
    wait "$idle" || code=$?
    idle=
    return "$code"
}

# Waits for the build, sorts its tests into the lists, and starts those that only compute.
after_build() {
    wait_for_idle || die "test: the build failed"
    test_programs >"$programs"
    [ -s "$programs" ] || die "test: cargo listed no test program; has its JSON format changed?"
    while IFS='|' read -r package source program; do
        case "$source" in
        */tests/live_alone/main.rs) ;;
        */tests/live/main.rs)
            for module in $(modules "$program"); do
                case "$long" in *" $module "*) list=$lanes ;; *) list=$short ;; esac
                printf '%s\n' root "$package" "$program" "$module" >>"$list"
            done
            ;;
        */tests/core/main.rs)
            for module in $(modules "$program"); do
                # These have no time limits, so they may wait for a processor.
                case "$module" in
                engine_* | equivalents* | impairments* | rules_* | statistics* | wire_*) list=$computing ;;
                *) list=$rootless ;;
                esac
                printf '%s\n' user "$package" "$program" "$module" >>"$list"
            done
            ;;
        */tests/live_*) printf '%s\n' root "$package" "$program" - >>"$short" ;;
        *)
            case "$source" in */src/crates/core/lib.rs) list=$computing ;; *) list=$rootless ;; esac
            printf '%s\n' user "$package" "$program" - >>"$list"
            if [ "$which" = all ] && as_user "$program" --list live_ </dev/null | grep -q ': test$'; then
                by_itself "$package" "$program" - --test-threads=1 live_
            fi
            ;;
        esac
    done <"$programs"
    cat "$short" >>"$lanes"

    tools/idle.sh xargs -d '\n' -n 4 -a "$computing" tools/lane.sh "$scratch" &
    idle=$!
}

# All packages are named in each build: built separately, they would have different dependencies.
build='cargo test --no-run --workspace --message-format=json-render-diagnostics'
alone=
if [ "$which" != rootless ]; then
    # With live_probe the programs of the harness are built, too.
    # shellcheck disable=SC2086
    as_user $build --quiet --test live_alone --test live_probe >"$built" || die "test: the build failed"
    alone=$(test_programs | sed -n 's,.*/tests/live_alone/main.rs|,,p')
    [ -n "$alone" ] || die "test: cargo listed no test program; has its JSON format changed?"
fi
[ "$which" != built ] || exit 0
# shellcheck disable=SC2086
tools/idle.sh tools/run.sh user $build --quiet --all-targets >"$built" &
idle=$!
for module in $([ -z "$alone" ] || modules "$alone"); do
    # These wait for timeouts most of the time.
    case "$module" in bugs | death) threads=2 ;; *) threads=1 ;; esac
    by_itself "$PWD" "$alone" "$module" "--test-threads=$threads"
    [ -e "$programs" ] || kill -0 "$idle" 2>/dev/null || after_build
done
[ -e "$programs" ] || after_build
in_lanes "$(nproc)" "$rootless"
[ "$which" != all ] || in_lanes $(($(nproc) * 2)) "$lanes"
wait_for_idle || failed="$failed lanes"
for failure in "$scratch"/*.failed; do
    [ ! -e "$failure" ] || failed="$failed $(cat "$failure")"
done
tools/web.sh test || failed="$failed web"
as_user cargo test --quiet --workspace --doc || failed="$failed doctests"
[ -z "$failed" ] || {
    say "" "FAILED:$failed"
    exit 1
}
