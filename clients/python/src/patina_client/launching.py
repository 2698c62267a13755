"""What all who start the executable for a test need."""

import json
import os
import shutil
import socket
from collections.abc import Mapping
from pathlib import Path

STARTS = 3
"""Another program may take a port between the moment in which it was free and the start."""


def find_executable(executable: str | os.PathLike[str] | None = None) -> str:
    """The absolute path of `executable`, of the one that the environment names as `PATINA`, or of `patina` of the path."""
    wanted = os.fspath(executable or os.environ.get("PATINA") or "patina")
    if not (found := shutil.which(wanted)):
        raise FileNotFoundError(f"there is no executable {wanted}: install Patina, or name it in the environment as PATINA")
    return os.path.abspath(found)


def environment() -> dict[str, str]:
    """A variable such as DB__PATH or GOSSIP__BOOTSTRAP wins over the file, and is meant for an agent that is no test's."""
    return {name: value for name, value in os.environ.items() if "__" not in name}


def write_configuration(path: Path, settings: Mapping[str, object]) -> None:
    """Keys are whole ones, such as `db.path`. Texts, numbers and lists of them look in TOML as they do in JSON."""
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False, default=os.fspath)}\n" for key, value in settings.items())
    path.touch(mode=0o600)  # The settings may hold a token.
    path.write_text("".join(lines), encoding="utf-8")


def free_port(kind: int) -> int:
    """Of loopback."""
    with socket.socket(socket.AF_INET, kind) as held:
        held.bind(("127.0.0.1", 0))
        return int(held.getsockname()[1])
