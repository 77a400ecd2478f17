#!/bin/sh
# get.sh NAME...: gets the releases that these finds need, in addition to those of `make setup`.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
. tools/packages.sh
get() { plan_get "$1" || as_user "$(tools/target-dir.sh)/release/raftq" get "$1"; }
for name; do
    case $name in
    etcd-20418) adapters/etcd/setup.sh 3.5.16 && adapters/etcd/setup.sh sid ;;
    etcd-defrag | etcd-first-start | etcd-streams) get etcd:v3.7 ;;
    hashicorp-vote) get hashicorp:v1.7 ;;
    sofajraft-vote) get sofajraft:v1.4.0 && get sofajraft ;;
    etcd-*)
        adapters/etcd/setup.sh 3.5.16 ||
            say "find: etcd 3.5.16 could not be installed, so there is no control"
        ;;
    consul-* | kafka-* | nomad-* | ovsdb-* | rabbitmq-* | ratis-* | sofajraft-* | vault-*)
        get "${name%%-*}"
        ;;
    nats-*) adapters/nats/setup.sh 2.12.1 ;;
    pysyncobj-*) adapters/pysyncobj/setup.sh 0.3.14 ;;
    esac
done
