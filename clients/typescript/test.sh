#!/usr/bin/env bash
# Checks, builds and tests this library, quietly when all is well. The last line is: N passed, N failed, N skipped
# With --browser, it builds the library and runs only the tests in Chromium, which need Debian's React too.
#
# PATINA is the path of an agent (default: the repository's .build/release/patina), DENO that of deno (default: the one of the
# repository's .venv, then of the PATH). nginx must be installed. Without Node 20 and npm, their test is skipped.
set -uo pipefail

root=$(realpath "$(dirname "$0")/../..")
PATINA=$(realpath -m "${PATINA:-$root/.build/release/patina}")
if [ -z "${DENO:-}" ]; then DENO=$root/.venv/bin/deno; [ -x "$DENO" ] || DENO=deno; fi
DENO=$(realpath "$(command -v "$DENO" || echo "$DENO")")
export PATINA DENO DENO_NO_UPDATE_CHECK=1 NO_COLOR=1
cd "$root/clients/typescript" || exit 1

case ${1:-} in
'') programs=() selection=--ignore=tests/browser_test.ts ;;
--browser) programs=(chromium) selection=tests/browser_test.ts ;;
*) echo 'usage: test.sh [--browser]' >&2; exit 2 ;;
esac

for program in "$PATINA" "$DENO" "${programs[@]}"; do
    command -v "$program" >/dev/null || { printf 'there is no %s\n0 passed, 1 failed, 0 skipped\n' "$program"; exit 1; }
done

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
log=$work/log
passed=0
failed=0

# Runs a command that counts as one test, and shows what it said if it fails.
step() {
    if "$@" >"$log" 2>&1; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        cat "$log"
    fi
}

# Builds dist/, and of that the archive as `make packages` does.
step env PYTHONPATH="$root/scripts/packages" \
    python3 -c 'import clients, pathlib, sys; clients.make_npm_archive(0, pathlib.Path(sys.argv[1]))' "$work"
if [ $# -eq 0 ]; then
    step "$DENO" fmt --check
    step "$DENO" lint
    step "$DENO" check
fi
ARCHIVE=$(echo "$work"/*.tgz)
# The tests wait more than they work.
export ARCHIVE DENO_JOBS=${DENO_JOBS:-3}
allowed=(--allow-net=127.0.0.1 --allow-run --allow-read --allow-write --allow-env --allow-sys)

# Its summary: ok | 22 passed (7 steps) | 0 failed | 1 ignored (4s)
# The limit is for what hangs, and far above what a slow machine needs.
# Without --foreground, `timeout` makes a process group that Ctrl-C does not reach.
if timeout --foreground 1800 "$DENO" test --no-check --parallel "${allowed[@]}" "$selection" >"$log" 2>&1; then
    failures=0
else
    cat "$log"
    failures=$(grep -oP '^FAILED \| .*\| \K\d+(?= failed)' "$log" || echo 1)
fi
passed=$((passed + $(grep -oP '^(ok|FAILED) \| \K\d+(?= passed)' "$log" || echo 0)))
failed=$((failed + failures))
skipped=$(grep -oP '^(ok|FAILED) \| .*\| \K\d+(?= ignored)' "$log" || echo 0)

# Deno prints no reason, and only the test of Node can be ignored.
[ "$skipped" -eq 0 ] || echo 'skipped tests/node_test.ts: needs Node 20 and npm'
echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" -eq 0 ]
