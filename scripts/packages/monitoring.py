"""What Prometheus and Grafana are given: alert rules, a dashboard, and the page that the alerts link to."""

from files import File, Tree
from system import ROOT

# By installed name. Released alert rules link to troubles.md.
SOURCES = {
    "alerts.yml": "packaging/monitoring/alerts.yml",
    "dashboard.json": "packaging/monitoring/dashboard.json",
    "troubles.md": "docs/guides/troubleshooting.md",
}


def tree(folder: str) -> Tree:
    return {f"{folder}/{name}": File((ROOT / source).read_bytes()) for name, source in SOURCES.items()}
