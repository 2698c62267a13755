"""Migrations that move or drop data, on real agents: the lease, what readers see meanwhile, and the writes that one has missed."""

import concurrent.futures
import contextlib
import itertools
import json
import signal
import threading
import time
from collections.abc import Iterator

import postgres_clients
import postgres_server
import shared_schema
from postgres_dialogues import converse
from support import Agent, Workspace, check, check_equal, cpu_bound, nightly, time_limit, wait_until

USERS = "CREATE TABLE users (id INTEGER NOT NULL PRIMARY KEY, name TEXT);"
RECIPE = [
    "CREATE TABLE new_users (id INTEGER PRIMARY KEY, name TEXT)", "INSERT INTO new_users SELECT id, name FROM users", "DROP TABLE users",
    "ALTER TABLE new_users RENAME TO users"]
TABLES = [
    "CREATE TABLE users (id bigint PRIMARY KEY, name text, spare text, price integer)", "CREATE TABLE credits (owner bigint)",
    "CREATE TABLE alembic_version (version_num text PRIMARY KEY)", "CREATE TABLE other (id bigint PRIMARY KEY)"]


def fill(agent: Agent, rows: int) -> None:
    numbers = f"WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {rows})"
    agent.client().execute(f"{numbers} INSERT INTO users SELECT i, 'first' || i || ' last' || i FROM s")


def wait_for_users(agents: list[Agent], rows: int) -> None:
    wait_until(lambda: all(agent.client().scalar("SELECT count(*) FROM users") == rows for agent in agents), 60, f"{rows} rows everywhere")


def cluster(workspace: Workspace, count: int, rows: int, db: str = "") -> list[Agent]:
    agents = shared_schema.cluster(workspace, count, schema=USERS, db=db)
    wait_until(lambda: agents[0].client().transact(["CREATE TABLE done (number INTEGER PRIMARY KEY)"]).status == 200, 60, "DDL", 0.1)
    fill(agents[0], rows)
    wait_for_users(agents, rows)
    shared_schema.wait_for_rollout(agents[0])
    return agents


def problems(agent: Agent) -> list[str]:
    return [text for text in agent.client().request("GET", "/v1/status").json["problems"] if "patina schema unseen" in text]


def test_recipe_under_writes(workspace: Workspace) -> None:
    """While one host replaces a table, another keeps writing and reading it. No write fails or is lost, and no read finds fewer rows."""
    agents = first, second = cluster(workspace, 2, 2_000)
    stop, written = threading.Event(), [0]

    def write() -> None:
        client = second.client()
        while not stop.is_set():
            client.execute(f"INSERT INTO users VALUES ({10_000 + written[0]}, 'concurrent')")
            written[0] += 1
            check_equal(client.scalar("SELECT count(*) FROM users"), 2_000 + written[0], "the rows at the writing host")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            for _ in range(3):
                goal = written[0] + 10
                wait_until(lambda goal=goal: written[0] >= goal or writer.done(), 60, "further writes")
                first.client().execute(*RECIPE)
        finally:
            stop.set()
        writer.result()
    wait_for_users(agents, 2_000 + written[0])
    check_equal([agent.cli("schema", "unseen").stdout for agent in agents], ["", ""], "the unseen writes")


def test_revert_under_writes(workspace: Workspace) -> None:
    """A revert takes the lease first, so another host's writes to its table cannot keep it from committing."""
    first, second = cluster(workspace, 2, 10)
    stop = threading.Event()

    def write() -> None:
        client = second.client()
        while not stop.is_set():
            client.execute("INSERT INTO users (name) VALUES ('concurrent')")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write) for _ in range(4)]
        try:
            for number in range(3):
                first.client().execute(f"ALTER TABLE users ADD COLUMN extra_{number} TEXT")
                history = json.loads(first.cli("schema", "history", "--json").stdout)["changes"]
                first.cli("schema", "revert", next(change["id"] for change in history if f"extra_{number}" in change["statement"]))
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    check_equal(first.client().scalar("SELECT count(*) FROM pragma_table_info('users')"), 2, "the columns after the reverts")


