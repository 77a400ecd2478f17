#!/bin/sh
# build.sh BINARY: builds the driver of bbolt. The path has to be absolute.
set -eu
cd "$(dirname "$0")/../../.."
CGO_ENABLED=0 go build -C tests/stores/bbolt -trimpath -buildvcs=false -o "$1"
