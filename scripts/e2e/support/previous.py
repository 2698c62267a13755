"""Builds the executable of an earlier commit."""

import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]


def build(commit: str) -> pathlib.Path:
    """The executable of an earlier commit, built once."""
    full = subprocess.run(["git", "rev-parse", "--verify", f"{commit}^{{commit}}"], cwd=ROOT, capture_output=True, text=True)
    if full.returncode:
        sys.exit(f"there is no commit {commit}")
    directory = ROOT / ".build-previous" / full.stdout.strip()[:12]
    executable = directory / ".build/release/patina"
    if executable.exists():
        return executable
    if not directory.exists():
        subprocess.run(["git", "worktree", "prune"], cwd=ROOT, check=True)
        subprocess.run(["git", "worktree", "add", "--detach", "--quiet", directory, full.stdout.strip()], cwd=ROOT, check=True)
    print(f"building {commit}", flush=True)
    # Its own Makefile has the flags with which it was released. With others, Swift 6.3.1 crashes on b6794d96.
    environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "PATINA_COMMIT")}
    subprocess.run(["make", "release"], cwd=directory, env=environment, check=True, stdout=sys.stderr)
    return executable