def test_one_strict_host(workspace: Workspace) -> None:
    """`all-hosts` on one host holds for those without a value, also while that host is absent and they restart."""
    first, second = cluster(workspace, 2, 3)
    second.terminate()
    second.configure("db", 'migrations = "all-hosts"')
    second.start()
    second.client().execute("INSERT INTO users VALUES (4, 'back')")
    wait_for_users([first], 4)
    second.terminate()
    refusal = first.client().transact(RECIPE).text
    check("cannot be reached and db.migrations" in refusal, f"the refusal: {refusal}")
    first.terminate()
    first.start()
    wait_until(lambda: first.client().request("GET", "/v1/ready").status == 200, 60, "the host is ready")
    refusal = first.client().transact(RECIPE).text
    check("cannot be reached and db.migrations" in refusal, f"the refusal after a restart: {refusal}")


def test_same_migration_everywhere(workspace: Workspace) -> None:
    """Three hosts run one migration at once. It takes effect once, and the others fail on its entry in the version table."""
    agents = cluster(workspace, 3, 100)
    migration = ["INSERT INTO done VALUES (1)", *RECIPE, "INSERT INTO users (name) VALUES ('admin')"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda agent: agent.client(60).transact(migration), agents))
    failures = [answer.text for answer in answers if answer.status != 200]
    check(len(failures) == 2 and all("UNIQUE" in text for text in failures), f"the failures: {failures}")
    shared_schema.wait_for_content(agents, "the migrated table")
    check_equal(agents[0].client().scalar("SELECT count(*) FROM users"), 101, "the rows")


def test_handed_over_write(workspace: Workspace) -> None:
    """A host writes and stops before an open transaction takes the lease. The member that has its write makes the migration run again."""
    hosts = postgres_clients.Pair(workspace, count=3)
    first, second, third = hosts.agents
    hosts.psql(USERS, "INSERT INTO users VALUES (1, 'early')")
    shared_schema.wait_for_content(hosts.agents, "the table")
    with contextlib.closing(postgres_server.session(hosts.ports[0])[0]) as session:
        check("ERROR" not in converse(session, f"BEGIN; {RECIPE[0]}"), "the transaction is open")
        third.client().execute("INSERT INTO users VALUES (2, 'handed over')")
        wait_for_users([second], 2)
        third.kill()
        check("ERROR:40001" in converse(session, "; ".join([*RECIPE[1:], "COMMIT"])), "the migration is rolled back")
    first.client().execute(*RECIPE)
    wait_for_users([first, second], 2)


def test_drop_follows_copy(workspace: Workspace) -> None:
    """A host that catches up applies a drop together with the earlier transaction that copied the rows, so its readers miss none."""
    check_swap_follows_copy(workspace, RECIPE[2:])


def test_rename_follows_copy(workspace: Workspace) -> None:
    """The same holds if the old table is renamed instead of dropped."""
    check_swap_follows_copy(workspace, ["ALTER TABLE users RENAME TO old_users", RECIPE[3]])


def check_swap_follows_copy(workspace: Workspace, swap: list[str]) -> None:
    first, second = cluster(workspace, 2, 3)
    second.terminate()
    for statements in (RECIPE[:2], swap, ["UPDATE users SET name = 'changed'"]):
        first.client().execute(*statements)
    first.terminate()
    connection = second.start().client(60).connection
    query = json.dumps("SELECT count(*), min(name) FROM users")
    connection.request("POST", "/v1/subscriptions", query, {"content-type": "application/json"})
    events = (json.loads(line) for line in connection.getresponse() if line.strip())
    next(event for event in events if "eoq" in event)
    first.start()
    event = next(event for event in events if event.get("change", [""])[0] != "delete")
    check([3, "changed"] in event.get("change", []), f"the subscription's first change: {event}")


