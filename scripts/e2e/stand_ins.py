"""One of the stand-ins of programs that call `corrosion`; `make test-callers` plays them all."""

import sys

import namespaces
from harness import Workspace, run


def test_coolify(workspace: Workspace) -> None:
    """Coolify's Sentinel installs the program on three hosts, makes them a cluster, works with it and removes it."""
    if namespaces.possible():
        script = workspace.root / "scripts/callers/run.py"
        run([sys.executable, script, "--patina", workspace.patina, "--rows", "100", "sentinel"], timeout=110)
