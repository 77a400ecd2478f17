#!/bin/sh
# install.sh BUILT FOLDER: copies raftq and its drivers from BUILT into FOLDER.
# install.sh - FOLDER: removes them from FOLDER.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
built=$1 folder=$2
# Only some shells expand PREFIX=~/.local.
case $folder in \~/*) folder=$HOME/${folder#*/} ;; esac

# Root is needed only if the folder, or the first one above it that exists, is not the user's.
above=$folder
while [ ! -e "$above" ]; do above=$(dirname "$above"); done
who=as_root
[ ! -w "$above" ] || who=env

if [ "$built" = - ]; then
    "$who" rm -f "$folder/raftq" "$folder/raftq-nats" "$folder/raftq-kafka"
    exit
fi
"$who" install -D -s -m 755 -t "$folder" "$built/raftq" "$built/raftq-nats" "$built/raftq-kafka"
say "installed: $folder/raftq"
# raftq mostly runs as root, and sudo has a PATH of its own.
if [ -z "${DESTDIR:-}" ] && [ "$(id -u)" != 0 ] && ! sudo sh -c 'command -v raftq' >/dev/null; then
    say "sudo does not find it there; to change that: make install PREFIX=/usr"
fi
