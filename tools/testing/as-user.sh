#!/bin/sh
# as-user.sh COMMAND...: runs a test as the user who built it, in the current directory. Root would
# leave its own files in the tree.
set -eu
# shellcheck source=/dev/null
. "$(dirname "$0")/../lib.sh"
# nextest sets it, no test needs it, and each program would search it for its libraries.
[ -z "${NEXTEST:-}" ] || unset LD_LIBRARY_PATH
as_user "$@"
