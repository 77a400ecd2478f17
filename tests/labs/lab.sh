#!/bin/sh
# lab.sh docker|kubernetes COMMAND...: runs it as root beside a Docker Engine, or a Kubernetes cluster,
# of its own. Both are in a sandbox without a way out, and end with the command. setup.sh gets their
# programs. RAFTQ goes into raftq's image; by default that of the build to which COMMAND, a test, belongs.
set -eu
LABS=$(cd "$(dirname "$0")" && pwd)
TOOLS=$LABS/../../.tools
PATH=$TOOLS/docker/usr/bin:$TOOLS/docker/usr/sbin:$TOOLS/kubernetes/bin:$TOOLS/cni/usr/bin:$PATH
export LABS TOOLS PATH="$PATH:/usr/sbin:/sbin" LAB=/var/lib/lab
# shellcheck source=tests/labs/lib.sh
. "$LABS/lib.sh"

if [ "${RAFTQ_SANDBOX:-}" != inside ]; then
    groups=$(new_cgroups "raftq-lab-$$")
    trap 'kill -KILL "$lab" 2>/dev/null || true; remove_cgroups "$groups"' EXIT
    trap 'exit 130' INT TERM
    weigh_cgroups "$groups" containers
    exec 3<&0
    (join_cgroups "$groups" && exec unshare --cgroup --uts "$LABS/../../tools/sandbox.sh" "$0" "$@") <&3 &
    lab=$!
    wait "$lab"
    exit
fi

kind=$1
shift
export RAFTQ="${RAFTQ:-${1%/build/*}/raftq}"
isolate 127.0.0.1
mkdir "$LAB"
export KUBECONFIG="$LAB/kubeconfig" KUBECACHEDIR="$LAB/cache" DOCKER_CONFIG="$LAB/docker-client"
unset DOCKER_HOST http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
(cd "$LAB" && exec "$LABS/$kind.sh") >"$LAB/start.log" 2>&1 </dev/null || {
    # After a crash, the last lines are those of some other goroutine.
    grep -m 3 -A 8 -E '^(fatal error|panic|F[0-9]{4} )' "$LAB"/*.log >&2 || true
    tail -n 20 "$LAB"/*.log >&2
    exit 1
}
exec "$@"
