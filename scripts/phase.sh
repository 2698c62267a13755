#!/usr/bin/env bash
# Runs one phase of `make test` and prints how long it took: scripts/phase.sh NAME COMMAND...
# If PHASES names a file, the line is also appended there, for the summary at the end of the run.
name=$1
shift
"$@"
status=$?
printf -v line 'phase %-28s %3d min %02d s' "$name" $((SECONDS / 60)) $((SECONDS % 60))
[ "$status" -eq 0 ] || line+=' (failed)'
echo "$line"
[ -z "${PHASES:-}" ] || echo "$line" >>"$PHASES"
exit "$status"
