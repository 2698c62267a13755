"""The shortcuts of the PostgreSQL port's query path: shared plans, and rows that are encoded as they are read."""

import itertools

from harness import Workspace, check, check_equal
from postgres_dialogues import converse, request
from postgres_frames import Connection, Message, execute
from postgres_server import Server, expect, session

SETUP = """
CREATE TABLE t (id bigint PRIMARY KEY, n smallint, name varchar(3), price numeric(4,2), at timestamptz, data jsonb);
INSERT INTO t VALUES (1, 1, 'a', 1.5, '2024-01-01', '{"a": 1}'), (2, 32767, '1', 2, '2024-01-02', '1'), (-1, NULL, 'é''', 0, NULL, NULL);
CREATE INDEX ON t (at)
"""
STATEMENTS = [
    "SELECT * FROM t WHERE id = ?", "SELECT id FROM t WHERE name <> 'éé' AND price IN (?, 2) ORDER BY 1",
    "SELECT id FROM t WHERE at > ?::timestamptz ORDER BY at", "SELECT ?, id FROM t WHERE id > -5 ORDER BY id LIMIT ?",
    "SELECT id FROM t WHERE upper(name) = upper(?) OR data ->> 'a' = ?", "SELECT id FROM t WHERE id = ANY (ARRAY[?, 7])",
    "SELECT * FROM (VALUES (?)) v UNION ALL VALUES (?)", "UPDATE t SET name = ? WHERE id = 99",
    "UPDATE t SET n = n + ?, price = ? WHERE id = 1 RETURNING *", "INSERT INTO t (id, data) VALUES (?, '[1.0,2]') RETURNING *",
    "WITH d AS (DELETE FROM t WHERE id = ? RETURNING id) SELECT t.* FROM t, d WHERE false",
]
# Sharing begins with the third literal of a type.
LITERALS = [
    "0", "3", "1", "2", "40000", "-2", "-3", "-1", "-2147483648", "2147483648", "0.5", "2.", "1.50", "99.999", "9223372036854775808",
    "'0'", "'2'", "'1'", "'2023-01-01'", "'2025-01-01'", "'2024-01-01 01:00+02'", "'2024-02-30'", "'now'", "'é'''", "''", "'long'",
]


def respond(connection: Connection, sql: str, is_extended: bool) -> list[Message]:
    """All responses to a statement, whose changes are rolled back."""
    converse(connection, "BEGIN")
    for line in [f"P :{sql}", "D S ", "B ::", "E :", "S"] if is_extended else [f"Q {sql}"]:
        connection.send(request(line))
    messages = connection.take_until_ready()
    converse(connection, "ROLLBACK")
    return messages


def test_integer_parameters(workspace: Workspace) -> None:
    """Integers on both sides of the limits of the decoder's shortcut get the right value or error."""
    connection, _ = session(Server(workspace, "ash").start().port)
    for kind, text, wanted in [
        ("int2", "32767", "(32767)"), ("int2", "32768", "ERROR:22003"), ("int4", "007", "(7)"), ("int4", "-1", "(-1)"),
        ("int4", "1x", "ERROR:22P02"), ("int8", "9" * 18, f"({'9' * 18})"), ("int8", "9" * 19, "ERROR:22003"),
    ]:
        answer = converse(connection, f"> P : SELECT $1::{kind} | B :: {text} | E : | S")
        check(wanted in answer, f"{text} as {kind}: {answer}")


