#!/bin/sh
# words.sh: fails if one of these words is used. They name no part that acts; write `report`, `log`,
# `send`, `another program`, `the leader`, `is missing`, `again`, `has`.
set -eu
cd "$(dirname "$0")/../.."
. tools/lib.sh
words='told|tells|somebody|whoever|lacks|anew|bears|manieth|stands beside|hangs on'
# These are keys and values in files of released versions.
formats='["`](told|lacks)["`]'
found=$(git grep -nwiIE "$words" -- '*.rs' '*.md' '*.sh' '*.py' '*.c' ':!tests/data/released' ':!tools/lint/words.sh' |
    grep -vE "$formats" || true)
[ -z "$found" ] || die "words: say it in other words (tools/lint/words.sh):" "$found"