@nightly
@time_limit(300)
def test_return_after_many_writes(workspace: Workspace) -> None:
    """More writes follow a migration than a host can defer. A host that returns becomes ready, and has all of them by then."""
    first, second = cluster(workspace, 2, 1_500)
    second.terminate()
    client = first.client()
    client.execute(*RECIPE)
    client.execute("UPDATE users SET name = 'changed' WHERE id = 1")
    for _ in range(4_500):
        client.execute("INSERT INTO users (name) VALUES ('later')")
    second.start()
    wait_until(lambda: second.client().request("GET", "/v1/ready").status == 200, 120, "the host is ready")
    check_equal(second.client().scalar("SELECT count(name) FROM users"), 6_000, "its rows")


def test_positions_cover_ddl(workspace: Workspace) -> None:
    """A query that waits for the version of a DDL statement finds its table or column."""
    first, second = cluster(workspace, 2, 1)
    for number in range(10):
        table = (f"CREATE TABLE t{number} (a)", f"SELECT a FROM t{number}")
        column = (f"ALTER TABLE users ADD c{number}", f"SELECT c{number} FROM users")
        for statement, query in (table, column):
            result = first.client().transact([statement]).json
            answer = second.client().request("POST", f"/v1/queries?after={result['actor_id']}:{result['version']}", json.dumps(query))
            check(answer.status == 200 and "error" not in answer.text, f"{query}: {answer.text}")


def test_positions_cover_rebuilds(workspace: Workspace) -> None:
    """Such a query also finds a column that a large table gets only with its online rebuild."""
    first, second = cluster(workspace, 2, 30_000)
    second.terminate()
    result = first.client(60).transact(["ALTER TABLE users ADD twice AS (2 * id) STORED"]).json
    path = f"/v1/queries?after={result['actor_id']}:{result['version']}"
    answer = second.start().client(60).request("POST", path, json.dumps("SELECT max(twice) FROM users"))
    check(answer.status == 200 and "[60000]" in answer.text, f"the new column: {answer.text}")


def test_conversion_without_a_host(workspace: Workspace) -> None:
    """The converting host reports the write of a host that it could not reach, and none of that host's later writes."""
    check_missed_write(workspace, ["ALTER TABLE users ALTER name TYPE INTEGER", "UPDATE users SET name = length(name)"])


def test_replaced_column_without_a_host(workspace: Workspace) -> None:
    """The same holds if a copy takes the name of a column that is kept."""
    check_missed_write(workspace, [
        "ALTER TABLE users ADD tmp", "UPDATE users SET tmp = name", "ALTER TABLE users RENAME name TO old_name",
        "ALTER TABLE users RENAME tmp TO name"])


def check_missed_write(workspace: Workspace, conversion: list[str]) -> None:
    first, second = cluster(workspace, 2, 3)
    first.terminate()
    second.client().execute("INSERT INTO users VALUES (7, 'missed')")
    second.terminate()
    first.configure("gossip", "strict_readiness = false")
    first.start()
    wait_until(lambda: first.client().transact(conversion).status == 200, 60, "the conversion", 0.2)
    second.start()
    wait_until(lambda: problems(second), 60, "the writer has the conversion", 0.2)
    second.client().execute("INSERT INTO users (id, name) VALUES (8, 5)")
    wait_for_users([first], 5)

    def keys(agent: Agent) -> list[list[str]]:
        return [json.loads(line)["key"] for line in agent.cli("schema", "unseen", "--json").stdout.splitlines()]

    wait_until(lambda: keys(first) == keys(second) == [["7"]], 30, "both hosts report the missed write alone", 0.5)


