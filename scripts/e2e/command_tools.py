"""What commands print for people on a terminal, and for programs as JSON and CSV; and the commands that work on the database's file."""

import contextlib
import csv
import io
import json
import os
import pathlib
import re
import signal
import sqlite3
import subprocess
import threading

from command_player import link
from harness import SCHEMA, Agent, Workspace, check, check_equal, run, wait_until
from visitors import on_terminal


def shown(*command: str | pathlib.Path, columns: int = 80) -> str:
    """What a terminal of this width shows."""
    return on_terminal(["env", f"COLUMNS={columns}", "NO_COLOR=1", *command]).replace("\r\n", "\n")


def records(text: str) -> list[list[str]]:
    return list(csv.reader(io.StringIO(text)))


def test_rows(workspace: Workspace) -> None:
    """Rows of queries and of RETURNING as a table, as JSON and as CSV; a pipe gets what it always got."""
    (agent,) = workspace.cluster(1)
    patina = [agent.patina, "-c", agent.configuration]
    sql = "SELECT 7 AS n, 'a,\"b\"' AS t, x'00ff' AS n UNION ALL SELECT 1000.5, '', NULL"
    check_equal(agent.cli("query", sql).stdout, "7|a,\"b\"|x'00ff'\n1000.5||\n", "into a pipe")
    check_equal(shown(*patina, "query", sql), "     n  t      n\n──────  ─────  ───────\n     7  a,\"b\"  x'00ff'\n1000.5\n", "a table")
    check_equal(shown(link(workspace), *patina[1:], "query", sql), "7|a,\"b\"|x'00ff'\n1000.5||\n", "as corrosion on a terminal")
    check_equal(agent.cli("query", sql, "--csv", "--timer").stdout, "n,t,n\n7,\"a,\"\"b\"\"\",x'00ff'\n1000.5,\"\",\n", "CSV")
    check_equal([json.loads(line) for line in agent.cli("query", sql, "--json").stdout.splitlines()],
                [{"n": 7, "t": 'a,"b"', "n:1": [0, 255]}, {"n": 1000.5, "t": "", "n:1": None}], "JSON")
    agent.cli("query", sql, "--json", "--csv", expect=2)
    check_equal(run([link(workspace), *patina[1:], "query", "SELECT 1", "--timeout", str(2**64 - 1)]).stdout, "1\n", "all the time")
    silent = run([link(workspace), *patina[1:], "exec", "DELETE FROM rows"], environment={"RUST_LOG": ""})
    check_equal(silent.stdout, "", "the log with an empty filter")
    check_equal(shown(*patina, "query", "SELECT 1 AS a WHERE 0"), "a\n─\n", "no rows")
    check_equal(shown(*patina, "query", "SELECT 1 AS id, printf('%.30c %.30c', 'a', 'b') AS text", columns=40),
                f"id    1\ntext  {'a' * 30}\n      {'b' * 30}\n", "what is too wide")
    many = shown(*patina, "query", "SELECT value FROM generate_series(1, 2500)").split()
    check_equal([word for word in many if word.isdigit()], [str(number) for number in range(1, 2501)], "more rows than wait at a time")
    late = shown(*patina, "query", "SELECT abs(v) AS v FROM (SELECT 1 AS v UNION ALL SELECT -9223372036854775807 - 1)")
    check_equal(late, "v\n─\n1\nerror: integer overflow\n", "rows before an error")

    reals = "SELECT 1e21, 1.5e-7, -120.0, 0.25"
    check_equal(agent.cli("query", reals).stdout, "1e+21|1.5e-07|-120|0.25\n", "reals")
    check_equal(run([link(workspace), *patina[1:], "query", reals]).stdout, f"1{'0' * 21}|0.00000015|-120|0.25\n", "reals as corrosion")

    insert = "INSERT INTO rows (id, node) VALUES ({}, 'x') RETURNING id, node"
    check_equal(agent.cli("exec", insert.format(1)).stdout, "Rows affected: 1\n", "RETURNING into a pipe")
    check_equal(shown(*patina, "exec", insert.format(2)), "id  node\n──  ────\n 2  x\nRows affected: 1\n", "RETURNING on a terminal")
    check_equal(agent.cli("exec", insert.format(3), "--csv").stdout, "id,node\n3,x\n", "RETURNING as CSV")
    check_equal(json.loads(run([link(workspace), *patina[1:], "exec", insert.format(4), "--json"]).stdout),
                {"rows_affected": 1, "rows": [{"id": 4, "node": "x"}]}, "RETURNING as JSON, by either name")


