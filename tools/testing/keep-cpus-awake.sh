#!/bin/sh
# keep-cpus-awake.sh COMMAND...: runs it while idle CPUs poll instead of sleeping, if the caller is root.
#
# A virtual CPU that sleeps goes back to its host, and on a busy host it wakes up milliseconds late.
# Tests would take that for a delay of raftq. The request ends with this script, when the file is
# closed (Documentation/power/pm_qos_interface.rst of Linux).
set -eu
if [ -w /dev/cpu_dma_latency ]; then
    exec 3>/dev/cpu_dma_latency
    printf 0 >&3
fi
"$@" 3>&-
