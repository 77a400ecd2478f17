#!/bin/bash
# minimal-path.sh DIRECTORY GROUP: fills it with links to the binaries that a minimal Debian has
# after `tools/setup.sh GROUP`. With that PATH, a test fails if it uses any other binary.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=/dev/null
. tools/lib.sh

wanted=$(tools/setup.sh --list "$2")
names=$(
    {
        dpkg-query -Wf '${Essential} ${binary:Package}\n' | sed -n 's/^yes //p'
        echo apt gpgv mount mawk passwd
        cut -d: -f1 <<<"$wanted"
    } | xargs dpkg -L 2>/dev/null | sed -nE 's,^(/usr)?/s?bin/,,p'
    cut -d: -f2 <<<"$wanted"
    echo sudo
)
# Such as awk for mawk, and iptables for iptables-nft.
aliases=$(find /etc/alternatives -type l -printf '%f %l\n' |
    awk 'NR == FNR { has[$1]; next } { sub(".*/", "", $2) } $2 in has { print $1 }' <(echo "$names") -)
mkdir "$1"
# shellcheck disable=SC2086 # One name per word.
type -P $names $aliases awk | sort -u | xargs -d '\n' ln -s -t "$1"
