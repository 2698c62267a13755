#!/usr/bin/env bash
# Writes the modules for browsers and Node, with their type declarations, to dist/. DENO is the path of deno.
set -euo pipefail
cd "$(dirname "$0")"

if ! command -v "${DENO:-deno}" >/dev/null; then
    echo 'build.sh needs deno: get it from deno.com, or with `pip install deno`.' \
        '`make packages` writes an archive that npm installs as it is.' >&2
    exit 1
fi

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
"${DENO:-deno}" pack --quiet --allow-dirty --no-source-maps --output "$work/package.tgz"
rm -rf dist
mkdir dist
tar -xzf "$work/package.tgz" -C dist --strip-components 2 package/src
# npm adds it to the package.
cp ../../LICENSE .
