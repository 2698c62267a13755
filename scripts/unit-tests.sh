#!/usr/bin/env bash
# Runs all Swift tests: scripts/unit-tests.sh WAITING COMMAND...
#
# The tests that match the regular expression WAITING wait for sockets, threads and processes, and run one after the other. The others
# only compute. They run at the same time in a second process, on all cores and with the lowest priority.
set -uo pipefail
waiting=$1
shift

export PATINA_CHECK_INVARIANTS=1
# A test that hangs ends the run, and Swift prints the stack of each thread. The limits are twice what a slow debug build takes, or more.
export SWIFT_BACKTRACE=enable=yes,threads=all,interactive=no
within=(timeout --foreground --verbose --signal=QUIT --kill-after=2m)

log=$(mktemp)
"${within[@]}" 45m nice -n 19 "$@" --skip "$waiting" >"$log" 2>&1 &
computing=$!
trap 'kill "$computing" 2>/dev/null; rm -f "$log"' EXIT

status=0
"${within[@]}" 15m "$@" --no-parallel --filter "$waiting" || status=1
tail --lines=+1 --follow --pid="$computing" "$log"
wait "$computing" || status=1
exit "$status"