@nightly
@cpu_bound
@time_limit(900)
def test_many_migrations_without_a_host(workspace: Workspace) -> None:
    """Migrations are refused before their records displace the one that an absent host needs, and run again when it is back."""
    first, second = cluster(workspace, 2, 3)
    first.terminate()
    second.client().execute("INSERT INTO users VALUES (7, 'missed')")
    second.terminate()
    first.configure("gossip", "strict_readiness = false")
    first.start()
    client = first.client()

    def migrate(sql: str) -> str:
        answer = client.request("POST", "/v1/transactions?migration=force", json.dumps([sql]))
        return "" if answer.status == 200 else answer.text

    wait_until(lambda: not migrate("UPDATE users SET name = upper(name)"), 60, "the first migration", 0.2)
    refusal = next(filter(None, (migrate(f"INSERT INTO done VALUES ({number})") for number in range(4_096))), "")
    check("bring the host back" in refusal, f"the refusal: {refusal}")
    second.start()
    wait_until(lambda: not migrate("INSERT INTO done VALUES (-1)"), 300, "a migration after the host's return", 1)
    wait_until(lambda: "users  (7)" in second.cli("schema", "unseen").stdout, 60, "the missed write is reported", 1)


def test_unreachable_host(workspace: Workspace) -> None:
    """A migration names the host that it could not reach. That host's writes are reported, printed and dismissed."""
    agents = first, second = cluster(workspace, 2, 3)
    first.terminate()
    second.client().execute("INSERT INTO users VALUES (7, 'it''s new')", "DELETE FROM users WHERE id = 2")
    second.terminate()
    first.start()
    wait_until(lambda: "set gossip.strict_readiness = false" in first.client().transact(RECIPE).text, 60, "the override is named", 0.2)
    first.terminate()
    first.configure("gossip", "strict_readiness = false")
    first.configure("db", 'migrations = "all-hosts"')
    first.start()
    wait_until(lambda: "cannot be reached and db.migrations" in first.client().transact(RECIPE).text, 60, "the refusal", 0.2)
    first.terminate()
    first.edit('"all-hosts"', '"reachable-hosts"')
    first.start()
    answer = wait_until(lambda: (answer := first.client().transact(RECIPE)).status == 200 and answer, 60, "the migration", 0.2)
    check("went ahead without" in answer.text and f":{second.gossip_port}" in answer.text, f"the notice: {answer.text}")
    second.start()
    wait_until(lambda: all(problems(agent) for agent in agents), 60, "both hosts report the writes", 0.2)
    first.cli("status", "--check", expect=3)
    writes = [json.loads(line) for line in first.cli("schema", "unseen", "--json").stdout.splitlines()]
    found = sorted((write["table"], write["key"], write["deleted"], write["values"]) for write in writes)
    check_equal(found, [("users", ["2"], True, {}), ("users", ["7"], False, {"name": "'it''s new'"})], "the unseen writes")
    check("users  (7)  name = 'it''s new'" in second.cli("schema", "unseen").stdout, "the writes as text")
    first.cli("schema", "dismiss", "no-such-change", expect=1)
    check_equal(first.cli("schema", "dismiss", writes[0]["change"]).stdout, "dismissed 2 unseen writes\n", "the dismissal")
    wait_until(lambda: not any(problems(agent) for agent in agents), 60, "the problem is gone on both hosts", 0.2)


@cpu_bound
@time_limit(300)
def test_alembic_at_every_replica(workspace: Workspace) -> None:
    """Three applications write continuously and run the same ten migrations at their start. Each runs once, and no write is lost."""
    hosts = postgres_clients.Pair(workspace, count=3)
    hosts.psql("CREATE TABLE users (id bigint PRIMARY KEY, name text)", "CREATE TABLE runs (migration integer)")
    fill(hosts.agents[0], 50_000)
    wait_for_users(hosts.agents, 50_000)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reports = list(pool.map(lambda node: json.loads(hosts.python("migrating_application.py", str(node), node=node)), range(3)))
    check_equal([report["failures"] for report in reports], [[], [], []], "the writers' errors")
    keys = sorted([*range(1, 50_001), *(key for report in reports for key in report["acknowledged"])])
    wait_for_users(hosts.agents, len(keys))
    for agent in hosts.agents:
        client = agent.client()
        wait_until(lambda client=client: client.query("SELECT * FROM alembic_version") == [["10"]], 60, "the last migration")
        check_equal(client.query("SELECT migration FROM runs ORDER BY 1"), [[number] for number in range(1, 11)], "the migrations that ran")
        check_equal(client.query("SELECT name FROM roles ORDER BY 1"), [["admin"], ["reader"]], "the seeded rows")
        rows = client.query("SELECT id, first, last, status, CAST(credit AS REAL) FROM users ORDER BY id")
        wrong = [row for key, row in zip(keys, rows, strict=True) if row != [key, f"first{key}", f"last{key}", "new", 1.5 * (key <= 100)]]
        check_equal(wrong[:3], [], f"wrong rows at {agent.name}")
        check_equal(agent.cli("schema", "unseen").stdout, "", "the unseen writes")


