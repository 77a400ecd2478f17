#!/bin/sh
# histories.sh RAFTQ DIRECTORY: compares the verdicts of `raftq check` with known ones. Each line of
# DIRECTORY/expected.tsv has the path of a history, a tab, and `linearizable` or `violation`.
set -eu
raftq=$1 directory=$2
all=0 wrong=0
while IFS=$(printf '\t\r') read -r name known || [ -n "$name" ]; do
    code=0
    output=$("$raftq" check "$directory/$name" 2>&1 </dev/null) || code=$?
    all=$((all + 1))
    case "$known $code" in
    'linearizable 0' | 'violation 1') ;;
    *)
        printf '%s: exit code %s, but known as %s\n%s\n' "$name" "$code" "$known" "$output"
        wrong=$((wrong + 1))
        ;;
    esac
done <"$directory/expected.tsv"
echo "$all histories, $wrong with a wrong verdict"
[ "$all" -gt 0 ] && [ "$wrong" = 0 ]
