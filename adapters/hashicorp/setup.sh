#!/bin/sh
# Builds the server into .tools/, with Debian's packages of hashicorp/raft. `make setup` runs it.
# shellcheck disable=SC2154 # begin_part sets $part.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

# hashicorp/raft and its imports. Debian's packages also depend on others that are not needed here.
HASHICORP_PACKAGES='
    golang-github-armon-go-metrics-dev golang-github-boltdb-bolt-dev
    golang-github-fatih-color-dev golang-github-hashicorp-go-hclog-dev
    golang-github-hashicorp-go-immutable-radix-dev golang-github-hashicorp-go-msgpack-dev
    golang-github-hashicorp-golang-lru-dev golang-github-hashicorp-raft-boltdb-dev
    golang-github-hashicorp-raft-dev golang-github-mattn-go-colorable-dev
    golang-github-mattn-go-isatty-dev golang-golang-x-sys-dev'

# build_hashicorp RELEASE|own FOLDER PROGRAM: builds the server with the library of this Debian
# release, again if the server's sources have changed since.
build_hashicorp() {
    release=$1 into=$2 program=$3
    if [ -x "$into/$program" ] &&
        [ -z "$(find adapters/hashicorp -name '*.go' -newer "$into/$program")" ]; then
        return 0
    fi
    has go golang-go || return
    plan "$into" "a server, built with Debian's packages of hashicorp/raft" && return
    say "setup: building $into/$program with Debian's packages of hashicorp/raft"
    begin_part "$into"
    # Word splitting is intended: one package per word.
    # shellcheck disable=SC2086
    get_debs "$release" $HASHICORP_PACKAGES && as_user mkdir "$part/built" &&
        as_user env GO111MODULE=off GOFLAGS= "GOPATH=$PWD/$part/root/usr/share/gocode" \
            go build -o "$part/built/$program" ./adapters/hashicorp &&
        end_part "$part/built" "$into"
}

optional 'hashicorp/raft' build_hashicorp own .tools/hashicorp raftq-hashicorp
optional 'hashicorp/raft 1.5' build_hashicorp trixie .tools/hashicorp-1.5 raftq-hashicorp-1.5
