"""One of the stand-ins of programs that call `corrosion`; `make test-callers` plays them all."""

import sys

from support import Workspace, needs_root, run


@needs_root
def test_coolify(workspace: Workspace) -> None:
    """Coolify's Sentinel installs the program on three hosts, makes them a cluster, works with it and removes it."""
    script = workspace.root / "scripts/callers/run.py"
    run([sys.executable, script, "--patina", workspace.patina, "--rows", "100", "sentinel"], timeout=110)
