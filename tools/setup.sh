#!/bin/sh
# setup.sh [--list] [GROUP...]: lists what is missing on a Debian or Ubuntu machine, asks once if the
# input is a terminal, and installs it. If nothing is missing, it is quick and does not use apt.
# With --list it only prints PACKAGE:BINARY for what the groups need of apt.
#
#   cargo      what `cargo build` and `cargo test` need
#   host       the same, and what raftq and its own cluster need; all groups below include it
#   test       what `make test` needs
#   etcd       etcd of this machine's release
#   user       the systems that the shipped adapters start (the default)
#   go, java   only checks what `raftq get` builds with: Go; a JDK and Maven. dev includes both
#   long       test and user, and nextest, which runs the long tests
#   dev        long, and what all tests and lints need: a browser, promtool, podman (no image is
#              downloaded), ssh with a server that is not started, linters, the clients' packages
#   labs       dev, Docker and Kubernetes
#   get-NAME   only lists a system that `raftq get` is going to download after the build
#   sid        only lists what `make finds-newest` is going to unpack from Debian's sid
#   bare, bench, dist, find-NAME, fuzz, mutants, etcd-mutants, stock, stores:
#              for the targets with these words
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
. tools/packages.sh
groups=${*:-user}

wants() { case " $groups " in *" $1 "*) ;; *) false ;; esac; }

wants labs && groups="$groups dev"
wants dev && groups="$groups long go java"
wants stores && groups="$groups go"
wants long && groups="$groups test user"
[ "${groups#--list }" = cargo ] || groups="$groups host"

# Prints PACKAGE:BINARY, one per line.
wanted() {
    programs='gcc:gcc binutils:readelf'
    for group in $groups; do
        case $group in
        host) programs="$programs iptables:iptables-restore nftables:nft iproute2:ip make:make" ;;
        test)
            programs="$programs e2fsprogs:mkfs.ext4 xfsprogs:mkfs.xfs xz-utils:xz python3:python3"
            programs="$programs procps:ps curl:curl"
            ;;
        user) programs="$programs e2fsprogs:mkfs.ext4 python3:python3" ;;
        long) programs="$programs tshark:tshark" ;;
        dev)
            programs="$programs chromium:chromium chromium-driver:chromedriver"
            programs="$programs podman:podman runc:runc openssh-client:ssh dropbear-bin:dropbearkey"
            programs="$programs shellcheck:shellcheck openssl:openssl lld:ld.lld"
            programs="$programs haproxy:haproxy bindfs:bindfs btrfs-progs:mkfs.btrfs"
            ;;
        bare | stock) programs="$programs mmdebstrap:mmdebstrap e2fsprogs:mkfs.ext4" ;;
        # rocksdb-tools brings the library, whose package has a version in its name.
        stores) programs="$programs e2fsprogs:mkfs.ext4 python3:python3 rocksdb-tools:sst_dump" ;;
        bench) programs="$programs pkg-config:pkg-config" ;;
        dist)
            programs="$programs rpm:rpmbuild mmdebstrap:mmdebstrap umoci:umoci jq:jq xz-utils:xz"
            programs="$programs gcc-aarch64-linux-gnu:aarch64-linux-gnu-gcc"
            ;;
        --list | cargo | etcd | go | java | labs | sid | get-* | find-* | fuzz | mutants | etcd-mutants) ;;
        *) die "setup: there is no group \`$group\`; the top of tools/setup.sh lists them." ;;
        esac
    done
    printf '%s\n' $programs
}

# Prints one package name per line for everything that is missing on this machine.
missing() {
    ! wants dist || [ -e /usr/aarch64-linux-gnu/include/stdio.h ] || echo libc6-dev-arm64-cross
    for pair in $pairs; do
        command -v "${pair#*:}" >/dev/null || echo "${pair%%:*}"
    done
    # A compiler cannot link without these; the metapackage only recommends them.
    [ -e /usr/include/stdio.h ] || echo libc6-dev
    ! wants stores || ldconfig -p | grep -q 'liblmdb\.so' || echo liblmdb0
    ! wants bench || pkg-config --exists libnetfilter_queue 2>/dev/null || echo libnetfilter-queue-dev
}

# is_at_least VERSION NEEDED
is_at_least() { [ "$(printf '%s\n' "$1" "$2" | sort -V | head -n 1)" = "$2" ]; }

# need NAME NEEDED HOW COMMAND...: COMMAND prints the version of a tool that setup does not install.
# Distributions have older ones, with which a build fails with an unhelpful message.
need() {
    name=$1 needed=$2 how=$3
    shift 3
    version=$(as_user "$@" 2>/dev/null | sed -n '1s/^[^0-9]*\([0-9.]*\).*/\1/p')
    [ -n "$version" ] || die "setup: $1 is not installed; $name $needed or newer is needed." "$how"
    is_at_least "$version" "$needed" ||
        die "setup: $name $needed or newer is needed, and this $1 is $version." "$how"
}

need_cargo() {
    need Rust "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)" \
        "Install it with rustup; if rustup is already installed: rustup update stable" cargo --version
}

in_path='Install it, and put it into the PATH.'

