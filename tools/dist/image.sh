#!/bin/sh
# image.sh FILES ARCHIVE VERSION: packs raftq, and the Debian packages it needs, as an OCI image, with
# no registry involved: `podman load -i ARCHIVE`.
set -eu
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# Of Debian, only what iptables and ip need.
mmdebstrap --quiet --variant=essential --include=iptables,iproute2,procps,e2fsprogs \
    --customize-hook="copy-in $1/usr /" --dpkgopt='path-exclude=/usr/share/doc/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/man/*' \
    bookworm "$scratch/layer.tar"
image=$scratch/image created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
umoci init --layout "$image"
umoci new --image "$image:$3"
umoci raw add-layer --image "$image:$3" --history.created "$created" "$scratch/layer.tar"
umoci config --image "$image:$3" --created "$created" --history.created "$created" \
    --config.entrypoint raftq --config.workingdir /work
# What umoci replaced on the way has other times in every build.
umoci gc --layout "$image"
# The name after loading.
sed -i 's/"org.opencontainers.image.ref.name":"/&raftq:/' "$image/index.json"
tar -C "$image" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf "$2" .
