"""Shared helpers for starting the executable in tests."""

import json
import os
import shutil
import socket
from collections.abc import Mapping
from pathlib import Path

STARTS = 3
"""Another program may take a free port before the agent binds it."""


def find_executable(executable: str | os.PathLike[str] | None = None) -> str:
    """Returns the absolute path of `executable`, else of `$PATINA`, else of `patina` in `PATH`."""
    wanted = os.fspath(executable or os.environ.get("PATINA") or "patina")
    if not (found := shutil.which(wanted)):
        raise FileNotFoundError(f"there is no executable {wanted}: install Patina, or set the environment variable PATINA")
    return os.path.abspath(found)


def environment() -> dict[str, str]:
    """Removes variables such as DB__PATH or GOSSIP__BOOTSTRAP, which would override the test's configuration file."""
    return {name: value for name, value in os.environ.items() if "__" not in name}


def write_configuration(path: Path, settings: Mapping[str, object]) -> None:
    """Takes dotted keys, such as `db.path`. Strings, numbers and lists of them are written the same in TOML as in JSON."""
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False, default=os.fspath)}\n" for key, value in settings.items())
    path.touch(mode=0o600)  # The settings may hold a token.
    path.write_text("".join(lines), encoding="utf-8")


def free_port(kind: int) -> int:
    """Returns a free port on loopback."""
    with socket.socket(socket.AF_INET, kind) as held:
        held.bind(("127.0.0.1", 0))
        return int(held.getsockname()[1])
