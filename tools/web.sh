#!/bin/sh
# web.sh check|build|test: runs the npm script of that name in web/, with the packages of its
# lockfile. `install` only installs these.
#
# Only changes of the report's page need npm: its bundle is committed. Without npm or its packages
# this prints what is skipped, and succeeds, except for `build` and `test`, which fail.
set -eu
cd "$(dirname "$0")/.."
. tools/lib.sh
. tools/packages.sh
script=$1

without() {
    say "web: $*, so \`npm run $script\` in web/ is skipped"
    case $script in build | test) exit 1 ;; esac
    exit 0
}

# npm writes this file after installing. If the lockfile is newer, the packages are outdated.
installed() { [ web/node_modules/.package-lock.json -nt web/package-lock.json ]; }

if is_planning; then
    installed || plan web/node_modules "the packages of web/package-lock.json"
    exit
fi
as_user sh -c 'command -v npm' >/dev/null || without "npm is not installed"
if ! installed; then
    # esbuild's own install script only checks what was installed.
    as_user npm --prefix web ci --ignore-scripts --silent >&2 ||
        without "its packages cannot be installed"
    as_user touch web/node_modules/.package-lock.json
fi
[ "$script" = install ] || as_user npm --prefix web run --silent "$script"
