"""What operators see when a host was away for longer than the tombstone retention allows."""

import json
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until

REAPER = """
[reaper]
check_interval = 1
tables.shared = { retention = "6s" }
"""
AWAY = "more than half of the tombstone retention"


def status(agent: Agent) -> dict[str, Any]:
    return agent.client().request("GET", "/v1/status").json


def problems(agent: Agent, words: str) -> list[str]:
    return [problem for problem in status(agent)["problems"] if words in problem]


def names(agent: Agent, table: str = "shared") -> list[str]:
    return [row[0] for row in agent.client().query(f"SELECT name FROM {table} ORDER BY name")]


def has_gaps(agent: Agent) -> bool:
    return agent.client().request("GET", "/v1/health?gaps=0&failure_status=503").status == 503


def miss_a_deletion(workspace: Workspace) -> tuple[Agent, Agent]:
    """Returns a running agent that has forgotten the deletion of a row, and a stopped agent that still has the row."""
    first, away = workspace.cluster(2, lines=REAPER)
    first.client().execute("INSERT INTO shared (name) VALUES ('deleted'), ('kept')")
    wait_until(lambda: names(away) == ["deleted", "kept"], 20, "the rows arrive")
    away.terminate()
    first.client().execute("DELETE FROM shared WHERE name = 'deleted'")
    wait_until(lambda: names(first, "shared__crsql_pks") == ["kept"], 40, "the deletion is forgotten")
    return first, away


def test_refused_transaction(workspace: Workspace) -> None:
    """A refused transaction is a gap with a trouble that names the writer, and the remedy clears both."""
    first, away = miss_a_deletion(workspace)
    away.start()
    away.client().execute("UPDATE shared SET value = 1", "INSERT INTO rows (id) VALUES (1)")
    wait_until(lambda: has_gaps(first), 20, "the refused transaction is a gap")
    writer = status(away)["actor"]
    wait_until(lambda: problems(first, writer), 20, "a trouble names the writer")
    check("patina restore --self-actor-id" in problems(first, writer)[0], "the trouble names the remedy")
    troubles = json.loads(first.cli("status", "--json").stdout)
    check("differing_rows" in json.dumps(troubles), f"the kind of the trouble has an alert: {troubles}")

    away.terminate()
    backup = workspace.directory / "backup.db"
    first.cli("backup", backup)
    away.cli("restore", "--self-actor-id", backup)
    away.start()
    wait_until(lambda: not has_gaps(first) and not problems(first, writer), 40, "the gap and the trouble are gone")
    check_equal(names(away), ["kept"], "the rows of the restored host")


def test_audit_with_a_new_host(workspace: Workspace) -> None:
    """A host that joined after a deletion was forgotten has no vote, and does not take the deleted row."""
    first, away = miss_a_deletion(workspace)
    new = Agent(workspace, "new", [first], lines=REAPER).start()
    wait_until(lambda: names(new) == ["kept"], 20, "the new host catches up")
    away.start()
    workspace.wait_for_members([first, away, new])
    report = json.loads(away.cli("cluster", "audit", expect=1).stdout)
    check_equal((len(report["open"]), report["mended_elsewhere"]), (1, 0), f"open rows in {report}")

    first.terminate()
    wait_until(lambda: status(new)["members"] == 2, 20, "only the host with the deleted row is left to compare with")
    new.cli("cluster", "audit", expect=1)
    check_equal(names(new), ["kept"], "the rows of the new host")


def test_long_absence(workspace: Workspace) -> None:
    """A host reports a long absence when it starts, and again after a restart."""
    first, away = miss_a_deletion(workspace)
    for _ in range(2):
        away.start()
        wait_until(lambda: problems(away, AWAY), 5, "the absence is a problem")
        away.terminate()
    check(AWAY in away.log_text(), "the absence is in the log")
    check_equal(problems(first, AWAY), [], "the problems of the host that stayed")
