#!/usr/bin/env python3
"""What an application needs first from the PostgreSQL port.

`python3 scripts/e2e/postgres_first_hour.py PORT USER DATABASE` records the answers of a real PostgreSQL with an empty database to
first_hour.sql.
"""

import concurrent.futures
import json
import re
import signal
import sys
import threading
import tomllib
from typing import Any

import development
from postgres_clients import PROGRAMS, Pair
from postgres_ddl import VECTORS, start
from postgres_dialogues import connect, converse
from postgres_frames import Message, execute
from postgres_random import reference_server
from postgres_server import Server, expect, pending, session
from support import Workspace, check, check_equal, nightly, run, wait_until

STATEMENTS = (VECTORS / "first_hour.sql").read_text().splitlines()
ANSWERS = VECTORS / "first_hour.jsonl"
# The fields of an error that are compared, by SQLSTATE. A failed check lacks the detail with the row.
ERROR_FIELDS = {"23505": "CMDstcn", "23503": "CMDstcn", "23514": "CMstcn"}
REFUSED = """
    CREATE EXTENSION hstore; DROP EXTENSION plpgsql; SELECT digest('a', 'md5'); CREATE DATABASE other; CREATE SCHEMA other
    CREATE TEMP TABLE other (a int); DO 'BEGIN END'; CREATE FUNCTION f() RETURNS int RETURN 1; CREATE TABLE other (a timetz(3))
    CREATE TRIGGER t AFTER INSERT ON users EXECUTE FUNCTION f(); SELECT * FROM jsonb_to_recordset('[]') AS r (a int)
    SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY n) FROM users; SELECT n FROM users GROUP BY ROLLUP (n); SELECT ctid FROM users
    SELECT pg_export_snapshot(); SELECT int4pl(1, 2); SELECT * FROM pg_cursors; CREATE TABLE other (a bit(4)); SELECT NULL::users
    CREATE TABLE IF NOT EXISTS "Users" (a int); CREATE TABLE other (a int, "A" int); ALTER TABLE users ADD "N" int
    ALTER TABLE users RENAME email TO "N"; ALTER TABLE users DROP CONSTRAINT users_pkey, ADD PRIMARY KEY (id, n)
    ALTER TABLE users ADD CHECK (n < 0) NOT VALID; ALTER TABLE users ADD FOREIGN KEY (n) REFERENCES parents NOT VALID
    ALTER TYPE mood RENAME VALUE 'ok' TO 'good'; DROP TYPE mood CASCADE; ALTER TABLE users ADD CHECK (m > 'sad')
    INSERT INTO users (email) VALUES ('a') ON CONFLICT (email) WHERE m = 'sad' DO UPDATE SET n = 1; DELETE FROM __patina_members
    SET enable_memoize = off; SET IntervalStyle = sql_standard; SELECT date 'J2451187'; SELECT timestamp 'today 10:30'
    SELECT row_to_json(users, true) FROM users; CREATE TABLE other (a numeric PRIMARY KEY, b int REFERENCES other)
"""


def outcome(message: Message) -> object:
    if message["t"] == "ErrorResponse":
        return [message["fields"].get(field) for field in ERROR_FIELDS.get(message["fields"]["C"], "C")]
    return message.get("tag") or message.get("values")


def answers(port: int, user: str = "app", database: str = "app") -> list[list[Any]]:
    connection, _ = session(port, user=user, database=database)
    results = []
    for sql in STATEMENTS:
        connection.send({"t": "Query", "sql": sql})
        results.append(list(filter(None, map(outcome, connection.take_until_ready()))))
    return results


def start_ready(workspace: Workspace, name: str) -> Server:
    server, _ = start(workspace, name, [])
    wait_until(lambda: server.client().request("GET", "/v1/ready").status == 200, 60, f"{name} is ready")
    return server


