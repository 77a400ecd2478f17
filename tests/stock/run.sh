#!/bin/sh
# run.sh DIRECTORY RAFTQ [CASE...]: runs these cases of cases.sh, or all, in the machine of vm.sh.
# DIRECTORY keeps its image. RAFTQ is a .deb, or a binary that is packed in the same way.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
dir=$1 raftq=$2
shift 2
share=$dir/share
rm -rf "$share"
mkdir -p "$share"
[ -e "$dir/disk.img" ] || as_root tests/stock/vm.sh build "$dir"

umask 022
git ls-files -z --cached --others --exclude-standard \
    docs/containers.md examples clients/python tests/stock | xargs -0 cp --parents -t "$share"
case $raftq in
*.deb) cp "$raftq" "$share/raftq.deb" ;;
*)
    install -D -s -m 755 "$raftq" "$share/files/usr/bin/raftq"
    tools/dist/units.sh "$share/files"
    tools/dist/deb.sh "$share/files" amd64 0 -Znone "$share/raftq.deb"
    rm -r "$share/files"
    ;;
esac
chmod -R go=rX "$share"
tests/stock/vm.sh run "$dir" "$share" "/share/tests/stock/guest.sh $*"
