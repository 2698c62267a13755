#!/usr/bin/env bash
# Checks the client for Python: test.sh [PYTHON]. PATINA is the executable that the tests start agents with. If all is well, it prints
# only the skipped tests and the last line: N passed, N failed, N skipped
set -uo pipefail
cd "$(dirname "$0")"

root=$(cd ../.. && pwd)
python=${1:-$root/.venv/bin/python3}
export PATINA=${PATINA:-$root/.build/release/patina}
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
log=$logs/tests
passed=0 failed=0

# Beside the tests, which wait most of the time.
checks=("ruff check" "ruff format --check" "mypy")
running=()
for number in "${!checks[@]}"; do
    # shellcheck disable=SC2086
    "$python" -m ${checks[number]} >"$logs/$number" 2>&1 &
    running+=($!)
done

# Interrupted, and not killed, so that the tests end their agents. The limit is for what hangs, and far above what a slow machine needs.
# Without --foreground, `timeout` makes a process group that Ctrl-C does not reach.
timeout --foreground --signal=INT --kill-after=60 1800 "$python" -m pytest --quiet -rfEs >"$log" 2>&1
status=$?
for number in "${!checks[@]}"; do
    if wait "${running[number]}"; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        cat "$logs/$number"
    fi
done
# Of the last line: "1 failed, 40 passed, 2 errors in 9.87s".
count() { tail -1 "$log" | grep -oE "[0-9]+ $1" | grep -oE '^[0-9]+' || echo 0; }
passed=$((passed + $(count passed)))
if [ "$status" -ne 0 ]; then
    cat "$log"
    wrong=$(($(count failed) + $(count error)))
    failed=$((failed + (wrong > 0 ? wrong : 1)))
fi

sed -n 's/^SKIPPED /skipped /p' "$log"
printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$(count skipped)"
[ "$failed" -eq 0 ]
