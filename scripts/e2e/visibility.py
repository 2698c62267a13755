"""Readers, `?after` and `?wait` depend on what a host has applied, not on what it has received."""

import json
import threading
from typing import Any

from admin_player import as_corrosion
from catalog import put
from harness import Agent, Workspace, check, check_equal, wait_until
from health import status
from services import Finder
from support import nightly, time_limit

COMMON = """
CREATE TABLE svc (id INTEGER PRIMARY KEY NOT NULL, port INTEGER DEFAULT 0);
CREATE TABLE accounts (id INTEGER PRIMARY KEY NOT NULL, n INTEGER);
"""
ALL = COMMON + "CREATE TABLE x (id INTEGER PRIMARY KEY NOT NULL);"


def write(agent: Agent, *statements: str, options: str = "") -> dict[str, Any]:
    answer = agent.client().request("POST", f"/v1/transactions?{options}", json.dumps(statements))
    check_equal(answer.status, 200, f"a transaction: {answer.text}")
    return dict(answer.json)


def read_status(agent: Agent, after: str, timeout: int = 1) -> int:
    return agent.client().request("POST", f"/v1/queries?after={after}&timeout={timeout}", json.dumps("SELECT 1")).status


def view(agent: Agent) -> object:
    return agent.client().scalar(
        "SELECT coalesce((SELECT port FROM svc), 'none') || ' ' || (SELECT group_concat(n) FROM (SELECT n FROM accounts ORDER BY id))"
    )


def give_schema(agent: Agent, text: str) -> None:
    (agent.directory / "schema.sql").write_text(text)
    agent.cli("reload")


def test_catching_up(workspace: Workspace) -> None:
    """A host that returns during a rollout or a pause shows only states that existed, and says that it is behind."""
    first, second = workspace.cluster(2, schema=COMMON)
    give_schema(first, ALL)
    for number, is_paused in enumerate((False, True)):
        start = write(first, "DELETE FROM svc", "REPLACE INTO accounts VALUES (1, 50), (2, 50)", options="wait=1&wait_timeout=30")
        check(start["durable"]["enough"], f"the start: {start}")
        if is_paused:
            first.cli("table", "pause", "x", "--wait", "30")
        second.terminate()
        wait_until(lambda: status(first)["members"] == 1, 30, "the second host has left, so that it gets no broadcast")
        inserted = write(first, "INSERT INTO svc VALUES (1, 8080)")
        write(first, "UPDATE accounts SET n = n + CASE id WHEN 1 THEN -10 ELSE 10 END")
        write(first, "UPDATE svc SET port = 8081", "UPDATE accounts SET n = 41 WHERE id = 1", f"INSERT INTO x VALUES ({number})")
        # A restart empties the cache from which broadcasts are repaired.
        first.terminate()
        first.start()
        second.start()

        def reports() -> bool:
            check_equal(view(second), "none 50,50", "the rows while the last transaction waits")
            return any("withholds" in problem for problem in status(second)["problems"])

        wait_until(reports, 60, "the host reports what it withholds")
        after = f"{inserted['actor_id'].replace('-', '')}:{inserted['version']}"
        check_equal(read_status(second, after), 503, "a read after the overwritten insertion")
        check_equal(second.client().request("GET", "/v1/ready").status, 503, "readiness")
        if is_paused:
            first.cli("table", "resume", "x")
        else:
            give_schema(second, ALL)
        check_equal(read_status(second, after, timeout=25), 200, "the same read afterwards")
        check_equal(view(second), "8081 41,60", "the rows afterwards")
        wait_until(lambda: second.client().request("GET", "/v1/ready").status == 200, 30, "the host is ready")
        wait_until(lambda: status(second)["problems"] == [], 30, "the problems have ended")


