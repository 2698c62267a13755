"""What SQL may call: refused functions leave the agent as it is, and long ones end when they are told to."""

import json

from harness import Agent, Workspace, check, check_equal

REFUSED = [
    ("SELECT hex(fts3_tokenizer('simple'))", "fts3_tokenizer"),
    ("SELECT fts3_tokenizer('simple', x'0101010101010101')", "fts3_tokenizer"),
    ("SELECT token FROM fts3tokenize WHERE input = 'a b'", "fts3tokenize"),
    ("SELECT sql FROM sqlite_stmt", "sqlite_stmt"),
    ("SELECT load_extension('x')", "load_extension"),
]


def test_refused_functions(workspace: Workspace) -> None:
    """Functions that reach into the process are refused wherever a client sends SQL, with their names."""
    (agent,) = workspace.cluster(1)
    client = agent.client()
    for sql, name in REFUSED:
        insert = f"INSERT INTO shared (name) {sql}"
        for path, body in (("queries", sql), ("transactions", [sql]), ("transactions", [insert]), ("subscriptions", sql)):
            answer = client.request("POST", f"/v1/{path}", json.dumps(body).encode())
            check(answer.status in (400, 500), f"{path}: {sql} is answered with {answer.status}: {answer.text[:300]}")
            check(name in answer.text and "not allowed" in answer.text, f"{path}: {sql}: {answer.text[:300]}")
    agent.check_alive("after refused functions")


def zeros(count: int) -> str:
    """A text of so many zeros, in SQL."""
    return f"hex(zeroblob({count // 2}))"


# Each took from a minute to days, and nothing else was written meanwhile.
LONG = [
    f"length(trim({zeros(1_000_000)}, replace(hex(randomblob(500000)), '0', '1') || '0'))",
    f"length(ltrim({zeros(1_000_000)}, 'é' || replace(hex(randomblob(500000)), '0', '1') || '0'))",
    "instr(zeroblob(20000000), zeroblob(10000000) || x'01')",
    f"length(replace({zeros(20_000_000)}, {zeros(10_000_000)} || '1', ''))",
    f"{zeros(10_000_000)} LIKE '%' || {zeros(40_000)} || '1'",
    f"{zeros(10_000_000)} GLOB '*' || replace({zeros(10_000)}, '0', '[0]') || '1'",
    " + ".join(["length(hex(randomblob(10000000)))"] * 900),
    f"length(printf(replace({zeros(2000)}, '0', '%.50000000g'), 1.5))",
    "length(json_patch((SELECT json_group_object(value, 1) FROM generate_series(1, 300000)), "
    "(SELECT json_group_object(value, 2) FROM generate_series(1, 300000))))",
]


def test_long_functions(workspace: Workspace) -> None:
    """A call that would go on for minutes ends soon after its time, in transactions and in queries, and others write again."""
    agent = Agent(workspace, "agent")
    agent.start()
    client = agent.client(timeout=30)
    for number, expression in enumerate(LONG):
        statement = f"INSERT INTO shared (name, value) SELECT 'long {number}', {expression}"
        client.request("POST", "/v1/transactions?timeout=1", json.dumps([statement]).encode())
        check_equal(client.transact([f"INSERT INTO shared (name) VALUES ('after {number}')"]).status, 200,
                    f"a write after {expression[:100]}")
        client.request("POST", "/v1/queries?timeout=1", json.dumps(f"SELECT {expression}").encode())
    check_equal(client.scalar("SELECT count(*) FROM shared WHERE name LIKE 'after%'"), len(LONG), "rows")
    agent.check_alive("after long functions")


def test_followed_functions(workspace: Workspace) -> None:
    """A followed query whose functions would keep all others waiting is refused."""
    (agent,) = workspace.cluster(1)
    client = agent.client()
    client.execute("INSERT INTO shared (name, value) VALUES ('a', 'b')")
    text = f"{zeros(10_000_000)} LIKE '%' || {zeros(40_000)} || '1'"
    answer = client.request("POST", "/v1/subscriptions", json.dumps(f"SELECT name FROM shared WHERE value = ({text})").encode())
    check(answer.status in (400, 500) and "pattern" in answer.text, f"a long pattern is answered with {answer.status}: {answer.text[:300]}")
    agent.check_alive("after a followed query")


def test_dates(workspace: Workspace) -> None:
    """Fractions of seconds are stored whatever SQLite there is, and an unknown modifier is an error."""
    schema = """
    CREATE TABLE t (id TEXT PRIMARY KEY NOT NULL, updated_at TIMESTAMP NOT NULL DEFAULT '1970-01-01 00:00:00',
                    created_at TIMESTAMP NOT NULL DEFAULT (datetime('now', 'subsec')));
    """
    (agent,) = workspace.cluster(1, schema=schema)
    client = agent.client()
    client.execute("INSERT OR REPLACE INTO t (id, updated_at) VALUES ('a', datetime('now', 'subsec'))")
    client.execute(["INSERT OR REPLACE INTO t (id, updated_at) VALUES (?, datetime('now', 'subsecond'))", ["b"]])
    check_equal(client.scalar("SELECT count(*) FROM t WHERE length(updated_at) = 23 AND length(created_at) = 23"), 2, "rows with fractions")
    check_equal(client.scalar("SELECT count(*) FROM t WHERE updated_at > '2020' AND created_at > '2020'"), 2, "rows of today")
    answer = client.transact(["INSERT INTO t (id, updated_at) VALUES ('c', datetime('now', 'subsek'))"])
    check(answer.status != 200 and "'subsek'" in answer.text, f"an unknown modifier: {answer.text[:300]}")
