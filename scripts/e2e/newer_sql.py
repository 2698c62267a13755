"""SQL of a newer SQLite than the system's: it gives that one's answers on every path, or is refused by name with the way out."""

import contextlib
import json
import os
import pathlib
import sqlite3
import struct

from doors import Curl
from harness import Agent, Client, Workspace, check, check_equal, run, wait_until
from support.linking import with_system_sqlite

RECORDED = pathlib.Path(__file__).resolve().parents[2] / "Tests/Store/Vectors/newer-sql.jsonl"


def is_before(client: Client, minor: int) -> bool:
    """Whether the agent's SQLite is older than 3.minor."""
    return int(client.scalar("SELECT sqlite_version()").split(".")[1]) < minor


def shown(cell: None | int | float | str | list[int]) -> str:
    """As scripts/record_newer_sql.py writes a value."""
    if isinstance(cell, float):
        return "real " + struct.pack(">d", cell).hex()
    if isinstance(cell, list):
        return "blob " + bytes(cell).hex()
    return "null" if cell is None else f"integer {cell}" if isinstance(cell, int) else "text " + cell


def test_recorded(workspace: Workspace) -> None:
    """Queries have the rows and the errors that SQLite 3.51 was recorded to have."""
    workspace.patina = with_system_sqlite(workspace)
    client = Agent(workspace, "agent").start().client()
    lines = pathlib.Path(os.environ.get("PATINA_NEWER_SQL", RECORDED)).read_text().removesuffix("\n").split("\n")
    cases = [json.loads(line) for line in lines]
    if not is_before(client, 41):
        # What a SQLite has by itself it answers in its own way.
        cases = [case for case in cases if case["sql"].startswith(("SELECT if(", "SELECT iif(", "SELECT unistr"))]
    check(len(cases) > 30, f"only {len(cases)} cases")
    problems = []
    for case in cases:
        answer = client.request("POST", "/v1/queries", json.dumps(case["sql"]).encode())
        events = [json.loads(line) for line in answer.text.split("\n") if line]
        rows = [[shown(cell) for cell in event["row"][1]] for event in events if "row" in event]
        error = events[-1].get("error")
        if (case["error"] not in (error or "")) if "error" in case else (error or rows != case["rows"]):
            problems.append(f"{case['sql']!r}\n  recorded {case.get('error') or case['rows']}\n  found    {error or rows}")
    check(not problems, f"{len(problems)} of {len(cases)} answers differ:\n" + "\n".join(problems[:200]))


def test_hidden_functions(workspace: Workspace) -> None:
    """With a library that does not show SQLite's own functions, JSON as text has the same answers, and JSONB is read."""
    workspace.patina = with_system_sqlite(workspace)
    usual, other = Agent(workspace, "usual"), Agent(workspace, "other")
    # The program asks for a name that no library has.
    program = workspace.patina.read_bytes()
    check(b"sqlite3FindFunction" in program, "the program does not look for SQLite's own functions")
    other.patina = workspace.directory / "patina"
    other.patina.write_bytes(program.replace(b"sqlite3FindFunction", b"sqlite3FindNothing_"))
    other.patina.chmod(0o755)
    clients = [agent.start().client() for agent in (usual, other)]
    for expression in (
        r"""json_extract('{"a\/b":1}', '$."a\/b"')""", r"""'{"\u0041":1}' -> '$'""", "'[1,2]' -> -1", "json('{a:1}')",
        "json_set('{}', '$.x', json('[1]'), '$.x[1]', 2)", "json_array('[1]', '[[1]]' -> 0, '[[1]]' ->> 0, 1.5, NULL)",
        "length(json(printf('%.1500c%.1500c', '[', ']')))", "json_object('a', jsonb('[1]')) ->> '$.a[0]'",
    ):
        answers = [client.request("POST", "/v1/queries", json.dumps(f"SELECT {expression}").encode()).text for client in clients]
        check_equal(answers[1].split("\n")[1], answers[0].split("\n")[1], expression)


