#!/usr/bin/env bash
# Installs the programs of `make test-consul-programs` and `make test-discovery` that Debian lacks, from conda-forge, into .venv/programs.
# With arguments, it installs only the programs that they name.
set -euo pipefail
cd "$(dirname "$0")/.."

for program in consul=1.7.3 nomad=1.11.3 traefik=3.7.1; do
    [[ $# = 0 || " $* " = *" ${program%=*} "* ]] || continue
    folder=$PWD/.venv/programs/${program%=*}
    [ ! -x "$folder/bin/${program%=*}" ] || continue
    command -v micromamba >/dev/null || { echo "Install micromamba and run this again: it fetches $program from conda-forge." >&2; exit 1; }
    echo "Installing $program"
    micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$program"
done
