#!/usr/bin/env bash
# Prints the notes of a release, and fails unless its tag names the version of this source tree: scripts/release/notes.sh v0.7.0
set -euo pipefail
cd "$(dirname "$0")/../.."

fail() {
    printf 'release: %s\n' "$1" >&2
    exit 1
}

version=$(sed -n 's/.*static let current = "\(.*\)"/\1/p' Sources/patina/Version.swift)
[ "${1:-}" = "v$version" ] || fail "the tag is '${1:-}', but Sources/patina/Version.swift has $version"
notes=$(awk -v version="$version" '$1 == "##" { wanted = $2 == version; next } wanted' CHANGELOG.md)
[ -n "$notes" ] || fail "CHANGELOG.md has no section for $version"
# Relative links do not work on a release's page.
sed -E 's/\[([^]]*)\]\([^):]*\)/\1/g' <<<"$notes"