def test_update_during_rollout(workspace: Workspace) -> None:
    """A host that defers an insert for an added column shows no row for its update, and applies the update's other rows."""
    schema = COMMON.replace("DEFAULT 0", "DEFAULT 0, seen INTEGER DEFAULT 0")
    wider = schema.replace("seen INTEGER DEFAULT 0", "seen INTEGER DEFAULT 0, zone TEXT NOT NULL DEFAULT ''")
    first, second = workspace.cluster(2, schema=schema)
    write(first, "INSERT INTO svc (id, port) VALUES (1, 80)", options="wait=1&wait_timeout=30")
    give_schema(first, wider)
    write(first, "INSERT INTO svc (id, port) VALUES (2, 8080)")
    write(first, "UPDATE svc SET seen = 4", options="wait=1&wait_timeout=30")
    second.kill()
    second.start()
    update = write(first, "UPDATE svc SET seen = 5")
    after = f"{update['actor_id'].replace('-', '')}:{update['version']}"
    check_equal(read_status(second, f"{after}-{update['version']}", timeout=25), 200, "a read that needs only a complete version")
    check_equal(read_status(second, after), 503, "a read that needs all rows of the update")
    check_equal(second.client().query("SELECT port, seen FROM svc"), [[80, 5]], "the rows during the rollout")
    write(second, "DELETE FROM svc WHERE port = 0 OR seen < 5")

    give_schema(second, wider)
    wait_until(lambda: status(second)["waiting_for_schema"] == 0, 30, "the insert is applied")
    for agent in (first, second):
        check_equal(agent.client().query("SELECT port, seen FROM svc ORDER BY id"), [[80, 5], [8080, 5]], f"the rows of {agent.name}")


def test_successor_during_rollout(workspace: Workspace) -> None:
    """A rebuilt host's services are served under its old name although its schema files lack a table."""
    first = Finder(workspace, "one", schema=ALL).start().find()
    second = Finder(workspace, "two", [first], schema=COMMON).start().find()
    workspace.wait_for_members([first, second])
    write(first, "INSERT INTO x VALUES (1)")
    second.terminate(30)
    for path in second.directory.glob("*patina.db*"):
        if path.is_file():
            path.unlink()
    second.start().find()
    put(second, "agent/service/register", {"Name": "own", "Port": 81})
    query = "SELECT name FROM __patina_services WHERE healthy"
    wait_until(lambda: first.client().query(query) == [["own"]], 30, "the peer serves the successor's instance")
    check_equal(second.client().request("GET", "/v1/ready").status, 503, "its readiness")


def test_catalog_beside_mixed_transaction(workspace: Workspace) -> None:
    """A host has missed a transaction on the catalog and on a paused table. It gets the catalog's other changes all the same."""
    first = Finder(workspace, "one", schema=COMMON).start().find()
    second = Finder(workspace, "two", [first], schema=COMMON).start().find()
    workspace.wait_for_members([first, second])
    first.cli("table", "pause", "accounts", "--wait", "30")
    second.terminate(30)
    put(first, "agent/service/register", {"Name": "web", "Port": 81, "Check": {"CheckID": "n", "TTL": "10m"}})
    put(first, "agent/check/pass/n")
    put(first, "agent/service/register", {"Name": "sick", "Port": 82, "Check": {"CheckID": "s", "TTL": "10m"}})
    for name in ("removed", "kept"):
        put(first, "agent/service/register?replace-existing-checks=true", {"Name": "db", "Check": {"CheckID": name, "TTL": "10m"}})
    accounts = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 1500) INSERT INTO accounts SELECT i, 1 FROM s"
    write(first, "UPDATE consul_checks SET output = 'noted' WHERE id IN ('s', 'kept')", accounts)
    # Without a restart, the first host would repeat its broadcasts.
    first.terminate(30)
    first.start()
    second.start()
    query = "SELECT s.port, c.status FROM consul_services AS s JOIN consul_checks AS c ON c.service_id = s.id"
    wait_until(lambda: second.client().query(query) == [[81, "passing"]], 30, "the service has arrived")
    check_equal(second.client().query("SELECT name FROM consul_services"), [["web"]], "the services, which are whole or absent")


