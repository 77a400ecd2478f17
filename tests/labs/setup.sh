#!/bin/sh
# Unpacks the programs of the labs into .tools/. No service is installed, and no image downloaded.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
. tools/packages.sh

# Docker and containerd of Debian 12 are too old for Compose and Kubernetes; those of 13 run there.
[ -x .tools/docker/usr/sbin/dockerd ] ||
    unpack_deb trixie .tools/docker usr/sbin/dockerd docker.io docker-cli containerd
[ -x .tools/cni/bin/busybox ] ||
    unpack_deb own .tools/cni bin/busybox busybox-static containernetworking-plugins tini
[ ! -x .tools/kubernetes/bin/kubelet ] || exit 0
can_use_conda kubernetes ||
    die "setup: Kubernetes and Compose come from conda-forge, which needs micromamba," \
        "and their checksums in $(conda_pins kubernetes)."
from_conda kubernetes 'Kubernetes, CoreDNS and Compose'
