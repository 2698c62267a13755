#!/usr/bin/env bash
# Measures the built library beside a bare fetch that reads the same lines with JSON.parse, in Deno and, where there is one, in Node.
#
# PATINA and DENO are as for test.sh. ROWS (1000000), QUERIES (1000) and ROUNDS (5) say how much. It fails when a goal is missed.
set -euo pipefail

root=$(realpath "$(dirname "$0")/../..")
PATINA=$(realpath -m "${PATINA:-$root/.build/release/patina}")
if [ -z "${DENO:-}" ]; then DENO=$root/.venv/bin/deno; [ -x "$DENO" ] || DENO=deno; fi
DENO=$(realpath "$(command -v "$DENO" || echo "$DENO")")
export PATINA DENO DENO_NO_UPDATE_CHECK=1
cd "$root/clients/typescript"

./build.sh
status=0
"$DENO" run --allow-all bench/bench.mjs || status=1
if command -v node >/dev/null; then node bench/bench.mjs || status=1; fi
exit $status
