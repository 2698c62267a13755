"""SQL that used to crash SQLite or leave the budgets for queries is an error, and the agent keeps serving."""

import contextlib
import json
import sqlite3

from harness import Agent, Client, Workspace, check, check_equal, run, wait_until

# With an array for a label. SQLite 3.40 accepts it, and then reads past what it has parsed.
HARMFUL = '{[1,2,"a"]:2}'
MEGABYTE = 1 << 20


def answer(client: Client, statement: str | list[object], path: str = "/v1/queries") -> str:
    return client.request("POST", path, json.dumps(statement).encode()).text


def test_reaper_filter(workspace: Workspace) -> None:
    """A key that the reaper's filter cannot read as JSON is merged like any other."""
    lines = """[reaper]\ntables.t = { retention = "7d", match_filter = "json_extract(id, '$.a') = 'tmp'" }"""
    first, second = workspace.cluster(2, schema="CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)", lines=lines)
    first.client().execute(["INSERT INTO t VALUES (?, 1)", [HARMFUL]])

    def arrived() -> bool:
        second.check_alive("after the merge")
        return second.client().query("SELECT id FROM t") == [[HARMFUL]]

    wait_until(arrived, 20, "the row at the peer")


def test_default(workspace: Workspace) -> None:
    """`schema check` refuses a default that SQLite alone crashes on."""
    path = workspace.directory / "schema.sql"
    path.write_text(f"CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, v DEFAULT (json_extract('{HARMFUL}', '$.a')))")
    said = run([workspace.patina, "schema", "check", path], expect=1).stdout
    check("schema.sql:1" in said and "malformed JSON" in said, said)


def test_other_rows(workspace: Workspace) -> None:
    """A function with one argument does not return what an earlier statement left in memory."""
    client = Agent(workspace, "agent").start().client()
    for function in ("json", "json_remove", "json_set"):
        client.query("""SELECT '{"user":"boss","password":"CANARY"}' ->> 'user'""")
        text = answer(client, f"""SELECT {function}('{{["a"]:1}}')""")
        check("malformed JSON" in text and "CANARY" not in text, text)


def test_indexed_row(workspace: Workspace) -> None:
    """A row that an index on json(v) cannot take is refused from a client and held from a peer, and its deletion is merged."""
    table = "CREATE TABLE d (id INTEGER NOT NULL PRIMARY KEY, v TEXT NOT NULL DEFAULT '{}');"
    plain = Agent(workspace, "plain", schema=table).start()
    indexed = Agent(workspace, "indexed", [plain], schema=table + "CREATE INDEX i ON d (json(v));").start()
    insert = ["INSERT INTO d VALUES (2, ?)", ['{["a"]:1}']]
    check("malformed JSON" in indexed.client().transact([insert]).text, "the client's row was accepted")
    plain.client().execute(insert)
    wait_until(lambda: indexed.client().query("SELECT * FROM d") == [[2, "{}"]], 20, "the row with its default")
    plain.client().execute("DELETE FROM d WHERE id = 2")
    wait_until(lambda: indexed.client().query("SELECT * FROM d") == [], 20, "the deletion")


def test_indexed_row_of_earlier_build(workspace: Workspace) -> None:
    """Rows that an earlier build let into an index on json(v) can be deleted and overwritten, by a client and by a peer."""
    table, index = "CREATE TABLE d (id INTEGER NOT NULL PRIMARY KEY, v TEXT NOT NULL DEFAULT '{}');", "CREATE INDEX i ON d (json(v))"
    plain, indexed = workspace.cluster(2, schema=table)
    plain.client().execute(["INSERT INTO d SELECT value, ? FROM generate_series(1, 4)", ['{["a"]:1}']])
    wait_until(lambda: indexed.client().scalar("SELECT count(*) FROM d") == 4, 20, "the rows")
    indexed.terminate()
    # As an earlier build left it: entries that json(v) does not find again, and no record of the code that computed them.
    with contextlib.closing(sqlite3.connect(indexed.database, isolation_level=None)) as database:
        database.create_function("this_table_is_replicated_and_written_only_through_patina", 0, lambda: 0)
        database.executescript("CREATE INDEX i ON d (hex(v)); DELETE FROM __patina_meta WHERE key = 'derived-by'")
        database.execute("PRAGMA writable_schema = ON")
        database.execute("UPDATE sqlite_schema SET sql = ? WHERE name = 'i'", (index,))
    (indexed.directory / "schema.sql").write_text(table + index)
    client = indexed.start().client()
    client.execute("DELETE FROM d WHERE id = 1", "UPDATE d SET v = '[2]' WHERE id = 2")
    plain.client().execute("DELETE FROM d WHERE id = 3", "UPDATE d SET v = '[4]' WHERE id = 4")
    wait_until(lambda: client.query("SELECT * FROM d ORDER BY id") == [[2, "[2]"], [4, "[4]"]], 20, "the peer's changes")
    indexed.cli("reload")
    check_equal(client.query("SELECT id FROM d INDEXED BY i WHERE json(v) = '[4]'"), [[4]], "the row in the rebuilt index")


