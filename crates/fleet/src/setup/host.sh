# What `raftq fleet` does on a host, as root. Arguments: the fleet's prefix, a step, its arguments.
set -eu
umask 077
folder=/var/lib/raftq-fleet-$1 step=$2
shift 2
PATH=$PATH:/usr/sbin:/sbin

fail() {
    echo "$*" >&2
    exit 1
}

# Whether this program of the folder runs. After a reboot its pid may be that of another one.
runs() {
    pid=$(cat "$folder/$1.pid" 2>/dev/null) &&
        [ "$(readlink "/proc/$pid/exe")" = "$(readlink -f "$folder/$1")" ]
}

# Waits up to 20 seconds for a command to succeed.
await() {
    for _ in $(seq 200); do
        if "$@"; then return 0; fi
        sleep 0.1
    done
    return 1
}

has_ended() { ! runs "$1"; }

is_settled() { grep -qs "$2" "$1.log" || ! kill -0 "$(cat "$1.pid")" 2>/dev/null; }

# Starts a program of the folder. Its file has the line that it prints when ready, then its arguments.
start() {
    cd "$folder"
    program=$1
    set --
    while IFS= read -r word; do set -- "$@" "$word"; done <"$program.arguments"
    ready=$1
    shift
    : >"$program.log"
    setsid "$folder/$program" "$@" </dev/null >"$program.log" 2>&1 &
    echo $! >"$program.pid"
    await is_settled "$program" "$ready" || true
    grep -q "$ready" "$program.log" || fail "$program did not start: $(tail -n 1 "$program.log")"
}

case $step in
create)
    command -v iptables-restore >/dev/null || fail "iptables is not installed"
    [ ! -e "$folder" ] || fail "$folder exists; \`raftq fleet down --ssh HOST\` removes it"
    mkdir "$folder"
    ;;
put)
    cat >"$folder/$1"
    chmod 700 "$folder/$1"
    ;;
try)
    "$folder/$1" --version >/dev/null || fail "$1 does not run on this host ($(uname -m))"
    ;;
start)
    program=$1
    shift
    printf '%s\n' "$@" >"$folder/$program.arguments"
    start "$program"
    ;;
restart)
    for program in nats-server raftq; do
        if [ -e "$folder/$program.arguments" ] && ! runs $program; then
            start $program
            echo "restarted $program"
        fi
    done
    ;;
free)
    for port; do
        listens=$(printf ':%04X [0-9A-F]*:0000 0A' "$port")
        ! grep -qs "$listens" /proc/net/tcp /proc/net/tcp6 || fail "port $port is in use"
    done
    ;;
remove)
    for program in raftq nats-server; do
        runs $program || continue
        kill "$pid"
        await has_ended $program || { kill -KILL "$pid" && await has_ended $program; }
    done
    # An agent that was killed may have left something.
    [ ! -e "$folder/raftq.pid" ] || "$folder/raftq" clean >/dev/null
    rm -rf "$folder"
    ;;
esac
