#!/bin/sh
# lane.sh SCRATCH WHO PACKAGE PROGRAM MODULE: runs one test program, or one module of it (`-` for all),
# in parallel with others; called by test.sh. What needs root runs in a sandbox. Its output is printed
# in one piece, and its failure is recorded as a file in SCRATCH.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
scratch=$1 who=$2 package=$3 program=$4 module=$5 name=$(basename "$4")-$5
case $who in
root)
    sandbox=$PWD/tools/sandbox.sh args="--test-threads=1 $(tests_of "$program" "$module")"
    ;;
*) sandbox= args="--skip live_ $(tests_of "$program" "$module")" ;;
esac
code=0
# Word splitting is intended: zero or one word, and one or two.
# shellcheck disable=SC2086
(cd "$package" && "as_$who" $sandbox env "CARGO_MANIFEST_DIR=$package" "$program" $args) \
    >"$scratch/$name.out" 2>&1 || code=$?
# A file instead of the exit code: xargs would stop on some codes, but the others should still run.
[ "$code" = 0 ] || echo "$program:$module" >"$scratch/$name.failed"
flock "$scratch/built" sh -c '
    printf "\n== %s %s (as %s, in a lane)\n" "$1" "$4" "$2"
    cat "$3"' - "$program" "$who" "$scratch/$name.out" "$module"
