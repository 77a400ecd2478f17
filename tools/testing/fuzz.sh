#!/bin/sh
# fuzz.sh SECONDS [TARGET...]: runs each fuzz target (fuzz; by default all) for SECONDS, one
# per processor at a time. The corpus is kept in target/fuzz/corpus. A failing input is saved in
# fuzz/inputs, which the tests repeat: commit it with its fix.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
seconds=$1
shift
[ $# -gt 0 ] || set -- $(basename -s .rs fuzz/targets/*.rs)
cargo +nightly --version >/dev/null 2>&1 || rustup toolchain install --profile minimal nightly
command -v cargo-fuzz >/dev/null || cargo install --quiet --locked cargo-fuzz
out=$(tools/target-dir.sh)/fuzz
cargo run --quiet --package raftq-fuzz --bin fuzz-seeds "$out/corpus"

# The sanitizers need a nightly compiler.
fuzz() { cargo +nightly fuzz "$@" --fuzz-dir fuzz --features fuzzer --target-dir "$out/build"; }
fuzz build
programs=$out/build/$(rustc -vV | sed -n 's/^host: //p')/release
export out programs seconds
failed=0
# shellcheck disable=SC2016
printf '%s\n' "$@" | xargs -P "$(nproc)" -I{} sh -c '
    target=$1
    log=$out/$target.log
    if "$programs/$target" -max_total_time="$seconds" -timeout=10 -rss_limit_mb=1024 \
        -artifact_prefix="fuzz/inputs/$target/" "$out/corpus/$target" >"$log" 2>&1
    then printf "%-10s %s\n" "$target" "$(tail -n 1 "$log")"
    else
        printf "%-10s FAILED, see %s\n" "$target" "$log"
        exit 1
    fi' - {} || failed=1
exit "$failed"
