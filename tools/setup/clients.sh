#!/bin/sh
# clients.sh: installs what the tests and lints of clients/ and their examples need. The tests have
# no network and run as another user, so Python packages and crates are put into .tools/clients.
# shellcheck disable=SC2154 # begin_part sets $part.
set -eu
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

has go golang-go
has git git
has curl curl
# The python3 in the PATH may be in a home directory that other users cannot enter.
[ -x /usr/bin/python3 ] || install_packages python3

# What the tests of gRPC and RESP call.
if [ ! -d .tools/grpcio ]; then
    say "setup: unpacking grpcio into .tools/grpcio"
    begin_part .tools/grpcio
    pip install --target "$part/root" grpcio-tools==1.71.0 grpcio-reflection==1.71.0
    end_part "$part/root" .tools/grpcio
fi
# Debian's redis-server is a link to this program, and a service.
has redis-check-rdb redis-tools

if [ ! -d .tools/xdist ]; then
    say "setup: unpacking pytest-xdist into .tools/xdist"
    begin_part .tools/xdist
    pip install --target "$part/root" --no-deps pytest-xdist==3.8.0 execnet==2.1.1
    chmod -R a+rX "$part/root"
    end_part "$part/root" .tools/xdist
fi
if [ ! -d .tools/gocode ]; then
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
say "setup: unpacking pytest and the crates of the Rust client into .tools/clients"
begin_part .tools/clients
pip install --target "$part/root/python" pytest==8.4.2 flit_core==3.12.0 pip==25.2
as_user cargo vendor --quiet --locked --manifest-path "${lock%.lock}.toml" "$part/root/crates"
as_user cp "$lock" "$part/root"
chmod -R a+rX "$part/root"
end_part "$part/root" .tools/clients