def test_answers_match_postgres(workspace: Workspace) -> None:
    """Extensions, enumerations, upserts, disabled triggers and error details are as in PostgreSQL 15, and the rest is refused."""
    server = start_ready(workspace, "ash")
    compared = zip(STATEMENTS, map(json.loads, ANSWERS.read_text().splitlines()), answers(server.port), strict=True)
    problems = [f"{sql}\n  expected {recorded}\n  found    {found}" for sql, recorded, found in compared if recorded != found]
    check(not problems, "\n".join(problems))
    connection, _ = session(server.port)
    for sql in re.split("[;\n]", REFUSED.strip()):
        expect(connection, sql, "ERROR:0A000 Ready:I")
    # The key belongs to a row that the index does not cover.
    upsert = "INSERT INTO users VALUES (1, 'a', 0, '2020-01-01') ON CONFLICT (email) WHERE deleted IS NULL DO UPDATE SET n = 7"
    expect(connection, upsert, "ERROR:23505 Ready:I")
    check("people_m_idx" in server.psql("EXPLAIN SELECT * FROM people WHERE m IN ('ok', 'sad')"), "an enumeration's index is not used")
    server.client().execute("UPDATE people SET m = 'angry' WHERE id = 1")
    check_equal(server.psql("SELECT max(m) FROM people"), "angry", "the place of an unknown label")


@nightly
def test_dumps_restore(workspace: Workspace) -> None:
    """A dump with extensions, enumerations and disabled triggers restores into PostgreSQL and into Patina."""
    source, target = start_ready(workspace, "ash"), start_ready(workspace, "elm")
    answers(source.port)
    dump = ["pg_dump", "--no-owner", "--no-acl", f"host=127.0.0.1 port={source.port} user=app"]
    file = workspace.directory / "dump.sql"
    file.write_text(run([*dump, "--schema-only"]).stdout + run([*dump, "--data-only", "--disable-triggers"]).stdout)
    query = "SELECT * FROM glad, children, keyed ORDER BY m, a"
    with reference_server() as reference:
        for port in (reference, target.port):
            psql = ["psql", "-XAt", "-v", "ON_ERROR_STOP=1", f"host=127.0.0.1 port={port} user=postgres"]
            run([*psql, "-f", file], timeout=120)
            check_equal(run([*psql, "-c", query]).stdout.strip(), source.psql(query), "the restored rows")


def test_rights(workspace: Workspace) -> None:
    """A token needs no right on the enumerations of its tables, and errors show it no values that it may not read."""
    server = start_ready(workspace, "ash")
    server.psql("CREATE TYPE size AS ENUM ('small', 'large'); CREATE TABLE shirts (s size PRIMARY KEY);"
                "CREATE TABLE secrets (a text DEFAULT 'hidden' UNIQUE, n int); INSERT INTO secrets (n) VALUES (1)")
    server.terminate(60)
    server.configure("api", "require_token = true")
    server.start()
    rights = ["--read", "shirts", "--write", "shirts", "--write", "secrets"]
    token = server.cli("token", "create", "app", "--cluster", *rights).stdout.strip()
    wait_until(lambda: server.psql("SELECT 1", password=token, expect=None) == "1", 60, "the token is accepted")
    server.psql("INSERT INTO shirts VALUES ('large'), ('small')", password=token)
    check_equal(server.psql("SELECT min(s) FROM shirts", password=token), "small", "the first label")
    for sql, wanted in [
        ("INSERT INTO shirts VALUES ('large')", "Key (s)=(large) already exists"), ("INSERT INTO shirts VALUES ('huge')", "22P02"),
        ("SELECT * FROM __patina_members", "ERROR:  42"), ("SELECT * FROM __patina_services", "ERROR:  42"),
        ("INSERT INTO secrets (n) VALUES (2)", "Key (a) already exists"),
    ]:
        found = server.psql(sql, password=token, expect=1)
        check(wanted in found, f"{sql}: {found}")


