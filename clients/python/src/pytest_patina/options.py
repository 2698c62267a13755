"""Reads options from the command line and the ini file."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

import pytest

from patina_client.launching import find_executable

T = TypeVar("T", int, float)


def ini_folder(config: pytest.Config) -> Path:
    return config.inipath.parent if config.inipath else config.rootpath


def _given(config: pytest.Config, name: str) -> tuple[str, Path]:
    """Returns the value, and the directory that it is relative to if it is a path. A test may have changed the working directory."""
    if text := config.getoption(f"patina_{name}"):
        return text, config.invocation_params.dir
    return str(config.getini(f"patina_{name}")), ini_folder(config)


def number(config: pytest.Config, name: str, kind: Callable[[str], T], default: T) -> T:
    text, _ = _given(config, name)
    try:
        if not text or (default := kind(text)) > 0:
            return default
    except ValueError:
        pass
    pytest.fail(f"--patina-{name}, or patina_{name} in the ini file, is {text!r}: write a number above 0", pytrace=False)


def reports(config: pytest.Config) -> Path:
    text, base = _given(config, "reports")
    return Path(os.path.abspath(base / text)) if text else config.rootpath / "patina-reports"


def executable(config: pytest.Config) -> str:
    text, base = _given(config, "executable")
    if not text:
        text, base = os.environ.get("PATINA") or "patina", config.invocation_params.dir
    wanted = base / text if os.sep in text else text
    try:
        return find_executable(wanted)
    except FileNotFoundError:
        pass
    pytest.fail(
        f"there is no executable {wanted}, and pip does not install one. Install Patina so that `patina` is on the path, or name the "
        "file with --patina-executable=PATH, with patina_executable in the ini file, or in the environment as PATINA",
        pytrace=False,
    )
