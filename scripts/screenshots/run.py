#!/usr/bin/env python3
"""Regenerates the screenshots in docs/images with headless Chromium: the page of a real cluster, and a simulation report."""

import argparse
import base64
import contextlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from browser import Page
from overview import opened, sees, text
from support import Agent, Authority, Workspace, run, wait_until

WIDTH, HEIGHT = 1200, 1450
SECONDS = 120
HOSTS = {"ams-1": "ams", "ams-2": "ams", "iad-1": "iad", "iad-2": "iad", "syd-1": "syd"}
TABLE = "CREATE TABLE heartbeats (host TEXT NOT NULL PRIMARY KEY, beats INTEGER NOT NULL DEFAULT 0)"
HEARTBEAT = "INSERT INTO heartbeats VALUES (?, 1) ON CONFLICT DO UPDATE SET beats = beats + 1"


def save(page: Page, path: pathlib.Path, top: str = "html") -> None:
    """Saves one screen, starting at the element `top`, which keeps the file small."""
    page.resize(WIDTH, HEIGHT)
    page.value(f"document.querySelector({top!r}).scrollIntoView()")
    page.value("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")
    path.write_bytes(base64.b64decode(page.call("Page.captureScreenshot")["data"]))
    print(f"{path}: {path.stat().st_size // 1024} KiB")


def start(workspace: Workspace, name: str, region: str, authority: Authority) -> None:
    agent = Agent(workspace, name, workspace.agents[:1], authority, schema="")
    settings = agent.configuration.read_text()
    additions = {"db": 'schema = "shared"', "api": "cluster_page = true", "gossip": f'host_name = "{name}"\nregion = "{region}"'}
    for table, lines in additions.items():
        settings = settings.replace(f"[{table}]\n", f"[{table}]\n{lines}\n")
    agent.configuration.write_text(settings)
    agent.start()


def cluster_page(workspace: Workspace, path: pathlib.Path) -> None:
    authority = workspace.authority()
    for name, region in HOSTS.items():
        start(workspace, name, region, authority)
    workspace.wait_for_members(workspace.agents, SECONDS)
    first = workspace.agents[0]
    wait_until(lambda: first.cli("exec", TABLE, expect=None).returncode == 0, SECONDS, "the host accepts DDL", pause=0.2)
    for agent in workspace.agents:
        agent.cli("service", "register", "web", "--port", "8080")
    for agent in workspace.agents[::2]:
        agent.cli("service", "register", "api", "--port", "9000")
    with opened(workspace, f"http://127.0.0.1:{first.api_port}/cluster") as page:
        sees(page, "#verdict", "All is well")
        sees(page, "#schema", r"(?s)\A(?!.*not in force).*CREATE TABLE heartbeats")
        sees(page, "#service-list", r"api\s+3\s+3\s+3\s+web\s+5\s+5\s+5")

        def has_all_lags() -> bool:
            for agent in workspace.agents:
                agent.client().execute([HEARTBEAT, [agent.name]])
            return len(text(page, "#matrix td:not(.none)").splitlines()) == len(HOSTS) * (len(HOSTS) - 1)

        wait_until(has_all_lags, SECONDS, "the page shows the replication lag between all hosts", pause=0.2)
        save(page, path)


def simulation_report(workspace: Workspace, path: pathlib.Path) -> None:
    scenario = workspace.root / "scenarios/smoke/partition-heal.toml"
    run([workspace.patina, "sim", "run", scenario, "--out", "report"], cwd=workspace.directory, timeout=10 * SECONDS)
    with opened(workspace, (workspace.directory / "report/report.html").as_uri()) as page:
        loaded = "location.protocol === 'file:' && document.readyState === 'complete'"
        wait_until(lambda: page.value(loaded), SECONDS, "the report is loaded")
        save(page, path, top="#timeline")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable whose pages to capture")
    arguments = parser.parse_args()
    for name, capture in (("cluster-page", cluster_page), ("simulation-report", simulation_report)):
        with contextlib.closing(Workspace(arguments.patina)) as workspace:
            capture(workspace, workspace.root / f"docs/images/{name}.png")


if __name__ == "__main__":
    main()