def test_active_record(workspace: Workspace) -> None:
    """An ActiveRecord application migrates, loads fixtures and validates uniqueness while another host writes."""
    pair = Pair(workspace)
    pair.psql("CREATE TABLE beats (n int PRIMARY KEY)")
    pair.wait_for_rows("SELECT count(*) FROM beats", [[0]])
    finished = threading.Event()

    def write() -> int:
        count = 0
        while not finished.wait(0.1):
            count += 1
            execute(pair.ports[1], f"INSERT INTO beats VALUES ({count})")
        return count

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            wait_until(lambda: pair.psql("SELECT count(*) FROM beats") != "0", 60, "the other host's writes arrive")
            pair.run("ruby", PROGRAMS / "active_record.rb")
        finally:
            finished.set()
    wait_until(lambda: pair.psql("SELECT count(*) FROM beats") == str(writer.result()), 60, "all writes of the other host arrive")
    pair.wait_for_rows(
        "SELECT title, level FROM articles JOIN authors ON authors.id = author_id ORDER BY 1", [["First", "senior"], ["Second", "junior"]])


def test_database_names(workspace: Workspace) -> None:
    """A listener that accepts any name warns about a second one, and `init` configures a single name."""
    server = Server(workspace, "ash").start()
    warned = ["WARNING:01000" in pending(connect(server.port, database=name)) for name in ("live", "live", "test", "test", "live")]
    check_equal(warned, [False, False, True, True, False], "the sessions that were warned")
    server.terminate(60)
    check_equal(server.log_text().count("several database names"), 1, "warnings in the log")
    file = workspace.directory / "new" / "config.toml"
    run([workspace.patina, "--config", file, "init", "cluster", "127.0.0.1", "--pg-addr", "6543"])
    check_equal(tomllib.loads(file.read_text())["api"]["pg"], {"bind_addr": "127.0.0.1:6543", "databases": ["patina"]}, "[api.pg]")


def test_development_cluster(workspace: Workspace) -> None:
    """Once `dev cluster` has announced itself, each node accepts DDL and shows services and members, under one database name."""
    process, _, _ = development.start_cluster(workspace, "-n", "2", "--directory", "demo")
    for number in (2, 1):
        file = workspace.directory / f"demo/node-{number}/config.toml"
        port = int(tomllib.loads(file.read_text())["api"]["pg"]["bind_addr"].split(":")[1])
        connection, _ = session(port, database="patina", client_min_messages="warning")
        expect(connection, f"CREATE TABLE t{number} (id serial PRIMARY KEY, note bigint UNIQUE REFERENCES notes)", "[CREATE TABLE] Ready:I")
        run([workspace.patina, "-c", file, "service", "list"])
    psql = ["psql", "-XqAt", f"postgresql://127.0.0.1:{port}/patina", "-c"]
    check("does not exist" in run(["psql", "-X", psql[2] + "_test", "-c", ""], expect=2).stderr, "a second database name is accepted")
    run([workspace.patina, "-c", file, "service", "register", "web", "--port", "8080", "--tag", "v1"])
    query = "SELECT node, port, state FROM __patina_services JOIN __patina_members ON host = node "
    query += "WHERE name = 'web' AND healthy AND tags ? 'v1'"
    wait_until(lambda: run([*psql, query]).stdout == "node-1|8080|alive\n", 60, "the service is listed")
    run([*psql, "SELECT * FROM __patina_services, __patina_members"])
    check("ERROR:0A000" in converse(connection, f"INSERT INTO t1 DEFAULT VALUES; {query}"), "services are not refused after a write")
    check_equal(development.stop(process, signal.SIGTERM), 0, "the exit code")