def test_members(workspace: Workspace) -> None:
    """People and who asks for JSON or CSV see the hosts that are gone; a pipe gets those that are there."""
    first = Agent(workspace, "first", lines='host_name = "ash"').start()
    second = Agent(workspace, "second", [first], lines='host_name = "birch"').start()
    workspace.wait_for_members([first, second])
    second.terminate()
    wait_until(lambda: len(first.members()) == 1, 20, "one member is there")
    table = shown(first.patina, "-c", first.configuration, "cluster", "members")
    rows = rf"ash \* +alive .*\n(  .*\n)*birch +left +\d+ s +127.0.0.1:{second.gossip_port}.*\n(  .*\n)*"
    check(re.fullmatch(rf"host +state +since +address .*\n─.*\n{rows}", table), table)
    found = [json.loads(line) for line in first.cli("cluster", "members", "--json").stdout.splitlines()]
    check_equal({member["name"]: member["state"] for member in found}, {"ash": "alive", "birch": "left"}, "JSON")
    found = list(csv.DictReader(io.StringIO(first.cli("cluster", "members", "--csv").stdout)))
    check_equal({member["name"]: member["state"] for member in found}, {"ash": "alive", "birch": "left"}, "CSV")


def test_forms(workspace: Workspace) -> None:
    """Commands that print data have them as JSON and as CSV, and a terminal gets no JSON and no Markdown."""
    agent = Agent(workspace, "node", schema=SCHEMA + run([workspace.patina, "consul", "schema"]).stdout).start()
    actor = agent.client().execute("INSERT INTO rows (id) VALUES (1)")["actor_id"]
    agent.cli("service", "register", "web")
    wait_until(lambda: agent.cli("service", "list").stdout, 20, "the service is listed")
    follower = agent.client().connection
    follower.request("POST", "/v1/subscriptions", '"SELECT id FROM rows"', {"content-type": "application/json"})
    subscription = follower.getresponse().headers["corro-query-id"]
    patina = [agent.patina, "-c", agent.configuration]
    for words, column in {
        "cluster membership-states": "state", "sync generate": "head", "sync check-bookie-consistency": "field", "subs list": "sql",
        f"subs info --id {subscription}": "field", f"actor version {actor} 1": "field", "plumtree stats": "field", "service list": "health",
        "table list": "name", "table resume rows": "field", "db waiting": "reason", "db violations": "reason", "schema check": "field",
        "sim faults": "kind", "sim checks": "check", "sim chaos": "point", "sim metrics": "metric", "sim mutants": "mutant",
    }.items():
        text = agent.cli(*words.split(), "--json").stdout
        check(json.JSONDecoder().raw_decode(text), f"{words} --json")
        header, *rows = records(agent.cli(*words.split(), "--csv").stdout)
        check(column in header and all(len(row) == len(header) for row in rows), f"{words} --csv: {header}, {rows[:3]}")
        check(rows or words.startswith("db"), f"{words} --csv has no rows")
        screen = shown(*patina, *words.split())
        check(screen and not re.search(r'(?m)^[{\[|]|^ *"\w+": ', screen), f"{words} on a terminal:\n{screen[:1000]}")
    faults = shown(workspace.patina, "sim", "faults", "--list")
    check("partition" in faults and "`" not in faults and max(map(len, faults.splitlines())) <= 80, faults[:2000])
    check_equal(shown(workspace.patina, "sim", "faults", "--markdown"), agent.cli("sim", "faults").stdout, "Markdown")

    feed = workspace.spawn([*patina, "feed", "--csv", "--table", "shared"], stdout=open(workspace.directory / "feed", "w"))

    def fed() -> list[list[str]]:
        agent.client().execute("REPLACE INTO shared (name) VALUES ('a')")
        return records((workspace.directory / "feed").read_text())[1:]
    check_equal(wait_until(fed, 20, "a change is printed")[0][2], "shared", "the feed as CSV")
    feed.kill()

    check(str(agent.database) in agent.cli("db", "waiting").stdout, "the database of the configuration")
    agent.terminate()
    check(["valid", "true"] in records(agent.cli("db", "check", "--csv").stdout), "the database of the configuration is checked")
    run([workspace.patina, "db", "check", "-c", workspace.directory / "none.toml"], expect=2)


