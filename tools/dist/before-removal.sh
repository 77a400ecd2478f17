#!/bin/sh
# Runs before a package is removed or upgraded. For a removal, dpkg passes `remove`, and rpm 0.
[ "$1" = remove ] || [ "$1" = 0 ] || exit 0

# The agent has to stop while its binary exists, which undoes its faults.
if [ -d /run/systemd/system ]; then
    systemctl disable --now raftq-agent.service || true
fi
profile=/etc/apparmor.d/usr.bin.raftq
if [ -e "$profile" ]; then
    apparmor_parser --remove "$profile" || true
    rm -f "$profile"
fi
