"""What Prometheus and Grafana are given: alert rules, a dashboard, and the page that the alerts link to."""

from files import File, Tree
from system import ROOT

SOURCES = ["packaging/monitoring/alerts.yml", "packaging/monitoring/dashboard.json", "docs/guides/troubleshooting.md"]


def tree(folder: str) -> Tree:
    return {f"{folder}/{(ROOT / source).name}": File((ROOT / source).read_bytes()) for source in SOURCES}
