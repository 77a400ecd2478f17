# What the scripts of the labs share. Source it; it runs nothing.
# shellcheck shell=sh

# The folder of each cgroup hierarchy that this process is in, then its path there.
hierarchies() {
    while IFS=: read -r _ controller path; do
        folder=/sys/fs/cgroup/${controller#name=}
        [ -n "$controller" ] || [ -e /sys/fs/cgroup/cgroup.controllers ] || folder=${folder}unified
        echo "${folder%/} ${path%/} $controller"
    done </proc/self/cgroup
}

# new_cgroups NAME: creates one below this process's in each hierarchy, and prints their folders.
new_cgroups() {
    hierarchies | while IFS= read -r line; do
        rest=${line#* }
        group=${line%% *}${rest%% *}/$1
        mkdir "$group"
        for file in cpuset.cpus cpuset.mems; do
            [ ! -e "$group/$file" ] || cat "$group/../$file" >"$group/$file"
        done
        echo "$group"
    done
}

# weigh_cgroups FOLDERS CHILD: gives them, and a new child, the CPU weight of 16 threads. All their
# processes together would otherwise get as much CPU as one thread beside them.
weigh_cgroups() {
    for group in $1; do
        [ -e "$group/cpu.shares" ] || continue
        mkdir "$group/$2"
        echo 16384 | tee "$group/cpu.shares" >"$group/$2/cpu.shares"
    done
}

join_cgroups() { for group in $1; do echo 0 >"$group/cgroup.procs"; done; }

remove_cgroups() {
    for group in $1; do
        # A frozen process cannot die.
        find "$group" -name freezer.state -exec sh -c 'echo THAWED >"$1"' sh {} \;
    done
    for group in $1; do within 30 find "$group" -depth -type d -exec rmdir {} +; done
}

# isolate NAMESERVER: in new cgroup and mount namespaces, hides what daemons would change of the machine.
isolate() {
    mounts=$(hierarchies | sed 's/ .* / /')
    umount -R /sys/fs/cgroup
    mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
    echo "$mounts" | while read -r folder controller; do
        mkdir -p "$folder"
        case $controller in
        '') mount -t cgroup2 cgroup2 "$folder" ;;
        name=*) mount -t cgroup -o "none,$controller" cgroup "$folder" ;;
        *) mount -t cgroup -o "$controller" cgroup "$folder" ;;
        esac
    done
    # Only /proc/sys/net belongs to the sandbox.
    for folder in /proc/sys/*; do
        [ "$folder" = /proc/sys/net ] || mount --bind -o ro "$folder" "$folder"
    done
    mount -o remount,bind,ro /sys
    for folder in /var/lib /var/log /opt; do mount -t tmpfs -o mode=755 tmpfs "$folder"; done
    mkdir /var/lib/etc /var/lib/etc-work
    mount -t overlay -o lowerdir=/etc,upperdir=/var/lib/etc,workdir=/var/lib/etc-work overlay /etc
    rm -f /etc/resolv.conf
    echo "nameserver $1" >/etc/resolv.conf
    # Only within the sandbox, whose mounts have no ties to the machine's.
    mount --make-rshared /
}

# within SECONDS COMMAND...: repeats it until it succeeds.
within() {
    end=$(($(date +%s) + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$(date +%s)" -lt "$end" ] || { echo "never succeeded: $*" >&2 && return 1; }
        sleep 0.2
    done
}
