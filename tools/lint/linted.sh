#!/bin/bash
# linted.sh RUSTC ARGS...: compiles a crate and lints it in one pass. A warning is an error. Set
# RUSTC_WORKSPACE_WRAPPER to this file. Bash, because other shells drop variables such as
# CARGO_BIN_EXE_raftq-nats.
set -eu
exec clippy-driver "$@" -D warnings
