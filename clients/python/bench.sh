#!/usr/bin/env bash
# Sets the client for Python beside bare ones: bench.sh [OPTIONS]. PATINA is the executable of the agent.
set -euo pipefail
cd "$(dirname "$0")"

root=$(cd ../.. && pwd)
PATINA=${PATINA:-$root/.build/release/patina} PYTHONPATH=src exec "$root/.venv/bin/python3" bench.py "$@"
