"""What a token learns through a real agent: the same, whether other tables are there or not."""

import json
import re
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until
from tokens import TokenAgent, body_of, first_status

STATEMENTS = [
    "SELECT wrong FROM salaries", "SELECT count(*) FROM mine NATURAL JOIN salaries", "SELECT * FROM salarie", "SELECT 1 AS salaries",
    "INSERT INTO mine SELECT * FROM salaries", "DROP TABLE IF EXISTS salaries", "SELECT * FROM crsql_changes",
    "SELECT * FROM sqlite_schema", "PRAGMA table_list", "PRAGMA table_info(salaries)", "SELECT changes(), last_insert_rowid()",
    "EXPLAIN QUERY PLAN SELECT * FROM salaries", "SELECT * FROM __patina_writes"]


def start(workspace: Workspace, name: str, tables: list[str]) -> TokenAgent:
    host = TokenAgent(workspace, name, api='authorization = { bearer-token = "everything" }', db='write_log = "1h"')
    schema = host.agent.directory / "schema.sql"
    schema.write_text("".join(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, v);\n" for table in tables))
    host.create("app", "--read", "mine", "--write", "mine", "--follow", "mine")
    host.agent.start()
    check_equal(host.status("everything", "POST /v1/transactions", [f"INSERT INTO {table} VALUES (1, 7)" for table in tables]), 200, "rows")
    return host


def test_same_answers(workspace: Workspace) -> None:
    """Queries, transactions and streams at a node with a forbidden table and at one without; the feed; the log of writes."""
    hosts = [start(workspace, "with", ["mine", "salaries"]), start(workspace, "without", ["mine"])]
    requests: list[tuple[str, object]] = [("POST /v1/updates/salaries", None), ("GET /v1/changes?tables=salaries", None)]
    for sql in STATEMENTS:
        requests += [("POST /v1/queries", sql), ("POST /v1/transactions", [sql]), ("POST /v1/subscriptions", sql)]
    for request, body in requests:
        answers = [host.curl("app").ask(request, body) for host in hosts]
        first, second = ((answer[0], re.sub(r'"time":[^,}]*|"(actor_id|position)":"[^"]*"', "", body_of(answer))) for answer in answers)
        check_equal(first, second, f"{request} {body}")
        if "SELECT wrong" in str(body):
            check_equal(first[0], 403, f"the status of {request} {body}")

    host = hosts[0]
    feed = host.curl("app").follow("GET /v1/changes")
    check_equal(first_status(feed), 200, "the feed")
    for name, sql in (("everything", "UPDATE salaries SET v = 8"), ("app", "UPDATE mine SET v = 9")):
        check_equal(host.curl(name).ask("POST /v1/transactions", [sql], ["idempotency-key: same"])[0], 200, sql)
    for line in iter(feed.next, None):
        check("salaries" not in line, f"the feed tells {line}")
        if '"mine"' in line:
            break
    else:
        check(False, "the feed has ended without the token's change")
    logged = body_of(host.curl("everything").ask("POST /v1/queries", "SELECT token, table_name FROM __patina_writes WHERE updated"))
    rows = [line["row"][1] for line in map(json.loads, logged.splitlines()) if "row" in line]
    check_equal(rows, [["(everything)", "salaries"], ["app", "mine"]], "the log of writes")


def test_diagnostics(workspace: Workspace) -> None:
    """An administrator sees queries and keys only of tables that it may read, also while a shared answer is cached."""
    host = TokenAgent(workspace, api='authorization = { bearer-token = "everything" }\ncluster_page = true')
    tables = "".join(f"CREATE TABLE {name} (id TEXT NOT NULL PRIMARY KEY, v @);" for name in ("mine", "salaries"))
    (host.agent.directory / "schema.sql").write_text(tables.replace("@", "INTEGER").replace(");", ") STRICT;"))
    host.create("admin", "--administer")
    host.create("reader", "--administer", "--read", "mine")
    host.agent.start()
    peer = Agent(workspace, "peer", [host.agent], schema=tables.replace("@", "")).start()
    peer.client().execute(*(f"INSERT INTO {name} VALUES ('{name}-key', 'text')" for name in ("mine", "salaries")))
    queries = {"mine-query": "SELECT id FROM mine WHERE v = ?", "salaries-query": "SELECT id FROM mine NATURAL JOIN salaries WHERE v = ?"}
    for parameter, sql in queries.items():
        check_equal(first_status(host.curl("everything").follow("POST /v1/subscriptions", [sql, [parameter]])), 200, sql)
    secrets = ["mine-key", "mine-query", "salaries-key", "salaries-query"]

    def shown(token: str) -> list[str]:
        answers = [host.curl(token).ask(f"GET /v1/{route}") for route in ("cluster", "status", "health")]
        check_equal([status for status, _ in answers], [200] * 3, f"statuses for {token}")
        return [secret for secret in secrets if any(secret in text for _, text in answers)]

    wait_until(lambda: shown("everything") == secrets, 60, "the unrestricted token sees everything", pause=0.3)
    check_equal([shown(token) for token in ("admin", "reader", "everything")], [[], secrets[:2], secrets], "what each token sees")


def test_refusal_quotes_no_value(workspace: Workspace) -> None:
    """The problem about refused transactions leaves SQLite's error, which can quote a value, to the log."""
    table = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, path TEXT NOT NULL DEFAULT '$');"
    writer = Agent(workspace, "writer", schema=table).start()
    strict = Agent(workspace, "strict", [writer], schema=table + "CREATE INDEX i ON t (json_extract('{}', path));").start()

    def status() -> dict[str, Any]:
        return strict.client().request("GET", "/v1/status").json

    # The index refuses these paths. They fill the 64 MiB for held values, so that the next transaction is refused as a whole.
    for number in range(8):
        writer.client().execute(f"INSERT INTO t VALUES ({number}, 'x' || char(0) || hex(zeroblob(4200000)))")
    wait_until(lambda: status()["unapplied"] == 8, 120, "the large values are held", pause=0.3)
    writer.client().execute("INSERT INTO t VALUES (8, 'CANARY')")
    wait_until(lambda: "this host refuses" in str(status()["problems"]), 60, "the refusal is a problem", pause=0.3)
    check("CANARY" not in str(status()), f"the status quotes a value: {status()['problems']}")
    check("CANARY" in strict.log_text(), f"the log has the reason: {strict.log_end()}")
