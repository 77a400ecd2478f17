#!/bin/sh
# Checks the Go modules that `raftq get` builds, each with the sources that its adapter names.
set -eu
cd "$(dirname "$0")/../.."
# With the settings of `raftq get`, both use the same compiled dependencies.
export CGO_ENABLED=0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if gofmt -d adapters | grep .; then exit 1; fi
for adapter in adapters/*/adapter.yaml; do
    # The releases of an adapter share their code, and each takes minutes to compile: vet the last.
    sources=$(sed -n 's/.*pkg:golang.*sources=\([^"]*\).*/\1/p' "$adapter" | tail -n 1 | tr , ' ')
    [ -n "$sources" ] || continue
    module=$(mktemp -d -p "$work")
    for source in $sources; do
        path=${adapter%/*}/$source
        if [ -d "$path" ]; then cp -R "$path/." "$module"; else cp "$path" "$module"; fi
    done
    (cd "$module" && go vet -trimpath ./...)
done