def test_checks_beside_mixed_keys(workspace: Workspace) -> None:
    """A transaction on keys and on a paused table holds back no check, not even one whose service has lost another check."""
    first = Finder(workspace, "one", schema=COMMON).start().find()
    second = Finder(workspace, "two", [first], schema=COMMON).start().find()
    workspace.wait_for_members([first, second])
    put(first, "kv/flag", "1")
    checks = [{"CheckID": name, "TTL": "10m", "Status": "passing"} for name in ("removed", "kept")]
    put(first, "agent/service/register", {"Name": "web", "Port": 81, "Checks": checks})
    put(first, "agent/check/deregister/removed")
    first.cli("table", "pause", "accounts", "--wait", "30")
    second.terminate(30)
    put(first, "agent/check/fail/kept?note=timeout")
    write(first, "UPDATE consul_checks SET output = 'refused'")
    write(first, "DELETE FROM consul_kv", "INSERT INTO accounts VALUES (1, 1)")
    first.terminate(30)
    first.start()
    second.start()
    wait_until(lambda: second.client().query("SELECT status FROM consul_checks") == [["critical"]], 30, "the failure has arrived")


@nightly
@time_limit(300)
def test_large_withheld_group(workspace: Workspace) -> None:
    """Withheld updates do not wait for an insert of their own group, where they would exceed the limit on waiting updates."""
    wide = "CREATE TABLE wide (id INTEGER PRIMARY KEY NOT NULL, a INTEGER DEFAULT 0, b INTEGER DEFAULT 0, c INTEGER DEFAULT 0);"
    first = Finder(workspace, "one", schema=COMMON + wide).start().find()
    second = Finder(workspace, "two", [first], schema=COMMON + wide).start().find()
    workspace.wait_for_members([first, second])
    first.cli("table", "pause", "accounts", "--wait", "30")
    second.terminate(30)
    numbers = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 140000)"
    write(first, f"{numbers} INSERT INTO wide SELECT i, 1, 1, 1 FROM s")
    for statement in ("UPDATE wide SET a = 2", "UPDATE wide SET b = 2", "INSERT INTO accounts VALUES (1, 1)"):
        write(first, statement)
    first.terminate(30)
    first.start()
    second.start()
    wait_until(lambda: any("withholds" in each for each in status(second)["problems"]), 60, "the rows are withheld", pause=0.5)
    first.cli("table", "resume", "accounts", "--wait", "50")
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM wide") > 0, 60, "the rows have arrived", pause=0.1)
    check_equal(second.client().query("SELECT a, b, count(*) FROM wide GROUP BY a, b"), [[2, 2, 140000]], "the rows")
    check("too many updates" not in second.log_text(), "a version was refused")


def test_catalog_during_rollout(workspace: Workspace) -> None:
    """A host that returns during a rollout has the current services and keys, although it withholds other transactions."""
    first = Finder(workspace, "one", schema=COMMON).start().find()
    second = Finder(workspace, "two", [first], schema=COMMON).start().find()
    workspace.wait_for_members([first, second])

    def passing() -> list[str]:
        rows = second.client().query("SELECT name FROM __patina_services WHERE healthy ORDER BY name")
        return [name for (name,) in rows]

    for name in ("old", "other"):
        put(first, "agent/service/register", {"Name": name, "Port": 80})
    wait_until(lambda: passing() == ["old", "other"], 30, "the services have arrived")
    second.terminate()
    wait_until(lambda: status(first)["members"] == 1, 30, "the second host has left, so that it gets no broadcast")
    give_schema(first, ALL)
    put(first, "agent/service/register", {"Name": "new", "Port": 81, "Check": {"CheckID": "n", "TTL": "10m"}})
    put(first, "agent/check/pass/n")
    put(first, "agent/service/deregister/old")
    for value in ("1", "2"):
        put(first, "kv/color", value)
    write(first, "INSERT INTO accounts VALUES (1, 50)")
    write(first, "UPDATE accounts SET n = 40", "INSERT INTO svc VALUES (1, 8080)")
    write(first, "UPDATE svc SET port = 8081", "INSERT INTO x VALUES (1)")
    # A restart empties the cache from which broadcasts are repaired.
    first.terminate()
    first.start()
    second.start()

    wait_until(lambda: second.client().query("SELECT service_id FROM consul_checks WHERE id = 'n'") == [["new"]], 30, "the check arrives")
    wait_until(lambda: passing() == ["new", "other"], 30, "the catalog is current")
    check_equal(second.client().scalar("SELECT CAST(value AS TEXT) FROM consul_kv WHERE key = 'color'"), "2", "the key")
    check_equal(second.client().query("SELECT * FROM svc"), [], "the withheld rows")
    put(first.find(), "agent/check/fail/n")
    wait_until(lambda: passing() == ["other"], 30, "only the failed instance drops out")