def test_unreadable_schema(workspace: Workspace) -> None:
    """A schema file that cannot be read is a fault in the JSON like any other."""
    path = workspace.directory / "a.sql"
    path.write_bytes("\n-- Größe\n".encode("cp1252"))
    for file, line in ((path, 2), (workspace.directory / "none.sql", 0)):
        report = json.loads(run([workspace.patina, "schema", "check", "--json", file], expect=1).stdout)
        check_equal((report["accepted"], [(fault["file"], fault["line"]) for fault in report["violations"]]), (False, [(str(file), line)]),
                    "the report")


def test_lock(workspace: Workspace) -> None:
    """While the command runs, nobody writes or makes a checkpoint, and queries are answered; a signal for us is one for the command."""
    (agent,) = workspace.cluster(1)
    agent.client().execute("INSERT INTO rows (id) VALUES (1)")
    script = "trap 'exit 7' TERM; echo locked; while :; do sleep 0.05; done"
    lock = workspace.spawn([agent.patina, "-c", agent.configuration, "db", "lock", f'sh -c "{script}"'], stdout=subprocess.PIPE, text=True)
    check_equal(lock.stdout.readline(), "locked\n", "the first line")
    writer = threading.Thread(target=lambda: agent.client().execute("INSERT INTO rows (id) VALUES (2)"))
    writer.start()
    with contextlib.closing(sqlite3.connect(agent.database, timeout=0)) as other:
        check_equal(other.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()[0], 1, "a checkpoint is busy")
    writer.join(0.3)
    check(writer.is_alive(), "the write did not wait")
    check_equal(agent.client().scalar("SELECT count(*) FROM rows"), 1, "rows meanwhile")
    lock.send_signal(signal.SIGTERM)
    check_equal(lock.wait(20), 7, "the exit code")
    writer.join(20)
    check_equal(agent.client().scalar("SELECT count(*) FROM rows"), 2, "rows afterwards")
    agent.cli("db", "lock", "sh -c 'kill -9 $$'", expect=1)
    run(["nohup", agent.patina, "-c", agent.configuration, "db", "lock", "sh -c 'kill -HUP $PPID $$'"])

    agent.cli("backup", backup := agent.directory / "backup.db")
    agent.terminate()
    for database in (agent.database, backup):
        before = database.read_bytes()
        agent.cli("db", "lock", "true", "--db-path", database)
        check(database.read_bytes() == before, f"{database} was changed")
    agent.cli("db", "lock", "true", "--db-path", missing := agent.directory / "none.db", expect=1)
    check(not missing.exists(), "a database was made")
    check_equal(agent.start().client().scalar("SELECT count(*) FROM rows"), 2, "rows after a start")


def test_samples(workspace: Workspace) -> None:
    """The newest versions, a large one in several files."""
    (agent,) = workspace.cluster(1)
    agent.client().execute("INSERT INTO rows (id, payload) VALUES (0, 'oldest')")
    agent.client().execute("INSERT INTO rows (id, payload) SELECT value, printf('%.1000c', 'x') FROM generate_series(1, 1500)")
    actor = agent.client().execute("INSERT INTO shared (name) VALUES ('newest')")["actor_id"]
    folder = workspace.directory / "new/samples"
    agent.cli("db", "sample-changes", "--out", folder, "--limit", "2")
    count = len(os.listdir(folder)) - 1
    check_equal(set(os.listdir(folder)), {f"{actor}_3_0.bin", *(f"{actor}_2_{number}.bin" for number in range(count))}, "files")
    check(b"newest" in (folder / f"{actor}_3_0.bin").read_bytes(), "the newest row")
    check_equal(sum(file.read_bytes().count(b"x" * 1000) for file in folder.iterdir()), 1500, "rows of the large version")
