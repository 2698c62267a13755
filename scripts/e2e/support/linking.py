"""The executable under test with a shared SQLite, in place of the one that it contains."""

import fcntl
import pathlib
import sys

from .checks import Skipped, run
from .workspace import Workspace


def with_system_sqlite(workspace: Workspace) -> pathlib.Path:
    """An executable that loads the system's SQLite, as that of a plain `swift build` does. It is linked once for each build."""
    if "libsqlite3" in run(["ldd", workspace.patina], expect=None).stdout:
        return workspace.patina
    folder = workspace.patina.parent / "patina.product"
    if not folder.is_dir():
        raise Skipped("needs the executable in its build folder, beside its object files")
    executable, unfinished = folder / "patina", folder / "patina.new"
    with (folder / "patina.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not executable.exists() or executable.stat().st_mtime < workspace.patina.stat().st_mtime:
            run([sys.executable, workspace.root / "scripts/packages/linking.py", folder.parent, unfinished], timeout=200)
            unfinished.rename(executable)
    return executable


def shared_sqlite(workspace: Workspace) -> dict[str, str]:
    """The environment in which that executable loads the build's own SQLite, so that LD_PRELOAD can intercept calls to it."""
    archive, library = workspace.root / ".build/sqlite/libsqlite3.a", workspace.directory / "libsqlite3.so.0"
    if archive.exists() and not library.exists():
        run(["clang", "-shared", "-o", library, "-Wl,--whole-archive", archive, "-Wl,--no-whole-archive", "-lm"])
    return {"LD_LIBRARY_PATH": str(library.parent)}
