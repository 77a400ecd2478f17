#!/bin/sh
# kafka-write.sh DRIVER ADDRESS...: succeeds if one of these controllers commits a change.
driver=$1
shift
for address; do
    "$driver" <<END &
{"node": {"name": "", "index": 0, "address": "$address", "ports": {"peer": 29093, "client": 0}, "data": ""}, "nodes": []}
{"id": 1, "op": "next_id", "limit_ms": 3000}
END
done | grep -q '"value"'
