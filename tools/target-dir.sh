#!/bin/sh
# Prints the absolute path of cargo's build directory, which variables and its configuration can move.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
path=$(as_user cargo metadata --format-version 1 --no-deps |
    sed -n 's/.*"target_directory":"\([^"]*\)".*/\1/p')
# Never empty, because root removes directories below it.
printf '%s\n' "${path:-$PWD/target}"
