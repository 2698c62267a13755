"""What Prometheus and Grafana are given: alert rules, a dashboard, and the page that the alerts link to."""

import posixpath
import re

from documentation import INSTALLED
from files import File, Tree
from system import ROOT

GUIDES = "docs/guides"


def runbook() -> str:
    """The troubleshooting guide. This copy stands alone, so its links lead to the installed manual."""
    text = (ROOT / GUIDES / "troubleshooting.md").read_text()
    return re.sub(r"(?<=\]\()[\w./-]+\.md", lambda page: posixpath.normpath(f"/{INSTALLED}/{GUIDES}/{page[0]}"), text)


def tree(folder: str) -> Tree:
    contents = {name: (ROOT / "packaging/monitoring" / name).read_bytes() for name in ("alerts.yml", "dashboard.json")}
    # Released alert rules link to this name.
    contents["troubles.md"] = runbook().encode()
    return {f"{folder}/{name}": File(data) for name, data in contents.items()}