need_go() {
    need Go "$(sed -n 's/^go //p' adapters/*/*/go.mod | sort -V | tail -n 1)" "$in_path" go env GOVERSION
}

need_java() {
    release=$(sed -n 's/.*<maven.compiler.release>\([0-9]*\).*/\1/p' adapters/*/server/pom.xml)
    need Java "$(echo "$release" | sort -V | tail -n 1)" "$in_path" javac --version
    need Maven 3.10 "$in_path" mvn --batch-mode --version
}

need_node() {
    need Node.js "$(sed -n 's/.*"node": ">=\(.*\)".*/\1/p' web/package.json)" "$in_path" node --version
}

# Building it takes minutes, so conda-forge's build is used where micromamba is installed.
need_nextest() {
    needed=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)
    version=$(PATH="$PWD/.tools/nextest/bin:$PATH" as_user cargo nextest --version 2>/dev/null |
        sed -n '1s/^cargo-nextest \([0-9.]*\).*/\1/p')
    ! is_at_least "$version" "$needed" || return 0
    can_use_conda nextest && from_conda nextest cargo-nextest && return
    plan .tools/nextest "cargo-nextest, compiled by cargo in some minutes" && return
    say "setup: compiling cargo-nextest into .tools/nextest"
    # Without optimisation and its updater it builds faster.
    as_user env -u RUSTC_WORKSPACE_WRAPPER CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 \
        CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false cargo install --debug --locked --root .tools/nextest \
        --no-default-features --features default-no-update cargo-nextest
}

# QEMU is only unpacked: installing it can remove a qemu-utils of another version.
need_qemu() {
    if [ -d .tools/qemu ] || command -v qemu-system-x86_64 >/dev/null; then return; fi
    need_apt qemu-system-x86
    plan .tools/qemu "qemu-system-x86 and its libraries, unpacked from Debian packages" && return
    refresh_lists
    # shellcheck disable=SC2046
    unpack_deb own .tools/qemu usr/bin/qemu-system-x86_64 \
        $(apt-get -s --no-install-recommends install qemu-system-x86 | awk '$1 == "Inst" { print $2 }')
}

fill_tools() {
    if wants stock; then need_qemu; fi
    if wants etcd; then adapters/etcd/setup.sh own; fi
    if wants user; then
        for script in adapters/*/setup.sh; do "$script"; done
    fi
    if wants long; then
        # The tests of `raftq get` need it.
        has_pip
        need_nextest
    fi
    if wants dev; then
        # promtool checks that Prometheus accepts the metrics and the dashboard's queries.
        if [ ! -x .tools/prometheus/usr/bin/promtool ] && ! command -v promtool >/dev/null; then
            need_apt prometheus
            unpack_deb own .tools/prometheus usr/bin/promtool prometheus
        fi
        unpack_wheels linters 'ruff and mypy'
        tools/setup/clients.sh
        tools/web.sh install
    fi
    if wants labs; then tests/labs/setup.sh; fi
}

# What the make targets download in their own recipes, some of it with the raftq that they build.
plan_later_downloads() {
    for group in $groups; do
        case $group in
        find-*) finds/get.sh "${group#find-}" ;;
        get-*) plan_get "${group#get-}" ;;
        sid) finds/unpack-sid.sh ;;
        mutants) bench/mutants/build.sh ;;
        etcd-mutants) bench/mutants/etcd/build.sh ;;
        fuzz)
            as_user rustup toolchain list 2>/dev/null | grep -q '^nightly-[a-z]' ||
                plan '~/.rustup' 'the nightly toolchain'
            as_user sh -c 'command -v cargo-fuzz' >/dev/null || plan '~/.cargo/bin' cargo-fuzz
            ;;
        dist)
            [ -d "$(as_user rustc --print sysroot)/lib/rustlib/aarch64-unknown-linux-gnu" ] ||
                plan '~/.rustup' 'the standard library for arm64'
            ;;
        esac
    done
}

pairs=$(wanted)
if wants --list; then
    echo "$pairs"
    exit
fi
need_cargo
if wants go; then need_go; fi
if wants java; then need_java; fi
if wants dev; then
    need_node
    need Python 3.15 "$in_path" python3 --version
fi

RAFTQ_SETUP_PLAN=$(mktemp)
export RAFTQ_SETUP_PLAN
trap 'rm -f "${RAFTQ_SETUP_PLAN:-}"' EXIT
for package in $(missing); do plan apt "$package"; done
fill_tools
plan_later_downloads
to_install=$(sed -n 's/^apt //p' "$RAFTQ_SETUP_PLAN" | sort -u | xargs)
list=$(
    [ -z "$to_install" ] || echo "  with apt, as root, and with their dependencies: $to_install"
    sed '/^apt /d; s/^[^ ]*/  into &:/' "$RAFTQ_SETUP_PLAN" | sort -u
)
rm "$RAFTQ_SETUP_PLAN"
unset RAFTQ_SETUP_PLAN

[ -n "$list" ] || exit 0
[ -z "$to_install" ] || need_apt "$to_install"
confirm "$list"
# Word splitting is intended: one package per word.
# shellcheck disable=SC2086
[ -z "$to_install" ] || install_packages $to_install
fill_tools