SCHEMA = """
CREATE TABLE docs (
    id INTEGER PRIMARY KEY NOT NULL,
    body BLOB NOT NULL DEFAULT (jsonb('{"name":"none"}')) CHECK (json_valid(body, 9)),
    tag TEXT NOT NULL DEFAULT (concat_ws('-', 'a', 1)) CHECK (octet_length(tag) < 9),
    due TEXT DEFAULT (date('2024-01-31', '+0000-01-00', 'floor')),
    name TEXT AS (body ->> 'name'),
    label TEXT AS (concat(json_extract(body, '$.name'), if(id > 1, '+'))) STORED
);
CREATE INDEX docs_name ON docs (json_extract(body, '$.name'));
CREATE INDEX docs_tag ON docs (concat(tag, id)) WHERE unhex(tag) IS NULL;
"""
ROWS = [[1, "a-1", "2024-02-29", "none", "none"], [2, "b", "2024-02-29", "ä", "ä+"], [3, "c", "2024-02-29", "text", "text+"]]
SELECT = "SELECT id, tag, due, name, label FROM docs ORDER BY id"


def fill(client: Client) -> None:
    client.execute("INSERT INTO docs (id) VALUES (1)", ["INSERT INTO docs (id, body, tag) VALUES (2, jsonb(?), 'b')", ['{"name": "ä"}']],
                   """INSERT INTO docs (id, body, tag) VALUES (3, '{"name": "text"}', 'c')""")


def test_schema(workspace: Workspace) -> None:
    """Defaults, checks, generated columns and indexes work at the writer and at its peer, after a restart, and in a backup."""
    first, second = workspace.cluster(2, schema=SCHEMA)
    client = first.client()
    fill(client)
    for wrong in ("(4, x'ff', 'd')", "(4, jsonb('{}'), 'äääää')"):
        check_equal(client.transact([f"INSERT INTO docs (id, body, tag) VALUES {wrong}"]).status, 500, f"status of the row {wrong}")
    wait_until(lambda: second.client().query(SELECT) == ROWS, 20, "the rows at the peer")
    conditions = {"docs_name": "json_extract(body, '$.name') = 'ä'", "docs_tag": "concat(tag, id) = 'b2' AND unhex(tag) IS NULL"}
    for index, condition in conditions.items():
        check_equal(second.client().query(f"SELECT id FROM docs WHERE {condition}"), [[2]], condition)
        check(index in str(client.query(f"EXPLAIN QUERY PLAN SELECT id FROM docs WHERE {condition}")), f"{condition} does not use {index}")
    check_equal(second.client().query("SELECT * FROM pragma_integrity_check"), [["ok"]], "SQLite's check")
    second.terminate()
    second.cli("db", "check", second.database)
    check_equal(second.start().client().query(SELECT), ROWS, "rows after a restart")
    second.client().execute("UPDATE docs SET body = jsonb_set(body, '$.name', 'new') WHERE id = 2")
    wait_until(lambda: client.scalar("SELECT label FROM docs WHERE id = 2") == "new+", 20, "the edit at the first node")

    files = first.directory / "schema.sql"
    files.write_text(SCHEMA.replace(" STORED", " STORED, size INTEGER AS (octet_length(tag)) CHECK (concat(size) <> '')"))
    run([workspace.patina, "schema", "check", files])
    first.cli("reload")
    check_equal(client.query("SELECT size FROM docs ORDER BY id"), [[3], [1], [1]], "a column that was added")

    backup = workspace.directory / "backup.db"
    first.cli("backup", backup)
    # A program that lacks the functions reads what is stored.
    for path in (first.database, backup):
        check_equal(run(["sqlite3", path, "SELECT label, hex(body) FROM docs WHERE id = 1"]).stdout, "none|AC476E616D65476E6F6E65\n", path)
    first.terminate()
    first.cli("restore", backup)
    check_equal(first.start().client().scalar("SELECT name FROM docs WHERE id = 2"), "new", "a restored row")


def test_schema_of_a_newer_sqlite(workspace: Workspace) -> None:
    """A database is taken over whose schema a newer SQLite has written, with calls that make it malformed to an older one."""
    plain = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, body BLOB CHECK (1), name TEXT AS (body ->> 'name'))"
    newer = plain.replace("CHECK (1)", "CHECK (json_valid(body, 8) AND iif(id, 1))")
    agent = Agent(workspace, "agent", schema=f"{newer}; CREATE INDEX t_name ON t (name);")
    with contextlib.closing(sqlite3.connect(agent.database, isolation_level=None)) as database:
        database.executescript(f"{plain.replace('body ->> ', '')}; INSERT INTO t VALUES (1, x'AC476E616D65476E6F6E65')")
        database.execute("PRAGMA writable_schema = ON")
        database.execute("UPDATE sqlite_schema SET sql = ?", (newer,))
    check_equal(agent.start().client().query("SELECT id FROM t WHERE name = 'none'"), [[1]], "the row")


