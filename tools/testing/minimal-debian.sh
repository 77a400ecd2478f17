#!/bin/bash
# minimal-debian.sh ROOT COMMAND...: runs the command as root in a minimal system of this machine's release,
# which has only Rust, make and a copy of the project's files. ROOT is created unless it exists.
# Mirrors, proxies and certificates are those of this machine.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh
root=$(realpath -m "$1")
shift

# pass_in FILE [PLACE]: copies configuration into the root, if this machine has it.
pass_in() {
    [ -e "$1" ] || return 0
    mkdir -p "$(dirname "$root${2:-$1}")"
    cp -rLT --remove-destination "$1" "$root${2:-$1}"
}

# shellcheck disable=SC2016 # apt and the user's shell expand these.
create() {
    has mmdebstrap mmdebstrap
    refresh_lists
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    say "bare: creating $root with $release"
    mkdir -p "$root"
    apt-get indextargets --format '$(ORIGIN) $(REPO_URI) $(RELEASE) $(COMPONENT)' \
        'Created-By: Packages' | sed -nE 's/^(Debian|Ubuntu) /deb /p' | sort -u |
        unshare --mount mmdebstrap --quiet --variant=minbase --include=make,ca-certificates \
            --aptopt="Acquire::Retries 3; $(apt-config dump Acquire::http Acquire::https)" \
            "$release" "$root" -
    for file in /etc/{hosts,resolv.conf,pip.conf} /usr/local/share/ca-certificates \
        /etc/ssl/certs/ca-certificates.crt "${SSL_CERT_FILE:-}" "${PIP_CERT:-}" "${CARGO_HTTP_CAINFO:-}"; do
        pass_in "$file"
    done
    home=$(as_user sh -c 'echo "$HOME"')
    pass_in "${CARGO_HOME:-$home/.cargo}/config.toml" /root/.cargo/config.toml
    pass_in "${PIP_CONFIG_FILE:-$home/.config/pip/pip.conf}" /root/.config/pip/pip.conf
    mkdir -p "$root"/{opt/rust,raftq}
}

if [ "${RAFTQ_BARE:-}" != inside ]; then
    [ -d "$root/raftq" ] || create
    as_user git ls-files -z | tar -c --null -T - | tar -x --no-same-owner -C "$root/raftq"
    RAFTQ_BARE=inside exec unshare --mount --pid --fork --kill-child tools/testing/minimal-debian.sh "$root" "$@"
fi

# These mounts end with the namespace.
mount --bind "$root" "$root"
mount --bind -o ro "$(as_user rustc --print sysroot)" "$root/opt/rust"
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=1777 tmpfs "$root/dev/shm"
mapfile -t settings < <(env | grep -iE \
    '^((https?|no)_proxy|SSL_CERT_FILE|PIP_(CERT|INDEX_URL)|CARGO_(HTTP|NET|PROFILE)_\w+|TERM)=')
# Not chroot, in which the kernel refuses to create user namespaces.
cd "$root"
pivot_root . mnt
PATH=/opt/rust/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umount --lazy /mnt
cd /raftq
# No exec: process 1 has to reap orphans.
env -i HOME=/root "PATH=$PATH" "${settings[@]}" "$@"
exit $?
