#!/bin/sh
# bugs.sh RAFTQ OUT WITNESS [BUG...]: runs each deliberate bug of the embedded cluster in the
# scenario that provokes it, at most three times with different seeds. Prints a table row for each
# bug: bug, scenario, the check that caught it, and the run. WITNESS is the required evidence: the
# clients' histories (`clients`), or only the messages between nodes (`wire`). A node that died, or
# a cluster that did not recover, does not count, unless the list says `processes`: no client can
# notice more if no node starts again. Fails if a bug is not caught, or if a scenario
# reports a violation or no result for a healthy cluster.
set -eu
raftq=$1 out=$2 witness=$3
shift 3
cd "$(dirname "$0")/../.."
case $witness in
clients) list=tests/data/bugs.tsv others='processes|recovers|rejoins|available|invariants' ;;
wire) list=tests/data/bugs-wire.tsv others='processes|linearizable|durable|set|append|counter|stale reads' ;;
*) echo "bugs.sh: the witness is clients or wire, not $witness" >&2 && exit 2 ;;
esac
caught=0 missed=0 accused=0
mkdir -p "$out"

row() {
    printf '%-22s  %-14s  %-32s  %s\n' "$@"
}

# verdict NAME SCENARIO SEED ARGS...: sets $code to the exit code, and $checks to the violated
# checks, except those that can also fail because a node has crashed.
verdict() {
    folder=$out/$1-$(basename "$2" .yaml)-$3
    scenario=$2 seed=$3
    shift 3
    code=0
    rm -rf "$folder"
    "$raftq" run "$scenario" --quiet --seed "$seed" --out "$folder" "$@" \
        >"$folder.txt" 2>&1 || code=$?
    checks=$(sed -n '/^Checked/,/^$/s/^  violated  *\(.\{12\}\).*/\1/p' "$folder.txt" | sed 's/ *$//' |
        grep -vxE "${others#"${counts:-}|"}" | sort -u | paste -sd, -)
}

row bug scenario 'caught by' run
while IFS='	' read -r bug scenario counts; do
    case " $* " in "  " | *" $bug "*) ;; *) continue ;; esac
    for seed in 1 2 3; do
        verdict "$bug" "$scenario" "$seed" "--node-arg=--bug=$bug" </dev/null
        [ "$code" != 1 ] || [ -z "$checks" ] || break
        checks=
    done
    [ -n "$checks" ] && caught=$((caught + 1)) || missed=$((missed + 1))
    row "$bug" "$(basename "$scenario" .yaml)" "${checks:-NOT CAUGHT}" "$seed"
done <"$list"
[ $# -gt 0 ] || for scenario in $(cut -f2 "$list" | sort -u); do
    verdict healthy "$scenario" 1
    case $code in
    0) said='no violation' ;;
    1) said="FALSE ALARM: $checks" accused=$((accused + 1)) ;;
    *) said="NOT JUDGED (exit code $code)" accused=$((accused + 1)) ;;
    esac
    row '(healthy)' "$(basename "$scenario" .yaml)" "$said" 1
done
echo "$caught caught, $missed not caught"
[ "$missed" = 0 ] && [ "$accused" = 0 ]