def test_development_folder_keeps_its_settings(workspace: Workspace) -> None:
    """A folder with schema files keeps them, and one that accepted any database name still does."""
    (workspace.directory / "old").mkdir()
    (workspace.directory / "old/schema.sql").write_text("CREATE TABLE own (id INTEGER NOT NULL PRIMARY KEY);")
    file = workspace.directory / "old/node-1/config.toml"
    for databases in (["patina"], None):
        process, _, _ = development.start_cluster(workspace, "-n", "1", "--directory", "old")
        check_equal(development.stop(process, signal.SIGTERM), 0, "the exit code")
        settings = tomllib.loads(file.read_text())
        check_equal((settings["db"].get("schema"), settings["api"]["pg"].get("databases")), (None, databases), "the settings")
        file.write_text(file.read_text().replace('databases = ["patina"]', ""))


def test_corrosion_syntax(workspace: Workspace) -> None:
    """SQLite's dialect has `::` and the catalogue, and keeps SQLite's meaning wherever a table is read."""
    server = start_ready(workspace, "ash")
    server.psql("CREATE TABLE t (id int PRIMARY KEY, pg_name text); INSERT INTO t VALUES (1, 'A')")
    dialect = "options=--patina.dialect=sqlite"
    for sql, wanted in [
        ("SELECT '7'::int / 2, t.id::double precision / 2, typeof((1 + 2)::pg_catalog.varchar(9)), 'a::b' FROM t", "3|0.5|text|a::b"),
        ("SELECT 1 + abs(-2.5)::int::text || 'x', CASE WHEN 1 THEN 1.5 END::int, count(*) FILTER (WHERE 1) OVER ()::text", "3|1|1"),
        ("SELECT 'true'::bool, 0::bool, NULL::bool, '2024-01-02 03:04'::date", "1|0||2024-01-02"),
        ("SELECT hex('\\x41'::bytea), '-Infinity'::float < -1e308, '1.5'::real, ' f'::bool, 0.0::bool FROM t", "41|1|1.5|0|0"),
        ("SELECT pg_catalog.lower(public.t.pg_name) FROM \"public\".t WHERE pg_name::text LIKE 'a'", "a"),
        ("SELECT attname FROM pg_catalog.pg_attribute WHERE attrelid = 't'::regclass AND attnum = 1", "id"),
        ("SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'", "t"),
        ("SELECT typname FROM pg_type WHERE oid = 20; SELECT substr(version(), 1, 10)", "int8\nPostgreSQL"),
    ]:
        check_equal(server.psql(sql, dialect), wanted, sql)
    described = run(["psql", "-X", f"host=127.0.0.1 port={server.port} user=app {dialect}", "-c", "\\d t"]).stdout
    check("t_pkey" in described, f"psql shows no key: {described}")
    connection, _ = session(server.port, options="--patina.dialect=sqlite")
    expect(
        connection, "> P : SELECT $1::int n FROM unnest($2::bigint[]) | D S | B :: 5 {1} | E : | S",
        "ParseComplete parameters[20, 1016] columns(n:20) BindComplete (5) [SELECT 1] Ready:I")
    for sql in ("SELECT 1 FROM t, pg_class", "SELECT id::regclass FROM t", "UPDATE t SET pg_name = '1 day'::interval"):
        expect(connection, sql, "ERROR:0A000 Ready:I")
    expect(connection, "UPDATE t SET pg_name = 'NaN'::float", "ERROR:0A000 Ready:I")
    expect(connection, "UPDATE t SET pg_name = 'maybe'::bool", "ERROR:22P02 Ready:I")
    expect(connection, "SELECT version FROM t WHERE pg_name GLOB 'a'", "ERROR:42703 Ready:I")
    for sql in ("SELECT 1::", "::", "SELECT )::int", "SELECT 1::::int", "SELECT 1::pg_catalog."):
        expect(connection, sql, "ERROR:42601 Ready:I")


if __name__ == "__main__":
    ANSWERS.write_text("".join(json.dumps(answer) + "\n" for answer in answers(int(sys.argv[1]), sys.argv[2], sys.argv[3])))