def test_followed(workspace: Workspace) -> None:
    """Followed queries have the functions, and their columns are called as the client wrote them."""
    agent = Agent(workspace, "agent", schema=SCHEMA).start()
    client = agent.client()
    fill(client)
    followed = {
        ("string_agg(name, '/')", "docs"): ["none/ä/text/new"],
        ("json(jsonb_group_array(id))", "docs WHERE id > 2"): ["[3,4]"],
        ("if(id = 4, concat(name, '!'))", "docs WHERE id > 3"): ["new!"],
        ("value", "docs, json_each(body) WHERE docs.id > 3"): ["new"],
        ("date(due, '+1 year', 'floor', 'subsec')", "docs WHERE id > 3"): ["2025-02-28"],
    }
    door = Curl(workspace, agent.api_port, "--http1.1")
    with contextlib.ExitStack() as stack:
        streams = []
        for column, source in followed:
            lines = stack.enter_context(contextlib.closing(door.follow("POST /v1/subscriptions", f"SELECT {column} FROM {source}")))
            check("200" in list(iter(lines.next, ""))[0], f"{column} is not followed")
            check_equal(json.loads(lines.next()), {"columns": [column]}, "the first line")
            while "eoq" not in json.loads(lines.next()):
                pass
            streams.append(lines)
        client.execute("ANALYZE", "INSERT INTO docs (id, body) VALUES (4, jsonb_object('name', 'new'))")
        for lines, (query, cells) in zip(streams, followed.items(), strict=True):
            while (change := json.loads(lines.next())["change"])[0] == "delete":
                pass
            check_equal(change[2], cells, f"the change of {query}")


# With the SQLite that has it, its name, and the way out.
REFUSED = [
    ("date('2024-01-31', 'start of day', 'floor')", 46, "'floor'", "use literal modifiers"),
    ("date('2024-01-31', '+0001-' || '02-03')", 43, "'+0001-02-03'", "as a string literal"),
]


def test_refused(workspace: Workspace) -> None:
    """What cannot be had is named, with what to write instead: in queries, transactions and subscriptions."""
    workspace.patina = with_system_sqlite(workspace)
    client = Agent(workspace, "agent").start().client()
    for expression, since, name, advice in REFUSED:
        if not is_before(client, since):
            continue
        sql = f"SELECT (SELECT {expression}) FROM shared"
        client.execute("INSERT OR IGNORE INTO shared (name) VALUES ('a')")
        for path, body in (("queries", sql), ("transactions", [sql]), ("subscriptions", sql)):
            text = client.request("POST", f"/v1/{path}", json.dumps(body).encode()).text
            check(name in text and advice in text, f"{path}: {sql}: {text[:400]}")


def test_bounds(workspace: Workspace) -> None:
    """Calls that would take gigabytes or minutes are errors, and the agent goes on."""
    agent = Agent(workspace, "agent").start()
    client = agent.client()
    members = "(SELECT json_group_object('k' || value, 1) FROM generate_series(1, 20000))"
    for expression, reason in (
        ("json_pretty(printf('%.500c%.500c', '[', ']'), hex(zeroblob(1000000)))", "too big|out of memory"),
        ("concat_ws(hex(zeroblob(20000000)), 1, 2, 3, 4, 5, 6, 7, 8, 9)", "too big|out of memory"),
        ("(SELECT string_agg(value, hex(zeroblob(20000000))) FROM generate_series(1, 100))", "too big|out of memory"),
        ("unhex(hex(zeroblob(100000)), hex(zeroblob(100000)))", "takes too long"),
        (f"jsonb_patch({members}, {members})", "takes too long"),
    ):
        text = client.request("POST", "/v1/queries", json.dumps(f"SELECT length({expression})").encode()).text
        check(any(part in text for part in reason.split("|")), f"{expression}: {text[:300]}")
    # The label of its one member is the array [1,2,"a"].
    client.request("POST", "/v1/queries", json.dumps("SELECT x'8c6b13311332176101' -> 'a'").encode())
    agent.check_alive("after large calls and damaged JSONB")


