#!/bin/sh
# Builds .tools/hashicorp-mutants/raftq-mutants: the server in adapters/hashicorp, with Debian 13's
# hashicorp/raft 1.5.0 and the mistakes in edits/.
# shellcheck disable=SC2154 # begin_part sets $part.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

into=.tools/hashicorp-mutants
library=src/github.com/hashicorp/raft
debian=$PWD/$into/debian/usr/share/gocode
if is_planning; then
    [ -d "$debian" ] || plan "$into" "hashicorp/raft 1.5, unpacked from Debian packages"
    exit
fi
if [ ! -d "$debian" ]; then
    as_user mkdir -p "$into"
    begin_part "$into/debian"
    # Word splitting is intended: one package per word.
    # shellcheck disable=SC2046
    get_debs trixie $(grep -o 'golang-[a-z-]*-dev' adapters/hashicorp/setup.sh)
    end_part "$part/root" "$into/debian"
fi
as_user rm -rf "$into/src"
as_user mkdir -p "$into/$library" "$into/src/server"
as_user cp "$debian/$library"/*.go "$into/$library"
as_user cp adapters/hashicorp/*.go bench/mutants/reads.go "$into/src/server"
as_user python3 bench/mutants/mutate.py hashicorp "$into/$library" "$into/src/server"
as_user env GO111MODULE=off GOFLAGS= CGO_ENABLED=0 "GOPATH=$PWD/$into:$debian" \
    go build -o "$into/raftq-mutants" server