def test_rollout_taken_back(workspace: Workspace) -> None:
    """A host stops withholding when the table that it waits for is dropped by the host that had it."""
    first, second = workspace.cluster(2, schema=COMMON)
    write(first, "INSERT INTO accounts VALUES (1, 50)", options="wait=1&wait_timeout=30")
    give_schema(first, ALL)
    second.terminate()
    wait_until(lambda: status(first)["members"] == 1, 30, "the second host has left, so that it gets no broadcast")
    write(first, "INSERT INTO svc VALUES (1, 8080)", "UPDATE accounts SET n = 40")
    write(first, "UPDATE svc SET port = 8081", "INSERT INTO x VALUES (1)")
    first.terminate()
    first.start()
    second.start()
    wait_until(lambda: status(second)["waiting_for_schema"] == 1, 60, "the last transaction is deferred")
    check_equal(view(second), "none 50", "the rows while it waits")
    (first.directory / "schema.sql").write_text(COMMON + "DROP TABLE IF EXISTS x;")
    first.cli("reload", "--allow-destructive")
    wait_until(lambda: view(second) == "8081 40", 60, "the rows arrive")


def test_unchanged_write(workspace: Workspace) -> None:
    """Repeating a write that is on one disk only does not make it durable, and the repetition's position waits for it."""
    first, second = workspace.cluster(2, schema=COMMON)
    give_schema(first, ALL)
    upsert = "INSERT INTO x VALUES (1) ON CONFLICT DO NOTHING"
    answers = [write(first, upsert, options="wait=1&wait_timeout=1") for _ in range(2)]
    check_equal([(each["version"] is None, each["durable"]["enough"]) for each in answers], [(False, False), (True, False)], "the attempts")
    positions = [answers[1]["position"], f"{answers[1]['actor_id'].replace('-', '')}:now"]
    check_equal([read_status(second, each) for each in positions], [503, 503], "reads at the host that lacks the table")

    give_schema(second, ALL)
    check_equal([read_status(second, each, timeout=25) for each in positions], [200, 200], "reads once it has the table")
    check_equal(second.client().scalar("SELECT count(*) FROM x"), 1, "its rows")
    durable = write(first, upsert, options="wait=1&wait_timeout=25")["durable"]
    check_equal((durable["enough"], len(durable["has"])), (True, 1), "a third attempt")


def test_position_as_corrosion(workspace: Workspace) -> None:
    """Under Corrosion's name, a write that changes nothing has only Corrosion's fields, unless the request uses an extension."""
    (agent,) = workspace.cluster(1, schema=ALL)
    upsert = "INSERT INTO x VALUES (1) ON CONFLICT DO NOTHING"
    write(agent, upsert)
    check("position" in write(agent, upsert), "no position under Patina's name")
    agent.terminate()
    as_corrosion(workspace, agent).start()
    check_equal(sorted(write(agent, upsert)), ["actor_id", "results", "time", "version"], "the fields")
    check("position" in write(agent, upsert, options="wait=1&wait_timeout=1"), "no position with ?wait")
    connection = agent.client().connection
    for header in ({"patina-inline-codes": "true"}, {"idempotency-key": "first"}):
        connection.request("POST", "/v1/transactions", json.dumps([upsert]), {"content-type": "application/json"} | header)
        check("position" in json.load(connection.getresponse()), f"no position with {header}")


