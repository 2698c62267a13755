"""What a new user types first: the version, a command without a configuration, and the commands that `patina dev cluster` prints."""

import json
import re
import shutil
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
    details = ".".join(filter(None, [version["commit"], not version["optimised"] and "unoptimised"]))
    build = version["version"] + (f"+{details}" if details else "")
    wait_until(lambda: json.loads(agent.cli("status", "--json").stdout)["hosts"][0]["build"] == build, 20, f"the agent reports {build}")
    simulated = run([workspace.patina, "sim", "run", workspace.root / "scenarios/smoke/restart-three.toml"], timeout=200).stdout
    for text in (agent.cli("version").stdout, agent.log_text(), agent.cli("query", "--timer", "SELECT 1").stderr, simulated):
        check_equal("unoptimised" in text, not version["optimised"], f"whether this names an unoptimised build: {text}")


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
        wait_until(lambda line=lookup: "8080" in run(["bash", "-c", line]).stdout, 60, f"`{lookup}` finds the service", pause=0.1)
    check("node-1" in printed[-1] and "node-2" in printed[-1], f"the status lacks a host: {printed[-1]}")
    with urllib.request.urlopen(page, timeout=10) as response:
        check_equal(response.headers.get_content_type(), "text/html", "the type of the cluster page")
    stop(process, signal.SIGINT)


def test_first_screen(workspace: Workspace) -> None:
    """The help describes at most 22 commands, and names the manual and the diagnostics, which work with and without `debug`."""
    def described(*command: str) -> list[str]:
        return re.findall(r"(?m)^  ([a-z-]+)  ", run([workspace.patina, *command, "--help"]).stdout.split("SUBCOMMANDS:")[1])

    text = run([workspace.patina, "--help"], environment={"COLUMNS": "80"}).stdout
    check(len(described()) <= 22 and "/usr/share/doc/patina" in text, text)
    check(", ".join(sorted(described("debug"))) in text, f"no line names the diagnostics:\n{text}")
    agent = Agent(workspace, "agent").start()
    check_equal(agent.cli("debug", "subs", "list", "--json").stdout, agent.cli("subs", "list", "--json").stdout, "the subscriptions")


def test_durations(workspace: Workspace) -> None:
    """Options take a duration with or without a unit, and name their range."""
    (agent,) = workspace.cluster(1)
    commands = [["query", "SELECT 1", "--timeout"], ["table", "resume", "rows", "--wait"], ["service", "register", "web", "--ttl"]]
    for number, duration in enumerate(["45", "0.75m"]):
        for command in [*commands, ["token", "create", f"t{number}", "--cluster", "--read", "rows", "--ttl"]]:
            agent.cli(*command, duration)
    check("from 0s to 50s, not 1m" in agent.cli(*commands[1], "1m", expect=2).stderr, "the error lacks the range")
    endless = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
    agent.cli("query", endless, "--timeout", "50ms", expect=1)


def test_installed_scenarios(workspace: Workspace) -> None:
    """A guide's path finds the installed example, unless the working directory has that file."""
    program, path = workspace.directory / "usr/bin/patina", "scenarios/mistakes/lost-increments.toml"
    program.parent.mkdir(parents=True)
    shutil.copy(workspace.patina, program)
    shutil.copytree(workspace.root / "scenarios/mistakes", workspace.directory / "usr/share/doc/patina/scenarios/mistakes")
    check("lost-increments" in run([program, "sim", "show", path], cwd=workspace.directory).stdout, "the example is not shown")
    (workspace.directory / path).parent.mkdir(parents=True)
    (workspace.directory / path).write_text("")
    run([program, "sim", "show", path], cwd=workspace.directory, expect=2)
