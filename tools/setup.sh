#!/bin/sh
# setup.sh [host|dist|stock|user|test|dev]: installs what is missing on a fresh Debian or Ubuntu machine. If
# nothing is missing, it is quick and does not use apt. `host` is what raftq and its own cluster need,
# and `dist` adds what packages for other machines need, and `stock` what the virtual machine of
# tests/stock needs. `user` (the default) adds to `host` the
# systems that the shipped adapters start, `test` what `make test` needs as well, and `dev` what
# all tests and lints need: a browser for the report, promtool, npm for the page's packages, podman with runc for
# containers (no image is downloaded), ssh with a server that is not started, and linters of scripts.
# With --list as the second argument it only prints PACKAGE:BINARY for what it needs of apt.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
. tools/packages.sh
for_whom=${1:-user}

# Prints PACKAGE:BINARY, one per line.
wanted() {
    programs='iptables:iptables-restore nftables:nft iproute2:ip gcc:gcc make:make pkg-config:pkg-config'
    programs="$programs e2fsprogs:mkfs.ext4"
    case $for_whom in
    dist)
        programs="$programs rpm:rpmbuild mmdebstrap:mmdebstrap umoci:umoci jq:jq"
        programs="$programs gcc-aarch64-linux-gnu:aarch64-linux-gnu-gcc"
        ;;
    stock) programs="$programs mmdebstrap:mmdebstrap" ;;
    test | dev)
        programs="$programs xfsprogs:mkfs.xfs curl:curl tshark:tshark xz-utils:xz python3:python3"
        programs="$programs binutils:readelf procps:ps"
        ;;
    esac
    case $for_whom in
    dev)
        programs="$programs chromium:chromium chromium-driver:chromedriver npm:npm"
        programs="$programs podman:podman runc:runc openssh-client:ssh dropbear-bin:dropbearkey"
        programs="$programs shellcheck:shellcheck openssl:openssl golang-go:go lld:ld.lld"
        programs="$programs haproxy:haproxy"
        ;;
    esac
    printf '%s\n' $programs
}

# Prints one package name per line for everything that is missing on this machine.
missing() {
    [ "$for_whom" != dist ] || [ -e /usr/aarch64-linux-gnu/include/stdio.h ] || echo libc6-dev-arm64-cross
    for pair in $(wanted); do
        command -v "${pair#*:}" >/dev/null || echo "${pair%%:*}"
    done
    # A compiler cannot link without these; the metapackage only recommends them.
    [ -e /usr/include/stdio.h ] || echo libc6-dev
    pkg-config --exists libnetfilter_queue 2>/dev/null || echo libnetfilter-queue-dev
}

# Distributions have older compilers, with which the build fails with an unhelpful message.
need_cargo() {
    needed=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    how="Install it with rustup; if rustup is already installed: rustup update stable"
    # For example "cargo 1.89.0 (...)"; empty without cargo, or if rustup has no toolchain.
    version=$(as_user cargo --version 2>/dev/null | cut -d' ' -f2) || version=
    [ -n "$version" ] || die "setup: cargo is not installed; Rust $needed or newer is needed." "$how"
    oldest=$(printf '%s\n' "$needed" "${version%%-*}" | sort -V | head -n 1)
    [ "$oldest" = "$needed" ] ||
        die "setup: Rust $needed or newer is needed, and this cargo is $version." "$how"
}

# Building it takes minutes, so conda-forge's build is used where micromamba is installed.
need_nextest() {
    needed=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)
    version=$(PATH="$PWD/.tools/nextest/bin:$PATH" as_user cargo nextest --version 2>/dev/null |
        sed -n '1s/^cargo-nextest \([0-9.]*\).*/\1/p')
    [ "$(printf '%s\n' "$needed" "$version" | sort -V | head -n 1)" != "$needed" ] || return 0
    say "setup: installing cargo-nextest into .tools/nextest"
    if command -v micromamba >/dev/null; then
        as_user micromamba create -q -y -p "$PWD/.tools/nextest" -c conda-forge --override-channels \
            "cargo-nextest>=$needed" && return
    fi
    # Without optimisation and its updater it builds faster. The latest release needs a newer Rust.
    as_user env -u RUSTC_WORKSPACE_WRAPPER CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 \
        CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false cargo install --debug --locked --root .tools/nextest \
        --no-default-features --features default-no-update cargo-nextest@0.9.114
}

if [ "${2:-}" = --list ]; then
    wanted
    exit
fi
need_cargo
to_install=$(missing | tr '\n' ' ')
if [ -n "$to_install" ]; then
    need_apt "$to_install"
    # Word splitting is intended: one package per word.
    # shellcheck disable=SC2086
    install_packages $to_install
fi
# QEMU is only unpacked: installing it can remove a qemu-utils of another version.
if [ "$for_whom" = stock ] && [ ! -d .tools/qemu ] && ! command -v qemu-system-x86_64 >/dev/null; then
    need_apt qemu-system-x86
    refresh_lists
    # shellcheck disable=SC2046
    unpack_deb own .tools/qemu usr/bin/qemu-system-x86_64 \
        $(apt-get -s --no-install-recommends install qemu-system-x86 | awk '$1 == "Inst" { print $2 }')
fi
case $for_whom in host | dist | stock) exit 0 ;; esac
for script in adapters/*/setup.sh; do
    "$script"
done
case $for_whom in test | dev) need_nextest ;; esac
# promtool checks that Prometheus accepts the metrics and the dashboard's queries.
if [ "$for_whom" = dev ] && [ ! -x .tools/prometheus/usr/bin/promtool ] &&
    ! command -v promtool >/dev/null; then
    need_apt prometheus
    unpack_deb own .tools/prometheus usr/bin/promtool prometheus
fi
if [ "$for_whom" = dev ] && [ ! -x .tools/linters/bin/ruff ]; then
    say "setup: unpacking ruff and mypy of PyPI into .tools/linters"
    begin_part .tools/linters
    pip install --no-compile --target "$part/root" ruff==0.17.8 mypy==2.5.0
    end_part "$part/root" .tools/linters
fi