def test_shared_plans(workspace: Workspace) -> None:
    """Statements that share a plan get the responses of their own translations, also after the schema or the settings have changed."""
    port = Server(workspace, "ash", shared=True).start().port
    execute(port, SETUP)
    connection, _ = session(port)
    for number, (statement, literal) in enumerate(itertools.product(STATEMENTS, LITERALS)):
        sql, is_extended = statement.replace("?", literal), number % 3 == 0
        # A comment is part of the cache's key.
        check_equal(respond(connection, sql, is_extended), respond(connection, f"{sql} -- {number}", is_extended), sql)

    select = "SELECT id FROM t WHERE at = '2024-01-01 {:02}:00'"
    for hour in (1, 2, 3):
        expect(connection, select.format(hour), "columns(id:20) [SELECT 0] Ready:I")
    # A statement keeps its own literals while others use the plan.
    expect(connection, f"> P a:{select.format(0)} | P b:{select.format(4)} | B :a: | E : | S",
           "ParseComplete ParseComplete BindComplete (1) [SELECT 1] Ready:I")
    converse(connection, "SET TimeZone = 'Asia/Tokyo'")
    for hour in (7, 8, 9):
        check_equal("(1)" in converse(connection, select.format(hour)), hour == 9, "a literal in the new time zone")
    execute(port, "ALTER TABLE t RENAME at TO moment")
    expect(connection, select.format(10), "ERROR:42703 Ready:I")


def test_current_time_in_literals(workspace: Workspace) -> None:
    """A literal such as 'now' has the time of its own transaction, wherever it stands and however often its statement has run."""
    connection, _ = session(Server(workspace, "ash", shared=True).start().port)
    converse(connection, SETUP)
    values = ["'now'", "coalesce(NULL, ' NOW'::timestamptz)", "'now'::timestamptz(6)", "('{now}'::timestamptz[])[1]", r"E'\tnow'"]
    for value, key in itertools.product(values, (0, 3, 1, 2, 2)):
        update = f"UPDATE t SET at = {value} WHERE id <> {key} RETURNING at = now()"
        for sql in (update, f"> P :{update} | B :: | E : | S", f"SELECT {value} = now() FROM t WHERE id <> {key}"):
            check("(t)" in (found := converse(connection, sql)), f"{sql}: {found}")


def test_rows_and_other_spellings(workspace: Workspace) -> None:
    """Every way of reading returns the same rows across batches, converts other spellings, and fails at a value that does not fit."""
    server, count = Server(workspace, "ash", shared=True).start(), 500
    execute(server.port, "CREATE TABLE t (id int PRIMARY KEY, at timestamptz, data jsonb, filler text)")
    execute(server.port, f"INSERT INTO t SELECT n, '2024-01-01', '[1, 2]', repeat('x', 400) FROM generate_series(1, {count}) n")
    server.client().execute("UPDATE t SET at = '2024-01-01T02:00:00+02:00', data = '[1,2]' WHERE id % 7 = 0")
    rows = [f"({number},2024-01-01 00:00:00+00,[1, 2],{'x' * 400})" for number in range(1, count + 1)]
    connection, _ = session(server.port)
    select = "SELECT * FROM t ORDER BY id"
    ways = [
        select, f"> P :{select} | B :: | E :{count + 1} | S", f"BEGIN ISOLATION LEVEL REPEATABLE READ; {select}",
        f"BEGIN; {select} FOR UPDATE", f"BEGIN; DECLARE c CURSOR FOR {select}; FETCH ALL c",
        f"BEGIN; SET LOCAL client_encoding = LATIN1; {select}",
    ]
    for wanted in (" ".join(rows) + " [", " ".join(rows[:-1]) + " ERROR:22000"):
        for way in ways:
            found = converse(connection, way)
            check(wanted in found, f"{way}: {found[-200:]}")
            converse(connection, "ROLLBACK")
        server.client().execute(f"UPDATE t SET at = 'soon' WHERE id = {count}")
    expect(connection, "SELECT at FROM t ORDER BY -id OFFSET 1 LIMIT 1", "columns(at:1184) (2024-01-01 00:00:00+00) [SELECT 1] Ready:I")
    for expression, wanted in [("id * 3 - 7 / id % 2", "(5)"), ("id + 2147483646", "ERROR:22003"), ("1 / (id - 2)", "ERROR:22012")]:
        check(wanted in converse(connection, f"SELECT {expression} FROM t WHERE id = 2"), expression)
