#!/bin/sh
# pictures.sh BINARIES: makes the README's pictures from a real run: its report in a browser, and
# `raftq watch` in the middle of the run. Needs root and `make setup-dev`.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
bin=$1
folder=$(mktemp -d -t raftq-XXXXXX)
run=
cleanup() {
    [ -z "$run" ] || kill -INT "$run" 2>/dev/null || true
    rm -rf "$folder"
}
trap cleanup EXIT
command -v chromium >/dev/null || die "pictures: chromium is not installed; run \`make setup-dev\`"
mkdir -p docs/pictures

"$bin/raftq" run tests/scenarios/demo.yaml --seed 7 --trace --quiet --out "$folder/demo" \
    >"$folder/output" &
run=$!
# Wait until the run is in its fault phase.
tries=0
until "$bin/raftq" rules list 2>/dev/null | grep -q 'cut the leader off.*active'; do
    tries=$((tries + 1))
    [ "$tries" -lt 600 ] || die "pictures: the run did not cut off its leader"
    kill -0 "$run" 2>/dev/null || die "pictures: the run ended early" "$(cat "$folder/output")"
    sleep 0.1
done
"$bin/raftq-picture" --out docs/pictures/watch.svg --size 110x34 --title 'raftq watch' \
    --do 'wait leads in term' --do 'gone - packets/s' --do 'wait us min ' -- "$bin/raftq" watch
wait "$run" || true
run=
[ -s "$folder/demo/report.html" ] || die "pictures: the run wrote no report" "$(cat "$folder/output")"
# The page draws after loading; the virtual time budget runs the browser's clock until then.
chromium --headless --no-sandbox --disable-gpu --hide-scrollbars --user-data-dir="$folder/browser" \
    --window-size=1280,1500 --virtual-time-budget=15000 \
    --screenshot="$folder/report.png" "file://$folder/demo/report.html" 2>/dev/null
mv "$folder/report.png" docs/pictures/report.png
say "pictures: docs/pictures/report.png and docs/pictures/watch.svg"