def test_read_after_waiting_update(workspace: Workspace) -> None:
    """`after` waits for an update whose insert is deferred, also once a later update has overwritten it, and for no other write."""
    schema = "CREATE TABLE s (id INTEGER PRIMARY KEY, port INTEGER, seen INTEGER); CREATE TABLE log (id INTEGER PRIMARY KEY, m, n);"
    wide = schema.replace("seen INTEGER", "seen INTEGER, zone TEXT")
    writer, reader = workspace.cluster(2, schema=schema)

    def replicate(statement: str) -> str:
        answer = write(writer, statement, options="wait=1&wait_timeout=25")
        return f"{answer['actor_id']}:{answer['version']}"

    def read(position: str) -> list[Any]:
        answer = reader.client().request("POST", f"/v1/queries?after={position}&timeout=25", '"SELECT port, seen FROM s ORDER BY id"')
        return [line["row"][1] for line in answer.lines if "row" in line]

    replicate("INSERT INTO s VALUES (1, 80, 0), (2, 80, 0)")
    others = [replicate("UPDATE s SET seen = 7 WHERE id = 2"), replicate("INSERT INTO log VALUES (1, 1, 1)")]
    replicate("UPDATE log SET n = 2")
    give_schema(writer, wide)
    write(writer, "REPLACE INTO s VALUES (1, 81, 0, 'a')")
    updates = [replicate(f"UPDATE s SET seen = {seen} WHERE id = 1") for seen in (1, 2)]
    check_equal([read_status(reader, each) for each in updates], [503, 503], "reads after the waiting updates")
    check_equal([read(each) for each in others], [[[80, 0], [80, 7]]] * 2, "reads after other writes")
    rollout = threading.Timer(0.5, give_schema, [reader, wide])
    rollout.start()
    check_equal(read(updates[0]), [[81, 2], [80, 7]], "a read that waits until the insert is applied")
    rollout.join()


def test_read_after_overwritten_update(workspace: Workspace) -> None:
    """`after` waits for a hidden row whose update another host has overwritten, whether it comes by broadcast or in a catch-up."""
    schema = "CREATE TABLE s (id INTEGER PRIMARY KEY, port INTEGER, seen INTEGER);"
    wide = schema.replace("seen INTEGER", "seen INTEGER, zone TEXT")
    first, second, reader = workspace.cluster(3, schema=schema)

    def replicate(agent: Agent, statement: str, copies: int) -> str:
        answer = write(agent, statement, options=f"wait={copies}&wait_timeout=25")
        check(answer["durable"]["enough"], f"{statement}: {answer}")
        return f"{answer['actor_id']}:{answer['version']}"

    def overwrite(seen: int, copies: int) -> str:
        position = replicate(first, f"UPDATE s SET seen = {seen}", copies)
        replicate(second, f"UPDATE s SET seen = {seen + 1}", copies)
        return position

    for agent in (first, second):
        give_schema(agent, wide)
    replicate(first, "INSERT INTO s VALUES (1, 80, 0, 'a')", 1)
    positions = [overwrite(1, 2)]
    statuses = [read_status(reader, positions[0])]
    reader.terminate()
    wait_until(lambda: status(first)["members"] == 2, 30, "the reader has left, so that it gets no broadcast")
    positions.append(overwrite(3, 1))
    for agent in (first, second):
        # A restart empties the cache from which broadcasts are repaired.
        agent.terminate()
        agent.start()
    reader.start()
    wait_until(lambda: read_status(reader, f"{positions[1]}-{positions[1].split(':')[1]}") == 200, 60, "the version is complete")
    statuses.append(read_status(reader, positions[1]))
    reader.terminate()
    statuses.append(read_status(reader.start(), positions[1]))
    check_equal(statuses, [503] * 3, "reads after a broadcast, a catch-up and a restart")
    give_schema(reader, wide)
    check_equal(read_status(reader, ",".join(positions), timeout=25), 200, "a read once the insert fits")
    check_equal(reader.client().query("SELECT port, seen FROM s"), [[80, 4]], "the row")
