#!/bin/sh
# deb.sh FILES ARCHITECTURE VERSION COMPRESSION PACKAGE: packs FILES for Debian and Ubuntu.
# COMPRESSION is an option of dpkg-deb.
set -eu
here=$(dirname "$0") files=$1
install -d "$files/DEBIAN"
cat >"$files/DEBIAN/control" <<END
Package: raftq
Version: $3
Architecture: $2
Maintainer: The raftq developers <raftq@example.org>
Depends: iptables, iproute2
Recommends: e2fsprogs
Suggests: xfsprogs
Section: net
Priority: optional
Description: tests Raft systems under faults
 raftq controls the network of a real Raft cluster: a rule file says which
 packets between the nodes are dropped, delayed, changed or held. It runs whole
 experiments, and checks whether clients were answered correctly.
END
install -m 755 "$here/after-install.sh" "$files/DEBIAN/postinst"
install -m 755 "$here/before-removal.sh" "$files/DEBIAN/prerm"
dpkg-deb --root-owner-group "$4" --build "$files" "$5" >/dev/null
rm -r "$files/DEBIAN"
