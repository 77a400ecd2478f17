#!/bin/bash
# guest.sh [CASE...]: runs in the machine of vm.sh. Installs /share/raftq.deb, and runs these cases
# of cases.sh, or all. Each has a directory of its own, and has to leave nothing on the host.

fail() {
    printf 'FAILED: %s\n' "$*" >&2
    exit 1
}

# run CODE COMMAND...: runs the command, which has to end with this exit code, a pattern. `has`
# searches its output.
run() {
    local code=0
    echo "\$ ${*:2}"
    timeout --foreground -k 10 300 "${@:2}" >"$output" 2>&1 </dev/null || code=$?
    cat "$output"
    [[ $code =~ ^($1)$ ]] || fail "exit code $code instead of $1"
}

has() { for words in "$@"; do grep -qE -- "$words" "$output" || fail "no output has: $words"; done; }

# soon COMMAND...: waits until it succeeds.
soon() {
    for _ in $(seq 240); do
        if "$@" >/dev/null 2>&1; then return; fi
        sleep 0.5
    done
    fail "it never became true: $*"
}

leftovers() {
    sudo sh -c 'iptables-save | grep RAFTQ; find /run/raftq -type f ! -name lock
        find /sys/fs/cgroup -type d -name "raftq-*" ! -name "*.service"
        ps -eo stat,args | grep ^T' 2>/dev/null
}

output=~/output
# shellcheck source=/dev/null
. "$(dirname "$0")/cases.sh"
[ -x /usr/bin/raftq ] || run 0 sudo apt-get install -qq -y /share/raftq.deb
echo "Linux $(uname -r), $(systemctl --version | head -n 1), $(raftq --version)"
failed=
# shellcheck disable=SC2048 # One case for each word.
for name in ${*:-$CASES}; do
    echo "=== $name"
    from=$SECONDS
    (
        set -e
        cd "$(mktemp -d -p ~)"
        "case_$name"
        ! leftovers | grep . || fail "raftq has left this"
    )
    # In a condition, `set -e` would have no effect.
    # shellcheck disable=SC2181
    if [ $? = 0 ]; then result=ok; else result=FAILED failed="$failed $name"; fi
    echo "=== $name: $result, after $((SECONDS - from)) s of the guest"
done
[ -z "$failed" ] || fail "$failed"
