#!/bin/sh
# Runs after a package was installed or upgraded.

# Only a kernel that can restrict user namespaces, as Ubuntu's does, needs the profile.
if [ -e /proc/sys/kernel/apparmor_restrict_unprivileged_userns ] && [ -e /etc/apparmor.d/abi/4.0 ]; then
    /usr/bin/raftq doctor --allow-user-namespaces || true
fi
# All hosts of a fleet need the same version.
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
    systemctl try-restart raftq-agent.service || true
fi
