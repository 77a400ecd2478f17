#!/bin/sh
# units.sh FILES: puts raftq's units of systemd below FILES, as they are installed.
set -eu
units=$1/usr/lib/systemd/system
install -D -m 644 -t "$units" "$(dirname "$0")"/*.service
install -d "$units/multi-user.target.wants"
ln -s ../raftq-clean.service "$units/multi-user.target.wants/"
