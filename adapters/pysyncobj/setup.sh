#!/bin/sh
# setup.sh [RELEASE]: puts PySyncObj and the server into .tools/.
# `make setup` runs it without a release.
# shellcheck disable=SC2154 # begin_part sets $part.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. tools/lib.sh
# shellcheck source=/dev/null
. tools/packages.sh

# fetch_pysyncobj FOLDER VERSION: downloads the library, and copies the server next to it, where
# Python finds it.
fetch_pysyncobj() {
    into=$1 version=$2
    if [ ! -d "$into/pysyncobj" ]; then
        has_pip || return
        plan "$into" "pysyncobj==$version, from PyPI" && return
        say "setup: unpacking pysyncobj $version of PyPI into $into"
        begin_part "$into"
        # It has no wheel, and pip would build one with a setuptools that is not pinned.
        set -- install --no-compile --retries 1 --timeout 20 --target
        pip setuptools "$@" "$part/build" &&
            pip "pysyncobj-$version" "$@" "$part/root" --use-pep517 --no-build-isolation &&
            end_part "$part/root" "$into" || return
    fi
    cmp -s adapters/pysyncobj/server.py "$into/raftq-pysyncobj" ||
        plan "$into" "a copy of adapters/pysyncobj/server.py" ||
        as_user install -m 755 adapters/pysyncobj/server.py "$into/raftq-pysyncobj"
}

if [ $# = 0 ]; then
    optional PySyncObj fetch_pysyncobj .tools/pysyncobj 0.3.17
else
    fetch_pysyncobj ".tools/pysyncobj-$1" "$1"
fi
