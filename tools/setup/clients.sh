#!/bin/sh
# clients.sh: installs what the tests and lints of clients/ and their examples need. The tests have
# no network and run as another user, so Python packages and crates are put into .tools/clients.
# shellcheck disable=SC2154 # begin_part sets $part.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

has git git
has curl curl
# The python3 in the PATH may be in a home directory that other users cannot enter.
[ -x /usr/bin/python3 ] || install_packages python3

# What the tests of gRPC and RESP call.
unpack_wheels grpcio grpcio
# Debian's redis-server is a link to this program, and a service.
has redis-check-rdb redis-tools

unpack_wheels xdist pytest-xdist
if [ ! -d .tools/gocode ] && ! plan .tools/gocode "hashicorp/raft, unpacked from Debian packages"; then
    say "setup: unpacking the sources of hashicorp/raft into .tools/gocode"
    begin_part .tools/gocode
    get_debs own golang-github-hashicorp-raft-dev golang-github-armon-go-metrics-dev \
        golang-github-fatih-color-dev golang-github-hashicorp-go-hclog-dev \
        golang-github-hashicorp-go-immutable-radix-dev golang-github-hashicorp-go-msgpack-dev \
        golang-github-hashicorp-golang-lru-dev golang-github-mattn-go-colorable-dev \
        golang-github-mattn-go-isatty-dev golang-golang-x-sys-dev
    end_part "$part/root/usr/share/gocode" .tools/gocode
fi

lock=examples/cargo-test/Cargo.lock
if cmp -s "$lock" .tools/clients/Cargo.lock; then exit 0; fi
has_pip
if plan .tools/clients "pytest from PyPI, and the crates of the Rust client"; then exit 0; fi
say "setup: unpacking pytest and the crates of the Rust client into .tools/clients"
begin_part .tools/clients
pip pytest install --only-binary :all: --target "$part/root/python"
as_user cargo vendor --quiet --locked --manifest-path "${lock%.lock}.toml" "$part/root/crates"
as_user cp "$lock" "$part/root"
chmod -R a+rX "$part/root"
end_part "$part/root" .tools/clients
