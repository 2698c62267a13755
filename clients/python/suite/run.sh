#!/usr/bin/env bash
# SQLAlchemy's suite for dialects: run.sh [OPTIONS of pytest]. PATINA is the executable of the agent.
set -euo pipefail
cd "$(dirname "$0")"

root=$(cd ../../.. && pwd)
export PATINA=${PATINA:-$root/.build/release/patina}
ISOLATION=AUTOCOMMIT "$root/.venv/bin/python3" -m pytest --quiet -k "not AutocommitIsolationTest" "$@"
# These change between the two ways to write, and expect to begin with the usual one.
ISOLATION=SERIALIZABLE "$root/.venv/bin/python3" -m pytest --quiet -k AutocommitIsolationTest "$@"
