#!/bin/sh
# An ordinary Debian 13 under software emulation: its own kernel, systemd, cgroup v2, sudo, AppArmor,
# ufw and Docker. The guest has no network device, and forgets all changes when it ends.
#
#   vm.sh build DIRECTORY               makes the image there; needs root
#   vm.sh run DIRECTORY SHARE COMMAND   boots it, and runs COMMAND with bash in a login session of
#                                       `tester`, who has sudo. SHARE is /share there.
#
# `run` prints what the command prints, and has its exit code, or 125 if the guest gave none within
# VM_TIMEOUT seconds. The guest's clock counts instructions, so a busy host does not stall the guest.
set -eu
tools=$(realpath -m "$(dirname "$0")/../../.tools/qemu")
work=
trap '[ -z "$work" ] || rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM

PACKAGES='linux-image-amd64 initramfs-tools zstd systemd-sysv udev dbus dbus-user-session
    libpam-systemd login sudo apparmor kmod procps iproute2 iptables nftables ufw e2fsprogs docker.io
    docker-cli docker-compose etcd-server nats-server python3 python3-pytest tmux curl'
OPTIONS='root=/dev/vda rw console=ttyS0 quiet panic=-1 mitigations=off tsc=reliable no_timer_check'

configure() {
    root=$1
    echo stock >"$root/etc/hostname"
    echo '127.0.0.1 localhost stock' >"$root/etc/hosts"
    echo 'nameserver 127.0.0.1' >"$root/etc/resolv.conf"
    mkdir -p "$root/etc/docker" "$root/share" "$root/job"
    echo '{ "dns": ["127.0.0.1"] }' >"$root/etc/docker/daemon.json"
    : >"$root/etc/apt/sources.list"
    rm -f "$root"/etc/systemd/system/timers.target.wants/*
    printf '%s /%s 9p trans=virtio,msize=512000 0 0\n' job job share share >"$root/etc/fstab"
    chroot "$root" useradd -m -s /bin/bash -G sudo,docker tester
    echo 'tester ALL=(ALL:ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/tester"
    cat >"$root/etc/systemd/system/job.service" <<'END'
[Unit]
After=systemd-logind.service systemd-user-sessions.service
RequiresMountsFor=/job /share
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
User=tester
PAMName=login
IgnoreSIGPIPE=no
WorkingDirectory=~
ExecStart=/bin/sh -c 'bash -l /job/script >>/job/output 2>&1; echo $$? >/job/code'
[Install]
WantedBy=multi-user.target
END
    chroot "$root" systemctl -q enable job
    # A test starts what it needs. So the first one meets a kernel without modules of netfilter.
    chroot "$root" systemctl -q disable docker docker.socket containerd etcd nats-server
    # Or each boot would rebuild caches.
    chroot "$root" systemctl -q mask ldconfig systemd-hwdb-update systemd-journal-catalog-update \
        e2scrub_reap
}

build() {
    mkdir -p "$dir"
    work=$(mktemp -d -p "$dir")
    chmod 755 "$work"
    settings=$work/first/etc/initramfs-tools/conf.d
    modules=$work/first/usr/share/initramfs-tools/modules.d
    mkdir -p "$settings" "$modules"
    printf '%s\n' MODULES=list COMPRESSLEVEL=1 RESUME=none >"$settings/vm"
    printf '%s\n' virtio_pci virtio_blk crc32c ext4 9p 9pnet_virtio >"$modules/vm"
    unshare --mount mmdebstrap --quiet --variant=apt --include="$PACKAGES" --dpkgopt=force-unsafe-io \
        --aptopt="Acquire::Retries 3; $(apt-config dump Acquire::http Acquire::https \
            Acquire::Check-Valid-Until Acquire::Check-Date)" \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        --essential-hook="sync-in $work/first /" trixie "$work/root"
    configure "$work/root"
    install -m 644 "$work"/root/boot/vmlinuz-* "$dir/vmlinuz"
    install -m 644 "$work"/root/boot/initrd.img-* "$dir/initrd"
    mkfs.ext4 -q -d "$work/root" "$work/disk.img" 8G
    chmod 644 "$work/disk.img"
    mv "$work/disk.img" "$dir"
}

run() {
    work=$(mktemp -d)
    mkdir -m 777 "$work/job"
    (umask 022 && printf '%s\n' "$2" >"$work/job/script")
    install -m 666 /dev/null "$work/job/output"
    share=$1
    set -- qemu-system-x86_64
    if ! command -v "$1" >/dev/null; then
        libraries=$tools/usr/lib/x86_64-linux-gnu
        set -- env "LD_LIBRARY_PATH=$libraries:$tools/lib/x86_64-linux-gnu" \
            "QEMU_MODULE_DIR=$libraries/qemu" "$tools/usr/bin/$1" \
            -L "$tools/usr/share/qemu" -L "$tools/usr/share/seabios"
    fi
    timeout --foreground "${VM_TIMEOUT:-7200}" "$@" -accel tcg -icount shift=1 -cpu Nehalem -m 4G \
        -nodefaults -nic none -display none -no-reboot -serial "file:$dir/console.log" \
        -device virtio-rng -kernel "$dir/vmlinuz" -initrd "$dir/initrd" \
        -append "$OPTIONS cryptomgr.notests fsck.mode=skip" \
        -drive "file=$dir/disk.img,format=raw,if=virtio,snapshot=on" \
        -virtfs "local,path=$work/job,mount_tag=job,security_model=none" \
        -virtfs "local,path=$share,mount_tag=share,security_model=none" &
    qemu=$!
    trap 'kill "$qemu"; exit 130' INT TERM
    tail -n +1 -s 0.2 -f --pid "$qemu" "$work/job/output" &
    wait
    [ ! -s "$work/job/code" ] || exit "$(cat "$work/job/code")"
    echo "vm.sh: the command did not end; see $dir/console.log" >&2
    exit 125
}

case ${1:-}:$# in
build:2) dir=$(realpath -m "$2") && build ;;
run:4) dir=$(realpath -m "$2") && run "$3" "$4" ;;
*) sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
esac
