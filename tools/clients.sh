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

lock=examples/cargo-test/Cargo.lock
if cmp -s "$lock" .tools/clients/Cargo.lock; then exit 0; fi
say "setup: unpacking pytest and the crates of the Rust client into .tools/clients"
begin_part .tools/clients
pip install --target "$part/root/python" pytest==8.4.2 flit_core==3.12.0 pip==25.2
as_user cargo vendor --quiet --locked --manifest-path "${lock%.lock}.toml" "$part/root/crates"
as_user cp "$lock" "$part/root"
chmod -R a+rX "$part/root"
end_part "$part/root" .tools/clients
