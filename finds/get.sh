#!/bin/sh
# get.sh NAME...: gets the releases that these finds need, in addition to those of `make setup`.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
. tools/packages.sh
for name; do
    case $name in
    etcd-20418) adapters/etcd/setup.sh 3.5.16 && adapters/etcd/setup.sh sid ;;
    etcd-*)
        adapters/etcd/setup.sh 3.5.16 ||
            say "find: etcd 3.5.16 could not be installed, so there is no control"
        ;;
    consul-* | nomad-* | ovsdb-* | rabbitmq-* | vault-*)
        plan_get "${name%%-*}" || as_user "$(tools/target-dir.sh)/release/raftq" get "${name%%-*}"
        ;;
    nats-*) adapters/nats/setup.sh 2.12.1 ;;
    pysyncobj-*) adapters/pysyncobj/setup.sh 0.3.14 ;;
    esac
done