def three_hosts(workspace: Workspace) -> postgres_clients.Pair:
    hosts = postgres_clients.Pair(workspace, count=3)
    hosts.psql(*TABLES, "INSERT INTO users (id, name) SELECT i, 'Name' FROM generate_series(1, 100) AS i")
    shared_schema.wait_for_content(hosts.agents, "the tables")
    return hosts


def unseen(agents: list[Agent]) -> str:
    return "".join(agent.cli("schema", "unseen").stdout for agent in agents)


@contextlib.contextmanager
def inserting(agents: list[Agent], keys: list[int]) -> Iterator[None]:
    """Each agent inserts users without a pause. `keys` gets the acknowledged ones."""
    stop = threading.Event()

    def write(number: int) -> None:
        client, key = agents[number].client(60), 1_000_000 * (number + 1)
        while not stop.is_set():
            key += 1
            client.execute(f"INSERT INTO users (id, name) VALUES ({key}, 'new')")
            keys.append(key)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, number) for number in range(len(agents))]
        try:
            wait_until(lambda: len(keys) > 10, 60, "the first writes")
            yield
        finally:
            stop.set()
        for writer in writers:
            writer.result()


def test_without_ddl(workspace: Workspace) -> None:
    """Three hosts run a migration without DDL at once. It takes effect once."""
    agents = three_hosts(workspace).agents
    migration = ["INSERT INTO credits (owner) SELECT id FROM users", "INSERT INTO alembic_version VALUES ('1')"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        statuses = sorted(pool.map(lambda agent: agent.client(60).transact(migration).status, agents))
    check_equal(statuses, [200, 500, 500], "the responses")
    shared_schema.wait_for_content(agents, "the credits")
    check_equal(agents[0].client().scalar("SELECT count(*) FROM credits"), 100, "the credits")


def test_first_attempt_under_writes(workspace: Workspace) -> None:
    """Transaction blocks that begin with a drop, a conversion or a rename succeed at once, and so do declared ones."""
    hosts = three_hosts(workspace)
    keys: list[int] = []
    with inserting(hosts.agents[1:], keys):
        for number, change in enumerate(["DROP COLUMN spare", "ALTER price TYPE numeric(10, 2)", "RENAME price TO cost", "ADD extra text"]):
            hosts.psql("BEGIN", f"ALTER TABLE users {change}", f"INSERT INTO alembic_version VALUES ('{number}')", "COMMIT")
        hosts.psql(
            "SET patina.migration = on", "BEGIN", "SELECT count(*) FROM users", "ALTER TABLE users ADD copy text",
            "UPDATE users SET copy = name", "COMMIT")
    shared_schema.wait_for_content(hosts.agents, "the users")
    check_equal(hosts.agents[0].client().scalar("SELECT count(*) FROM users"), 100 + len(keys), "the users")
    check_equal(unseen(hosts.agents), "", "the unseen writes")


def test_outdated_read(workspace: Workspace) -> None:
    """A block that has read a table before its lease fails if another host has changed that table, and the hint names the setting."""
    hosts = three_hosts(workspace)
    script = (
        f"BEGIN;\nSELECT count(*) FROM users;\n\\! psql -p {hosts.ports[1]} -Xqc 'DELETE FROM users WHERE id = 1'\n"
        "INSERT INTO alembic_version VALUES ('1');\nCOMMIT;\n")
    (workspace.directory / "migration.sql").write_text(script)
    errors = hosts.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=verbose", "-f", "migration.sql", expect=3).stderr
    check("40001" in errors and "patina.migration" in errors, f"the error: {errors}")


def test_unrelated_ddl_after_read(workspace: Workspace) -> None:
    """Another session's DDL between a block's read and its drop is no conflict, whether it runs on this host or on another."""
    hosts = three_hosts(workspace)
    with contextlib.closing(postgres_server.session(hosts.ports[0])[0]) as session:
        for node, column in enumerate(["spare", "price"]):
            check("ERROR" not in converse(session, "BEGIN; SELECT count(*) FROM users"), "the read")
            hosts.psql(f"CREATE TABLE added{node} (a int)", node=node)
            shared_schema.wait_for_content(hosts.agents, "the new table")
            answer = converse(session, f"ALTER TABLE users DROP {column}; COMMIT")
            check("ERROR" not in answer, f"the drop after DDL on host {node}: {answer}")


def test_first_migration_keeps_updates(workspace: Workspace) -> None:
    """Streams of a table's updates report the rows of the cluster's first migration, if that has no DDL."""
    agents = three_hosts(workspace).agents
    streams = []
    for agent in agents:
        connection = agent.client().connection
        connection.request("POST", "/v1/updates/other")
        streams.append(connection.getresponse())
    agents[0].client().execute("INSERT INTO alembic_version VALUES ('1')", "INSERT INTO other VALUES (7)")
    check_equal([json.loads(stream.readline()) for stream in streams], [{"notify": ["update", [7]]}] * 3, "the events")


def test_unrelated_writes_after_read(workspace: Workspace) -> None:
    """A conversion that follows a read of the version table succeeds while other tables are written."""
    hosts = three_hosts(workspace)
    with inserting(hosts.agents[:1], []):
        for kind in ("text", "integer", "text"):
            conversion = f"ALTER TABLE credits ALTER owner TYPE {kind} USING owner::{kind}"
            hosts.psql("BEGIN", "SELECT * FROM alembic_version", conversion, "COMMIT")
    shared_schema.wait_for_content(hosts.agents, "the users")
    check_equal(unseen(hosts.agents), "", "the unseen writes")


def test_held_writes_take_no_slot(workspace: Workspace) -> None:
    """While an open migration holds more writes than the route has slots, a host still accepts a key, and then all those writes."""
    hosts = three_hosts(workspace)
    second = hosts.agents[1]
    second.client().execute("INSERT INTO consul_kv (key, value) VALUES ('first', '1')")
    with contextlib.closing(postgres_server.session(hosts.ports[0])[0]) as session, concurrent.futures.ThreadPoolExecutor(140) as pool:
        check("ERROR" not in converse(session, "BEGIN; ALTER TABLE users DROP spare"), "the migration is open")
        writes = []
        for key in range(140):
            writes.append(pool.submit(second.client(60).transact, [f"INSERT INTO other VALUES ({key})"]))
            second.client().execute(f"UPDATE consul_kv SET value = '{key}'")
        check(not any(write.done() for write in writes), "a write was not held")
        check("ERROR" not in converse(session, "COMMIT"), "the commit")
        check_equal({write.result().status for write in writes}, {200}, "the held writes")


@time_limit(180)
def test_isolated_host(workspace: Workspace) -> None:
    """A host that has lost its peers refuses a migration unless it is forced, and accepts additive DDL."""
    first, *others = three_hosts(workspace).agents
    for agent in others:
        agent.process.send_signal(signal.SIGSTOP)
    try:
        wait_until(lambda: first.client().request("GET", "/v1/ready?details=true").json["isolated"], 60, "the isolation", 0.2)
        migration = ["ALTER TABLE users DROP spare"]
        refusal = first.client().transact(migration).text
        check("this host is isolated" in refusal and "migration=force" in refusal, f"the refusal: {refusal}")
        first.client().execute("ALTER TABLE users ADD extra TEXT")
        forced = first.client().request("POST", "/v1/transactions?migration=force", json.dumps(migration))
        check(forced.status == 200 and "went ahead without" in forced.text, f"the forced migration: {forced.text}")
    finally:
        for agent in others:
            agent.process.send_signal(signal.SIGCONT)


def write_accounts(port: int, first_key: int, names: dict[int, str], stop: threading.Event) -> None:
    """Writes 50 rows a second, without a retry. It alternates between inserts and updates, and between statements and blocks."""
    due = time.monotonic()
    with contextlib.closing(postgres_server.session(port)[0]) as session:
        for number in itertools.count():
            # After a wait it catches up, but not on more than a second.
            due = max(due + 0.02, time.monotonic() - 1)
            if stop.wait(due - time.monotonic()):
                return
            key, name = first_key + number // 2, f"name {first_key + number}"
            sql = f"UPDATE accounts SET name = '{name}' WHERE id = {key}"
            if number % 2 == 0:
                sql = f"INSERT INTO accounts (id, name, cents) VALUES ({key}, '{name}', 7)"
            for statement in [sql] if number % 3 else ["BEGIN", sql, "COMMIT"]:
                answer = converse(session, statement)
                check("ERROR" not in answer and "UPDATE 0" not in answer, f"{statement}: {answer}")
            names[key] = name


def check_tool(workspace: Workspace, program: str, nodes: list[int]) -> None:
    """The program runs six migrations of a large table on these hosts, once and without a retry, while all three hosts write to it."""
    hosts, rows = postgres_clients.Pair(workspace, count=3, db='migrations = "all-hosts"'), 10_001
    interpreter = "ruby" if program.endswith(".rb") else workspace.root / ".venv/bin/python3"

    def migrate(last: int, node: int) -> None:
        hosts.run(interpreter, postgres_clients.PROGRAMS / "tools" / program, last, node=node)

    migrate(1, 0)
    hosts.psql(f"INSERT INTO accounts (id, name, cents) SELECT i, 'Name ' || i, 7 FROM generate_series(1, {rows}) AS i")
    shared_schema.wait_for_content(hosts.agents, "the accounts")
    stop, written = threading.Event(), [{}, {}, {}]
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        writers = [pool.submit(write_accounts, hosts.ports[node], 1_000_000 * (node + 1), written[node], stop) for node in range(3)]

        def wait_for_writes() -> None:
            goals = [len(names) + 25 for names in written]
            wait_until(lambda: all(len(written[node]) >= goals[node] or writers[node].done() for node in range(3)), 60, "further writes")

        try:
            wait_for_writes()
            list(pool.map(lambda node: migrate(7, node), nodes))
            wait_for_writes()
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    shared_schema.wait_for_content(hosts.agents, "the migrated tables")
    names = {key: f"name {key}" for key in range(1, rows + 1)} | written[0] | written[1] | written[2]
    client = hosts.agents[0].client()
    found = {row[0]: row[1:] for row in client.query("SELECT * FROM accounts")}
    expected = {key: [name, 7, "new!" if key <= 100 else "new"] for key, name in names.items()}
    check_equal([(key, found.get(key)) for key in found | expected if found.get(key) != expected.get(key)][:3], [], "the wrong accounts")
    check_equal(client.query("SELECT owner FROM credits ORDER BY 1"), [[key] for key in range(1, 101)], "the credits")
    check_equal(hosts.psql("SELECT cents FROM accounts WHERE id = 1", node=2), "7.00", "a converted value")
    check_equal(unseen(hosts.agents), "", "the unseen writes")


@nightly
@time_limit(300)
def test_django_under_writes(workspace: Workspace) -> None:
    """Django's migrations succeed at their first attempt and take effect once, and no write fails or is lost."""
    check_tool(workspace, "with_django.py", [1])


@nightly
@time_limit(300)
def test_alembic_under_writes(workspace: Workspace) -> None:
    """The same holds for Alembic, which runs on all three hosts at once."""
    check_tool(workspace, "with_alembic.py", [0, 1, 2])


@nightly
@time_limit(300)
def test_active_record_under_writes(workspace: Workspace) -> None:
    """The same holds for ActiveRecord."""
    check_tool(workspace, "with_active_record.rb", [1])
