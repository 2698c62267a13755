"""Test artefacts: one directory per test, which is named in the properties of the JUnit report."""

import hashlib
import re
import shutil
from pathlib import Path

import pytest

from . import options
from .cluster import OPEN

NAME_CHARACTERS = 120
LOG_LINES = 30
"""How many log lines of each agent are shown with a failure. The directory has the full logs."""


def folder(item: pytest.Item, name: str) -> Path:
    """Creates a subdirectory of the test's directory, whose path is unique to the test and the same in every run."""
    root = options.reports(item.config)
    try:
        root.mkdir(parents=True)
        (root / ".gitignore").write_text("*\n")
    except FileExistsError:
        pass
    test = item.nodeid.replace(".py::", ".").replace("::", ".").replace("/", ".")
    plain = re.sub(r"[^A-Za-z0-9_.-]+", "-", test).strip("-.")[-NAME_CHARACTERS:]
    if plain != test:
        plain += "-" + hashlib.sha256(item.nodeid.encode(errors="replace")).hexdigest()[:8]
    (made := root / plain / name).mkdir(parents=True, exist_ok=True)
    return made


def attach_logs(item: pytest.Item, report: pytest.TestReport) -> None:
    """Attaches the logs of all open clusters. Ignores file errors, because an exception in a hook would abort the whole run."""
    if not OPEN:
        return
    try:
        logs = {
            f"node-{node.number}" if len(OPEN) == 1 else f"cluster-{place}-node-{node.number}": node
            for place, cluster in enumerate(OPEN)
            for node in cluster
        }
        for name, node in logs.items():
            report.sections.append((f"Patina: end of the log of {name}", "\n".join(node._log_end().splitlines()[-LOG_LINES:])))
        kept = folder(item, "logs")
        for name, node in logs.items():
            shutil.copyfile(node.directory / "agent.log", kept / f"{name}.log")
        report.sections.append(("Patina: the whole logs", str(kept)))
        for properties in (item.user_properties, report.user_properties):
            properties.append(("patina_logs", str(kept)))
    except OSError as error:
        report.sections.append(("Patina: the logs could not be kept", str(error)))
