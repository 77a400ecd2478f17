#!/bin/sh
# java.sh: checks the adapters' Java sources with Checkstyle (Google's rules) and javac -Xlint. A
# warning is an error. Maven downloads the jars, again only if their pom.xml has changed.
set -eu
cd "$(dirname "$0")/../.."
quick='-XX:TieredStopAtLevel=1'

# class_path POM: prints the jars that it depends on.
class_path() {
    list="$PWD/.tools/linters-java/$(sha256sum <"$1" | cut -c -16)"
    if [ ! -s "$list" ] || ! tr : '\0' <"$list" | xargs -0 ls >/dev/null 2>&1; then
        MAVEN_OPTS="${MAVEN_OPTS:-} $quick" mvn --batch-mode --quiet --file "$1" "-Dmdep.outputFile=$list" \
            org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath >&2 || return
    fi
    cat "$list"
}

jars=$(class_path tools/lint/checkstyle/pom.xml)
found=$(find adapters tests -name '*.java' -exec java "$quick" -cp "$jars" \
    -Dorg.checkstyle.google.severity=error com.puppycrawl.tools.checkstyle.Main -c /google_checks.xml {} +) || {
    echo "$found" >&2
    exit 1
}

classes=$(mktemp -d)
trap 'rm -rf "$classes"' EXIT
for sources in adapters/*/server/src; do
    jars=$(class_path "${sources%/src}/pom.xml")
    # `path` and `classfile` are about the libraries' jars.
    find -L "$sources" -name '*.java' -exec javac "-J$quick" -Xlint:all,-path,-classfile -Werror -proc:none \
        -cp "$jars" -d "$classes" {} +
done
