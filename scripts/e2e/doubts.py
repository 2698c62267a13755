"""A host that is new or restored, or whose clock is wrong, does not act as if it were sure."""

import json
import signal
import struct
import threading
import time
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until

SCHEMA = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER);"
DAY = 86_400


def rows(agent: Agent) -> list[list[Any]]:
    return agent.client().query("SELECT id, n FROM t ORDER BY id")


def wait_for_rows(agents: list[Agent], expected: list[list[Any]]) -> None:
    wait_until(lambda: all(rows(agent) == expected for agent in agents), 20, f"all hosts have the rows {expected}")


def send_with_key(agent: Agent, statement: str, key: str) -> dict[str, Any]:
    connection = agent.client().connection
    headers = {"content-type": "application/json", "idempotency-key": key}
    connection.request("POST", "/v1/transactions", json.dumps([statement]), headers)
    return json.loads(connection.getresponse().read())


def start_while_stalled(agent: Agent, peer: Agent) -> None:
    """Starts an agent whose peer does not respond for a second, so that a write arrives before the agent can catch up."""
    peer.started_process.send_signal(signal.SIGSTOP)
    agent.start()
    threading.Timer(1, peer.started_process.send_signal, [signal.SIGCONT]).start()


def test_wiped_host(workspace: Workspace) -> None:
    """The first write of a wiped host beats its own past."""
    agents = first, second = workspace.cluster(2, schema=SCHEMA)
    for number in (1, 2):
        second.client().execute(f"REPLACE INTO t VALUES (1, {number})")
    wait_for_rows(agents, [[1, 2]])
    second.terminate()
    for file in second.directory.glob(f"{second.database.name}*"):
        file.unlink()
    start_while_stalled(second, first)
    second.client().execute("REPLACE INTO t VALUES (1, 0)")
    wait_for_rows(agents, [[1, 0]])


def test_restored_host(workspace: Workspace) -> None:
    """A retry after a restore does not run again, and a new write beats those that the backup lacks."""
    agents = first, second = workspace.cluster(2, schema=SCHEMA)
    second.client().execute("INSERT INTO t VALUES (1, 0)")
    backup = workspace.directory / "backup.db"
    second.cli("backup", backup)
    for key in ("one", "two"):
        send_with_key(second, "UPDATE t SET n = n + 10", key)
    wait_for_rows(agents, [[1, 20]])
    second.terminate()
    second.cli("restore", "--self-actor-id", backup)
    start_while_stalled(second, first)
    check_equal(send_with_key(second, "UPDATE t SET n = n + 10", "two").get("repeated"), True, "the retry")
    second.client().execute("UPDATE t SET n = n + 1")
    wait_for_rows(agents, [[1, 21]])


def test_restore_on_a_new_disk(workspace: Workspace) -> None:
    """A host that gets its old actor ID from the command line knows that it was restored."""
    agents = first, second = workspace.cluster(2, schema=SCHEMA)
    second.client().execute("INSERT INTO t VALUES (1, 0)")
    (actor,) = (member["id"] for member in first.members() if f":{second.gossip_port}" in str(member))
    backup = workspace.directory / "backup.db"
    second.cli("backup", backup)
    for number in (1, 2):
        second.client().execute(f"UPDATE t SET n = {number}")
    wait_for_rows(agents, [[1, 2]])
    second.terminate()
    for file in second.directory.glob(f"{second.database.name}*"):
        file.unlink()
    second.cli("restore", "--actor-id", actor, backup)
    start_while_stalled(second, first)
    second.client().execute("UPDATE t SET n = -1")
    wait_for_rows(agents, [[1, -1]])


def test_lost_transaction(workspace: Workspace) -> None:
    """A retry does not report a transaction that a restore has undone."""
    (agent,) = workspace.cluster(1, schema=SCHEMA)
    backup = workspace.directory / "backup.db"
    agent.cli("backup", backup)
    send_with_key(agent, "INSERT INTO t VALUES (1, 0)", "one")
    agent.terminate()
    agent.cli("restore", "--self-actor-id", backup)
    check_equal(send_with_key(agent.start(), "INSERT INTO t VALUES (1, 0)", "one").get("code"), "outcome_unknown", "the retry")


def test_host_without_peers(workspace: Workspace) -> None:
    """A new host whose peer is down accepts writes in the end."""
    agent = Agent(workspace, "new", [Agent(workspace, "down")], schema=SCHEMA)
    agent.configure("gossip", "write_delay_secs = 1")
    agent.start().client().execute("INSERT INTO t VALUES (1, 0)")
    wait_until(lambda: "has not caught up" in agent.log_text(), 10, "the log says that the delay has expired")


def test_clock_jump(workspace: Workspace) -> None:
    """A clock that is 30 days ahead for some passes of the reaper expires neither tombstones nor idempotency keys."""
    offset = workspace.directory / "offset"
    offset.write_bytes(struct.pack("<q", 0))
    reaper = '[reaper]\ncheck_interval = 1\ntables.t = { retention = "7d" }'
    agent = Agent(workspace, "one", schema=SCHEMA, lines=reaper, options=["--clock-offset-file", str(offset)]).start()
    agent.client().execute("INSERT INTO t VALUES (1, 0)")
    send_with_key(agent, "DELETE FROM t", "one")
    offset.write_bytes(struct.pack("<q", 30 * DAY * 10**9))
    send_with_key(agent, "INSERT INTO t VALUES (2, 0)", "two")
    # The first pass begins after 5 seconds.
    time.sleep(7)
    check_equal(agent.client().scalar("SELECT count(*) FROM t__crsql_pks"), 2, "the keys of the row and of the tombstone")
    check(send_with_key(agent, "DELETE FROM t", "one").get("repeated"), "the jump expired a key")
