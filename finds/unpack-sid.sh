#!/bin/sh
# unpack-sid.sh: unpacks the releases of OVSDB and RabbitMQ that Debian's sid has into .tools/, for
# the variants `ovsdb:sid` and `rabbitmq:sid`. They need sid's libraries, which are unpacked too.
set -eu
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

into=.tools/sid
[ ! -d "$into" ] || exit 0
has patchelf patchelf
plan "$into" "OVSDB and RabbitMQ, unpacked from Debian packages" && exit
say "setup: unpacking OVSDB and RabbitMQ into $into (no service is installed)"
begin_part "$into"
get_debs sid libc6 libgcc-s1 libstdc++6 libssl3t64 libzstd1 zlib1g \
    openvswitch-common libbpf1 libcap-ng0 libelf1t64 libnuma1 libxdp1 \
    libunbound8 libevent-2.1-7t64 \
    rabbitmq-server libsctp1 libsystemd0 libtinfo6 erlang-base erlang-asn1 erlang-crypto \
    erlang-eldap erlang-eunit erlang-inets erlang-mnesia erlang-os-mon erlang-public-key \
    erlang-runtime-tools erlang-ssl erlang-syntax-tools erlang-tools erlang-xmerl
root=${part:?}/root

# With LD_LIBRARY_PATH, the shells that Erlang starts would get sid's libraries, too.
libraries=$PWD/$into/usr/lib/$(uname -m)-linux-gnu
find "$root/usr/bin" "$root/usr/sbin" "$root/usr/lib/erlang" -type f -perm -u+x |
    while read -r binary; do
        loader=$(patchelf --print-interpreter "$binary" 2>/dev/null) || continue
        as_user patchelf --set-interpreter "$libraries/${loader##*/}" "$binary"
        as_user patchelf --force-rpath --set-rpath "$libraries" "$binary"
    done

# RabbitMQ looks for its peers in a second VM, which these scripts start.
as_user sed -i "s|/usr/lib/erlang|$PWD/$into&|" "$root"/usr/lib/erlang/bin/erl "$root"/usr/lib/erlang/erts-*/bin/erl

# The adapter needs paths without versions.
as_user ln -sr "$root"/usr/lib/erlang/erts-* "$root/erts"
as_user ln -sr "$root"/usr/lib/rabbitmq/lib/rabbitmq_server-*/plugins "$root/plugins"
for package in "$part"/openvswitch-common_*.deb "$part"/rabbitmq-server_*.deb; do
    say "setup: unpacked ${package##*/}"
done
end_part "$root" "$into"
