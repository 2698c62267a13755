#!/usr/bin/env python3
"""Follows the README in a fresh clone of the last commit, on a Debian 12 that has only Swift, and prints how long each command takes.

Needs root, and mmdebstrap.
"""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "packages"))

import roots
from linking import toolchain
from system import ROOT, PackagingError, output

# What the toolchain calls and loads. It loads libsqlite3-0 itself, but needs none of the development packages that Patina does.
SWIFT_NEEDS = "binutils ca-certificates git libc6-dev libcurl4 libedit2 libncurses6 libsqlite3-0 libstdc++-12-dev libxml2 make tzdata"
STEPS = f"""
apt-get update -qq && apt-get install --yes -qq --no-install-recommends {SWIFT_NEEDS} >/dev/null
cd /srv/patina
scripts/phase.sh 'make demo' make demo | tee /tmp/demo.txt
grep -q 'this is an unoptimised build' /tmp/demo.txt
scripts/phase.sh 'make demo, again' make demo | tail -n 1
eval "$(grep -o 'export PATH="[^"]*"' README.md)"
PATINA_CHECK_INVARIANTS=0 PATINA_PRINT_TIMES=1 python3 scripts/e2e/run.py --jobs 1 --patina "$(command -v patina)" \\
    getting_started.readme first_commands.version sqlite_results.right_results
"""
# The mounts end with the namespace.
ENTER = """
mount --bind -o ro "$2" "$1/opt/swift/usr" && mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev"
exec chroot "$1" env HOME=/root LANG=C.UTF-8 LC_ALL=C.UTF-8 TMPDIR=/tmp DEBIAN_FRONTEND=noninteractive MAKEFLAGS= \\
    PATH=/opt/swift/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -euo pipefail -c "$3"
"""


def main() -> int:
    if os.geteuid():
        sys.exit("make test-first-run: needs root")
    bare = roots.bare_root(12, ROOT / ".build-packages/roots")
    with tempfile.TemporaryDirectory(prefix="patina-first-run-") as work:
        root = pathlib.Path(work) / "root"
        output("cp", "--archive", "--reflink=auto", bare, root)
        shutil.copy("/etc/hosts", root / "etc")
        (root / "opt/swift/usr").mkdir(parents=True)
        output("git", "clone", "--quiet", "--depth=1", ROOT.as_uri(), root / "srv/patina")
        return subprocess.run(["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", ENTER, "-", root, toolchain(), STEPS]).returncode


if __name__ == "__main__":
    try:
        sys.exit(main())
    except PackagingError as error:
        sys.exit(f"make test-first-run: {error}")
