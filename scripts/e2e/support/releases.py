"""Runs a check on what each release has stored in Tests/Released."""

import pathlib
from collections.abc import Callable

from .checks import Failure, check
from .workspace import Workspace


def for_each_release(workspace: Workspace, name: str, function: Callable[[Workspace, pathlib.Path], None]) -> None:
    """Calls the function with each release's file or folder of this name, while the workspace has an empty directory for that release."""
    paths = sorted(workspace.root.glob(f"Tests/Released/*/{name}"))
    check(paths, f"no release has {name}")
    parent = workspace.directory
    for path in paths:
        workspace.directory = parent / path.parent.name
        try:
            workspace.directory.mkdir()
            function(workspace, path)
        except Failure as failure:
            raise Failure(f"release {path.parent.name}: {failure}") from failure
        finally:
            workspace.directory = parent
