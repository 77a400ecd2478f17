#!/bin/sh
# dist.sh TARGET: builds packages of raftq in TARGET/dist, for machines without a compiler: .deb,
# .rpm and .tar.xz for x86-64 and arm64, an OCI image for x86-64, and checksums. The programs are
# static, so that they run on every distribution.
#
# All times are that of the last commit, and no path of this machine is in the programs, so that
# packages do not depend on when and where they are built.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
[ "$(uname -m)" = x86_64 ] || die "dist: packages are made on an x86-64 machine."
target=$1
out=$target/dist
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.toml)
export SOURCE_DATE_EPOCH
umask 022

# build PROCESSOR: builds the programs, the manual pages and the completions.
build() {
    triple=$1-unknown-linux-gnu
    # Only rustup has the standard library for another processor.
    [ -d "$(rustc --print sysroot)/lib/rustlib/$triple" ] || rustup target add "$triple"
    # With --target, these flags do not apply to build scripts and macros, which cannot be static.
    RUSTFLAGS="-C target-feature=+crt-static --remap-path-prefix=$PWD=raftq"
    RUSTFLAGS="$RUSTFLAGS --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=cargo"
    export RUSTFLAGS
    if [ "$1" = x86_64 ]; then pages='--package raftq-pages'; else pages=; fi
    # Word splitting is intended: zero or two words.
    # shellcheck disable=SC2086
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
        cargo build --release --target "$triple" --package raftq --package raftq-kafka $pages --bins
    [ -z "$pages" ] || "$target/$triple/release/raftq-pages" "$out/share"
    unset RUSTFLAGS
}

# lay_out PROCESSOR: puts all files into $files, as they are installed.
lay_out() {
    rm -rf "$files"
    built=$target/$1-unknown-linux-gnu/release
    install -D -s --strip-program="$1-linux-gnu-strip" -m 755 -t "$files/usr/bin" \
        "$built/raftq" "$built/raftq-nats" "$built/raftq-kafka"
    cp -r "$out/share" "$files/usr/share"
    gzip -9n "$files"/usr/share/man/man1/*
    install -D -m 644 -t "$files/usr/share/doc/raftq" README.md CHANGELOG.md LICENSE-MIT LICENSE-APACHE
    cargo tree --package raftq --package raftq-kafka \
        --edges normal --prefix none --target "$1-unknown-linux-gnu" \
        --format '{p}: {l}' | sed -n 's/^\([^ ]* v[^ ]*\).*: /\1: /p' | grep -v '^raftq' | sort -u \
        >"$files/usr/share/doc/raftq/licences-of-libraries"
    # The last paragraph of this file is the licence, with a dot for each empty line.
    sed 's/^$/./; s/^/ /' LICENSE-MIT | cat tools/dist/copyright - >"$files/usr/share/doc/raftq/copyright"
    tools/dist/units.sh "$files"
    find "$files" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
}

pack_tar() {
    name=raftq-$version-$1-linux
    tar -C "$files/usr" --sort=name --owner=0 --group=0 --numeric-owner \
        --transform="s,^\.,$name," -c . | xz -9 --threads=1 >"$out/$name.tar.xz"
}

pack_deb() {
    case $1 in x86_64) debian=amd64 ;; *) debian=arm64 ;; esac
    tools/dist/deb.sh "$files" "$debian" "$version" -Zxz "$out/raftq_${version}_$debian.deb"
}

pack_rpm() {
    rpmbuild -bb --quiet --target "$1" --define "_topdir $out/rpm" --define "_rpmdir $out" \
        --define '_build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm' \
        --define "scripts $PWD/tools/dist" \
        --define "prepared $files" --define "version_ $version" --define '_buildhost reproducible' \
        --define 'use_source_date_epoch_as_buildtime 1' \
        --define 'clamp_mtime_to_source_date_epoch 1' --define '_build_id_links none' \
        --define '_binary_payload w9.xzdio' \
        --define 'debug_package %{nil}' --define '__os_install_post %{nil}' tools/dist/raftq.spec
    rm -r "$out/rpm"
}

rm -rf "$out"
files=$out/files
# This order, since the manual pages are written by a program for this machine.
for processor in x86_64 aarch64; do
    say "dist: building for $processor"
    build "$processor"
    lay_out "$processor"
    pack_tar "$processor"
    pack_deb "$processor"
    pack_rpm "$processor"
    [ "$processor" != x86_64 ] ||
        tools/dist/image.sh "$files" "$out/raftq-$version-oci.tar" "$version"
done
rm -r "$out/share" "$files"
(cd "$out" && sha256sum -- *.deb *.rpm *.tar* >SHA256SUMS && cat SHA256SUMS)
