"""A client never resumes with other columns or in another subscription's history, and audits repair a result that missed a change."""

import contextlib
import http.client
import json
import sqlite3
from collections.abc import Iterator
from typing import Any

from support import Agent, Skipped, Workspace, check, check_equal, nightly, wait_until
from support.linking import with_system_sqlite

SCHEMA = "CREATE TABLE s (id INTEGER NOT NULL PRIMARY KEY, port INTEGER);"
QUERY = "SELECT * FROM s"


@contextlib.contextmanager
def stream(agent: Agent, path: str = "", query: str | None = QUERY) -> Iterator[http.client.HTTPResponse]:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.api_port, timeout=60)) as connection:
        if query is None:
            connection.request("GET", f"/v1/subscriptions{path}")
        else:
            connection.request("POST", f"/v1/subscriptions{path}", json.dumps(query), {"content-type": "application/json"})
        yield connection.getresponse()


def read_until(response: http.client.HTTPResponse, kind: str) -> Any:  # noqa: ANN401 - JSON
    while kind not in (event := json.loads(response.readline())):
        check("error" not in event, f"the stream ended: {event}")
    return event[kind]


def check_new_history(agent: Agent, lost_id: str, row: int) -> None:
    """The lost subscription had reached change 1. Its successor gets further, and must still refuse that position."""
    with stream(agent, f"/{lost_id}?from=1", None) as response:
        check_equal(response.status, 404, "resuming by ID")
    with stream(agent) as successor:
        epoch = read_until(successor, "eoq")["change_id"]
        agent.client().execute(f"INSERT INTO s (id) VALUES ({row}), ({row + 1})")
        check_equal(read_until(successor, "change")[3], epoch + 1, "the first change ID")
        with stream(agent, "?from=1") as response:
            check_equal((response.status, response.getheader("patina-error-code")), (404, "not_found"), "resuming by query")
        with stream(agent, f"?from={epoch + 1}") as response:
            check_equal(read_until(response, "change")[3], epoch + 2, "resuming in the successor's history")


def test_lost_subscriptions(workspace: Workspace) -> None:
    """A subscription ends if its columns change at a restart or its log is deleted, and its change IDs are refused from then on."""
    agent = Agent(workspace, "agent", schema=SCHEMA).start()
    with stream(agent) as response:
        lost_id = response.getheader("corro-query-id", "")
        check_equal(read_until(response, "eoq")["change_id"], 0, "the start of a query's first subscription")
        agent.client().execute("INSERT INTO s VALUES (1, 8080)")
        read_until(response, "change")
    agent.terminate()
    (schema_file,) = agent.directory.rglob("*.sql")
    schema_file.write_text(SCHEMA.replace("port", "zone INTEGER DEFAULT 0, port"))
    check_new_history(agent.start(), lost_id, 2)
    agent.terminate()
    for file in agent.directory.glob(f"{agent.database.name}-subscriptions*"):
        file.unlink()
    check_new_history(agent.start(), lost_id, 4)


@nightly
def test_missed_change(workspace: Workspace) -> None:
    """An audit sends and logs a change that is missed because SQLite reports an old integer as REAL."""
    if sqlite3.sqlite_version_info[:2] != (3, 40):
        raise Skipped("only SQLite 3.40 is known to misreport the value")
    workspace.patina = with_system_sqlite(workspace)
    agent = Agent(workspace, "agent", schema="CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, g AS (1), r REAL, plain);").start()
    agent.may_repair_results = True
    agent.client().execute("INSERT INTO t (id, plain) VALUES (1, 2)")
    with stream(agent, query="SELECT id FROM t WHERE typeof(plain) = 'integer'") as response:
        read_until(response, "eoq")
        agent.client().execute("DELETE FROM t")
        check_equal(read_until(response, "change"), ["delete", 1, [1], 1], "the repair")
    wait_until(lambda: "result differed from a full run" in agent.log_text(), 10, "the log reports the repair")
