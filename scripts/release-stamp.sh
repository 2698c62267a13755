#!/usr/bin/env bash
# Tells whether the optimised executable is up to date, which the package manager can only find out by building it.
#
#   scripts/release-stamp.sh record COMMAND...   runs a command that builds it, and records what it was built from
#   scripts/release-stamp.sh check               fails if the executable or any of its inputs has changed since then
set -euo pipefail
cd "$(dirname "$0")/.."

STAMP=.build/release.stamp

inputs() {
    readlink .build/sqlite
    find Makefile Package.swift Sources -type f -not -name '*.md' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum
}

# A plain `swift build -c release` writes another executable to the same path.
executable() { stat --format='%s %Y' .build/release/patina; }

case ${1:-} in
record)
    # Read first, so that a file that is edited during the build counts as changed.
    before=$(inputs)
    "${@:2}"
    { echo "$before" && executable; } >"$STAMP"
    ;;
check) cmp -s "$STAMP" <(inputs && executable 2>/dev/null) ;;
*) echo 'usage: scripts/release-stamp.sh record COMMAND... | check' >&2 && exit 2 ;;
esac
