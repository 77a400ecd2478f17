#!/bin/sh
# idle.sh COMMAND...: runs it on processor time that nothing else wants, as the leader of a new
# process group. Linux divides that time among terminal sessions first (sched(7), autogroup), so the
# command gets one of its own, with the least weight.
set -eu
exec setsid sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' - "$@"