def test_long_path(workspace: Workspace) -> None:
    """A path of 200,000 steps is an error."""
    client = Agent(workspace, "agent").start().client()
    for function in ("json_set", "jsonb_insert"):
        text = answer(client, f"SELECT length({function}('{{}}', '$' || replace(hex(zeroblob(200000)), '00', '.a'), 1))")
        check("JSON path too deep" in text, text[:300])


def test_helper_functions(workspace: Workspace) -> None:
    """Queries, transactions and subscriptions cannot call a function that exists for rewritten SQL."""
    client = Agent(workspace, "agent").start().client()
    sql = "SELECT patina_date_result(0, 1e19)"
    for text in (answer(client, sql), client.transact([sql]).text, answer(client, sql, "/v1/subscriptions")):
        check("patina_date_result() is not allowed" in text, text[:300])


def test_memory(workspace: Workspace) -> None:
    """What our own functions and tables allocate counts against the memory for queries, and is given back."""
    agent = Agent(workspace, "agent", lines="[perf]\nmemory_mb = 64\n").start()
    client = agent.client(timeout=120)
    numbers = "'[' || replace(hex(zeroblob(2000000)), '00', '1,') || '1]'"
    for sql in (
        f"SELECT corro_json_contains('{{}}', {numbers})", f"SELECT count(*) FROM unnest({numbers})",
        f"SELECT count(*) FROM (SELECT zeroblob(30000000) AS b), unnest({', '.join(['b'] * 32)})",
    ):
        for text in (answer(client, sql), client.transact([sql]).text):
            check("out of memory" in text, f"{sql}: {text[:300]}")
    text = answer(client, "SELECT date('now', hex(zeroblob(4000000)))")
    check("the limit is 1000" in text, text[:300])
    peak = agent.resident_bytes("VmHWM") // MEGABYTE
    check(peak < 250, f"{peak} MiB in memory with perf.memory_mb = 64")
    ids = json.dumps(list(range(100_000)))
    for _ in range(8):
        check_equal(client.scalar(["SELECT count(*) FROM unnest(?)", [ids]]), 100_000, "a list that fits the budget")


def test_substring(workspace: Workspace) -> None:
    """`substr` with two arguments answers as plain SQLite does, so a client and a merge compute the same index entry for it."""
    client = Agent(workspace, "agent").start().client()
    starts = ["0", "1", "2", "9", "-1", "-3", "-9", "'2'", "2.7", "NULL", "-300000000", "-1000000001", "4294967298", "-9223372036854775807"]
    texts = ["'aöc€'", "''", "x''", "x'00ff41'", "12.5", "NULL", "'a' || char(0) || 'bc'", "CAST(x'80c3c38041' AS TEXT)"]
    for name in ("substr", "substring"):
        for text in texts:
            # With three arguments it is SQLite's own function, and this is the length that SQLite assumes by default.
            calls = [[f"{name}({text}, {start}{length})" for start in starts] for length in ("", ", 1000000000")]
            found, plain = (client.query("SELECT " + ", ".join(f"typeof({call}) || hex({call})" for call in each)) for each in calls)
            check_equal(found, plain, f"{name} of {text}")