def test_container_labels(workspace: Workspace) -> None:
    """JSON with an array for a label, which ends a process with SQLite 3.40, is an error; its likes within strings are none."""
    agent = Agent(workspace, "agent").start()
    client = agent.client()
    harmful, harmless = '{"x":"\\\\",[1,2,"a"] :1}', '{"a":"[::1]:80","b":"\\"]:"}'
    for call in (
        "SELECT {} -> 'a'", "SELECT json_extract({}, '$.a')", "SELECT json_type(CAST({} AS BLOB), '$.a')", "SELECT json_set({}, '$.a', 1)",
        "SELECT json_remove({}, '$.a')", "SELECT json_patch({}, '{{\"a\":1}}')", "SELECT json_patch('{{\"a\":1}}', {})",
        "SELECT fullkey FROM json_tree({})", "SELECT * FROM json_each({}, '$.a')",
        "SELECT * FROM 'json_each'({}, '$.a')", "SELECT * FROM json_each WHERE json = {} AND root = '$.a'",
        "SELECT fullkey FROM json_tree -- all\n({})", "SELECT t.fullkey FROM (SELECT {} AS v) AS d JOIN json_tree AS t ON t.json = d.v",
    ):
        for text, end in ((harmful, "malformed JSON"), (harmless, '"eoq"')):
            for statement in (call.format(f"'{text}'"), [call.format("?"), [text]]):
                answer = client.request("POST", "/v1/queries", json.dumps(statement).encode()).text
                check(end in answer, f"{statement}: {answer[:300]}")
    agent.check_alive("after JSON with an array for a label")


def test_simulated(workspace: Workspace) -> None:
    """The simulator takes such a schema, and its oracle agrees with the nodes."""
    path = workspace.directory / "newer.toml"
    path.write_text('''
        format = 1
        name = "newer"
        about = "A schema with functions of a newer SQLite."
        run = { duration = "20s", warmup = "5s", drain = "10s" }
        topology = { nodes = 3 }
        schema.sql = """
            CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT DEFAULT (concat('a', 1)) CHECK (json_valid(v, 3) >= 0),
                w TEXT DEFAULT (jsonb('[5]') ->> 0), size INTEGER AS (if(id, octet_length(v))));
            CREATE INDEX t_v ON t (concat(v, id));"""
        workload = [{ kind = "upsert", table = "t", rate = "5/s", columns = "one", keys = { dist = "uniform", n = 10 } }]
        check = [{ always = "matches-oracle" }, { eventually = "converged", after = "heal", within = "10s" }]
        ''')
    run([workspace.patina, "sim", "run", path, "--seed", "1"], cwd=workspace.directory)


def test_analyze(workspace: Workspace) -> None:
    """ANALYZE changes the plans of readers that are open, makes no version, and leaves a database that is checked and copied."""
    schema = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, a, b); CREATE INDEX by_a ON t (a); CREATE INDEX by_b ON t (b);"
    agent = Agent(workspace, "agent", schema=schema).start()
    client = agent.client()

    def index() -> str:
        return "by_a" if "by_a" in str(client.query("EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 1 AND b = 1")) else "by_b"

    guessed = index()
    values = "1, value" if guessed == "by_a" else "value, 1"
    client.execute(f"INSERT INTO t SELECT value, {values} FROM generate_series(1, 300)")
    check_equal(client.transact(["ANALYZE", "SELECT nothing"]).status, 500, "status of a transaction that fails")
    check_equal(index(), guessed, "the index after a transaction that was taken back")
    for sql in ("ANALYZE", "analyze main;", "/* one */ ANALYZE main.t", 'ANALYZE "by_a"'):
        check_equal(client.execute(sql)["version"], None, f"the version of {sql}")
        check(index() != guessed, f"after {sql} the index in which all rows are equal is used")
    for sql in ("ANALYZE nothing", "ANALYZE sqlite_temp_schema", "ANALYZE; DELETE FROM t", "DELETE FROM sqlite_stat1"):
        check_equal(client.transact([sql]).status, 500, f"status of {sql}")
    agent.cli("backup", workspace.directory / "backup.db")
    agent.terminate()
    agent.cli("db", "check", agent.database)
    client = agent.start().client()
    check(index() != guessed, "the statistics are gone after a restart")
