"""What a new user types first: the version, a command without a configuration, and the commands that `patina dev cluster` prints."""

import json
import re
import signal
import urllib.request

from development import start_cluster, stop
from harness import Agent, Workspace, check, check_equal, run, wait_until


def test_version(workspace: Workspace) -> None:
    """`patina version` names the commit and the libraries, and an agent reports the same build to its cluster."""
    version = json.loads(run([workspace.patina, "version", "--json"]).stdout)
    check_equal(version["version"], run([workspace.patina, "--version"]).stdout.strip(), "the version")
    check_equal(sorted(version["libraries"]), ["gnutls", "nghttp2", "ngtcp2", "sqlite", "zstd"], "the libraries")
    check(all(re.match(r"\d+\.\d+", number) for number in version["libraries"].values()), f"a library has no version: {version}")
    check(run([workspace.patina, "version"]).stdout.startswith(f"patina {version['version']}\ncommit "), "the plain output")
    agent = Agent(workspace, "agent").start()
    build = version["version"] + (f"+{version['commit']}" if version["commit"] else "")
    wait_until(lambda: json.loads(agent.cli("status", "--json").stdout)["hosts"][0]["build"] == build, 20, f"the agent reports {build}")


def test_missing_configuration(workspace: Workspace) -> None:
    """Without a configuration, the error names the options that help, and no path of Corrosion."""
    done = run([workspace.patina, "--config", workspace.directory / "none.toml", "--api-addr", "127.0.0.1:1", "status"], expect=1)
    check("--config" in done.stderr and "--api-addr" in done.stderr and "corrosion" not in done.stderr, done.stderr)


def test_printed_commands(workspace: Workspace) -> None:
    """Every command and address that `patina dev cluster` prints works as it stands."""
    process, output, _ = start_cluster(workspace, "-n", "2")
    lines = [line.strip() for line in output.read_text().splitlines() if line.startswith("  ")]
    check_equal(len(lines), 10, f"printed commands and addresses: {lines}")
    *commands, page = lines
    printed = [run(["bash", "-c", command]).stdout for command in commands]
    wait_until(lambda: "hello" in run(["bash", "-c", commands[1]]).stdout, 20, "the row reaches the other agent")
    for lookup in commands[-3:-1]:
        wait_until(lambda: "8080" in run(["bash", "-c", lookup]).stdout, 60, f"`{lookup}` finds the service", pause=0.1)
    check("node-1" in printed[-1] and "node-2" in printed[-1], f"the status lacks a host: {printed[-1]}")
    with urllib.request.urlopen(page, timeout=10) as response:
        check_equal(response.headers.get_content_type(), "text/html", "the type of the cluster page")
    stop(process, signal.SIGINT)
