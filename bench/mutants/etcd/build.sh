#!/bin/sh
# Builds .tools/etcd-mutants/etcd: Debian 12's source of etcd 3.4.23, with the mistakes in edits/.
# shellcheck disable=SC2154 # begin_part sets $part.
set -eu
cd "$(dirname "$0")/../../.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

into=.tools/etcd-mutants
debian=$PWD/$into/debian/usr/share/gocode
if is_planning; then
    [ -d "$debian" ] || plan "$into" "the source of etcd 3.4, unpacked from Debian packages"
    exit
fi
if [ ! -d "$debian" ]; then
    as_user mkdir -p "$into"
    begin_part "$into/debian"
    # shellcheck disable=SC2046 # One package per word.
    get_debs bookworm $(cat bench/mutants/etcd/packages.txt)
    end_part "$part/root" "$into/debian"
fi
as_user rm -rf "$into/src"
as_user mkdir -p "$into/src/go.etcd.io"
as_user cp -r "$debian/src/go.etcd.io/etcd" "$into/src/go.etcd.io"
as_user python3 bench/mutants/mutate.py etcd "$into/src/go.etcd.io/etcd"
as_user env GO111MODULE=off GOFLAGS= CGO_ENABLED=0 "GOPATH=$PWD/$into:$debian" \
    go build -ldflags=-w -o "$into/etcd" go.etcd.io/etcd
