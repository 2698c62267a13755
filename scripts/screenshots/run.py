#!/usr/bin/env python3
"""Regenerates the screenshots in docs/images with headless Chromium: the page of a real cluster, and a simulation report."""

import argparse
import base64
import contextlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from browser import Page
from harness import Workspace, run, wait_until
from overview import host, opened, text

WIDTH, HEIGHT = 1000, 750
SECONDS = 120
HOSTS = {"ams-1": "ams", "ams-2": "ams", "iad-1": "iad", "iad-2": "iad", "syd-1": "syd"}
SCHEMA = "CREATE TABLE services (host TEXT NOT NULL PRIMARY KEY, heartbeats INTEGER NOT NULL DEFAULT 0);"
HEARTBEAT = "INSERT INTO services VALUES (?, 1) ON CONFLICT DO UPDATE SET heartbeats = heartbeats + 1"


def save(page: Page, path: pathlib.Path, top: str = "html") -> None:
    """Saves one screen, starting at the element `top`, which keeps the file small."""
    page.resize(WIDTH, HEIGHT)
    page.value(f"document.querySelector({top!r}).scrollIntoView()")
    page.value("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")
    path.write_bytes(base64.b64decode(page.call("Page.captureScreenshot")["data"]))
    print(f"{path}: {path.stat().st_size // 1024} KiB")


def cluster_page(workspace: Workspace, path: pathlib.Path) -> None:
    authority = workspace.authority()
    for name, region in HOSTS.items():
        host(workspace, name, region, workspace.agents, authority=authority, schema=SCHEMA)
    workspace.wait_for_members(workspace.agents, SECONDS)
    with opened(workspace, f"http://127.0.0.1:{workspace.agents[0].api_port}/cluster") as page:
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
