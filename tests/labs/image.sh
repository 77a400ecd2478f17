#!/bin/sh
# image.sh etcd|nats|pause|raftq: prints an image archive with that program, its libraries and
# busybox. All have the names that the examples and manifests use.
set -eu
work=$(mktemp -d -p "$LAB")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/files/bin" "$work/files/tmp"
cd "$work"
cp "$TOOLS/cni/bin/busybox" files/bin
for tool in sh sleep cat; do ln -s busybox "files/bin/$tool"; done

libraries() { ldd "$@" 2>/dev/null | grep -o '\s/[^ ]*' | sort -u | xargs -r cp -L --parents -t files; }
add() { for program; do cp "$program" files/bin && libraries "$program"; done; }

name=localhost/$1:example
case $1 in
etcd) entry='"etcd"' && add "$TOOLS/etcd/usr/bin/etcd" ;;
nats) entry='"nats-server"' && add "$TOOLS/nats/usr/sbin/nats-server" ;;
pause) entry='"sleep", "2147483647"' ;;
raftq)
    entry='"raftq"' name=localhost/raftq:$("$RAFTQ" --version | cut -d' ' -f2)
    iptables=$(readlink -f "$(command -v iptables)")
    add "$RAFTQ" "$iptables" "$(command -v ip)" "$(command -v nsenter)"
    for tool in iptables iptables-save iptables-restore ip6tables ip6tables-save ip6tables-restore; do
        ln -s "${iptables##*/}" "files/bin/$tool"
    done
    tar -cP /usr/lib/*/xtables /etc/protocols | tar -x -C files 2>/dev/null
    ;;
esac
# It leads the loader to libraries outside its own directories.
cp --parents -t files /etc/ld.so.cache
tar -C files -cf layer.tar .
cat >config.json <<END
{ "architecture": "$(dpkg --print-architecture)", "os": "linux",
  "config": { "Env": ["PATH=/bin"], "Entrypoint": [$entry], "WorkingDir": "/work" },
  "rootfs": { "type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c-64)"] } }
END
echo "[{ \"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"] }]" \
    >manifest.json
tar -c manifest.json config.json layer.tar
