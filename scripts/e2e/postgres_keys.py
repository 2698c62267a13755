"""Equal values are one key in columns that were declared on the PostgreSQL port. `postgres_histories` compares many more cases."""

import json

from histories.sessions import Session
from postgres_server import Server
from support import Client, Workspace, check, check_equal, cpu_bound, nightly, wait_until
from support.old_keys import as_earlier_release


def start(workspace: Workspace, name: str = "ash", *peers: Server) -> Server:
    agent = Server(workspace, name, *peers, pg='lease_timeout = "60s"', shared=True)
    agent.configure("db", 'constraints = "local"')
    return agent.start()


def expect(session: Session, *steps: str | tuple[str, object]) -> None:
    """Each step is a statement that succeeds, or a pair of a statement and its SQLSTATE or rows."""
    for step in steps:
        sql, wanted = (step, "") if isinstance(step, str) else step
        answer = session.run(sql)
        check_equal(answer.code if isinstance(wanted, str) or answer.code else answer.rows, wanted, f"{sql} ({answer.message})")


def refusal(client: Client, sql: str) -> str:
    """The message of a write over HTTP that must violate a constraint."""
    answer = client.transact([sql])
    check_equal(answer.headers.get("patina-error-code"), "constraint_failed", f"{sql}: {answer.text}")
    return answer.text


def test_http_writes_the_spelling_of_the_port(workspace: Workspace) -> None:
    """Another spelling of a key is refused with the right one. Other columns, and tables in SQLite's dialect, take any."""
    agent = start(workspace)
    session, client = Session(agent.port), agent.client()
    uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
    for number, (type_name, other, own) in enumerate([
        ("timestamptz", "'2024-01-02T03:04:05Z'", "'2024-01-02 03:04:05+00:00'"), ("uuid", f"'{uuid.upper()}'", f"'{uuid}'"),
        ("numeric(20,2)", "1.5", "'1.50'"), ("char(3)", "'a'", "'a  '"), ("boolean", "'true'", "1"), ("interval", "'P1D'", "'1 day'"),
        ("time", "'03:04:05.50'", "'03:04:05.5'"), ("real", "0.10000000149011612", "0.1"), ("jsonb", "'[1,2]'", "'[1, 2]'"),
        ("inet", "'10.0.0.1/32'", "'10.0.0.1'"),
    ]):
        table = f"t{number}"
        session.rows(f"CREATE TABLE {table} (n int, k {type_name}, u {type_name} UNIQUE, free {type_name}, PRIMARY KEY (n, k))")
        for values in (f"{other}, NULL", f"{own}, {other}"):
            message = refusal(client, f"INSERT INTO {table} VALUES (1, {values}, NULL)")
            check(f"write the value as {own}" in message, f"{type_name}: {message}")
        client.execute(f"INSERT INTO {table} VALUES (1, {own}, {own}, {other})")
        refusal(client, f"UPDATE {table} SET k = {other}")
    client.execute("CREATE TABLE plain (at TIMESTAMPTZ NOT NULL PRIMARY KEY)", "INSERT INTO plain VALUES ('2024-01-02T03:04:05Z')")


def test_equal_values(workspace: Workspace) -> None:
    """Primary and foreign keys compare numbers and padded texts by value, and each row keeps its scale."""
    agent = start(workspace)
    expect(
        Session(agent.port),
        "CREATE TABLE n (no numeric PRIMARY KEY, v int); INSERT INTO n VALUES (7.0, 1)", ("INSERT INTO n VALUES (7, 2)", "23505"),
        ("INSERT INTO n VALUES (7.00, 3) ON CONFLICT (no) DO UPDATE SET v = excluded.v RETURNING *", [["7.0", "3"]]),
        ("INSERT INTO n VALUES (7, 4), (7.00, 5) ON CONFLICT (no) DO UPDATE SET v = excluded.v", "21000"),
        "CREATE TABLE p (a numeric(10,0) PRIMARY KEY, b numeric(20,2) UNIQUE, c char(5) UNIQUE); INSERT INTO p VALUES (3, 1.5, 'ab')",
        "CREATE TABLE c (a numeric REFERENCES p, b numeric(10,2) REFERENCES p (b), c varchar(5) REFERENCES p (c) ON UPDATE CASCADE)",
        "INSERT INTO c (a) VALUES (3.0)", ("DELETE FROM p", "23503"), "INSERT INTO c (b, c) VALUES (1.5, 'ab')",
        ("UPDATE p SET c = 'x'; SELECT c FROM c WHERE a IS NULL", [["x"]]),
        "CREATE TABLE i (k interval(3) PRIMARY KEY); INSERT INTO i VALUES ('1 day')", ("INSERT INTO i VALUES ('24 hours')", "23505"),
        "CREATE TABLE later (a numeric); INSERT INTO later VALUES (1), (1.0)", ("ALTER TABLE later ADD UNIQUE (a)", "23505"))
    check_equal(json.loads(agent.cli("schema", "status", "--json").stdout)["violations"], [], "the report")
    client = agent.client()
    refusal(client, "INSERT INTO n VALUES (7, 6)")
    client.execute("INSERT OR IGNORE INTO n VALUES (7, 6)", "INSERT OR REPLACE INTO n VALUES ('7.000', 7)")
    check_equal(client.query("SELECT * FROM n"), [["7.000", 7]], "the replaced row")


def test_actions_follow_the_types(workspace: Workspace) -> None:
    """CASCADE assigns as the child's type requires, and SET DEFAULT never stores NULL in place of a default that it cannot compute."""
    expect(
        Session(start(workspace).port),
        "CREATE TABLE p (id bigint PRIMARY KEY); INSERT INTO p VALUES (1), (2), (3), (4); CREATE SEQUENCE s",
        "CREATE TABLE c (p smallint DEFAULT 1 + 1 REFERENCES p ON UPDATE CASCADE ON DELETE SET DEFAULT); INSERT INTO c VALUES (1)",
        ("UPDATE p SET id = 100000 WHERE id = 1", "22003"), ("DELETE FROM p WHERE id = 1; TABLE c", [["2"]]),
        "CREATE TABLE e (p bigint DEFAULT sqrt(4) REFERENCES p ON DELETE SET DEFAULT); INSERT INTO p VALUES (5); INSERT INTO e VALUES (5)",
        ("DELETE FROM p WHERE id = 5; TABLE e", [["2"]]),
        "CREATE TABLE d (p bigint DEFAULT nextval('s') REFERENCES p ON DELETE SET DEFAULT); INSERT INTO d VALUES (3)",
        ("DELETE FROM p WHERE id = 3", "0A000"), "DELETE FROM p WHERE id = 4", ("TABLE d", [["3"]]))


def test_two_cascades_into_one_row(workspace: Workspace) -> None:
    """Both references of a row follow their parents, also if they are its key, and so do the row's own children."""
    node = "INTEGER NOT NULL REFERENCES node ON UPDATE CASCADE"
    expect(
        Session(start(workspace).port),
        "CREATE TABLE node (id int PRIMARY KEY); INSERT INTO node VALUES (2), (3), (4)",
        f"CREATE TABLE edge (a {node}, b {node}, PRIMARY KEY (a, b)); INSERT INTO edge VALUES (2, 3), (2, 4)",
        "CREATE TABLE label (a int, b int, FOREIGN KEY (a, b) REFERENCES edge ON UPDATE CASCADE); INSERT INTO label VALUES (2, 3)",
        "SET patina.dialect = sqlite",
        f"CREATE TABLE packed (a {node}, b {node}, PRIMARY KEY (a, b)) WITHOUT ROWID",
        f"CREATE TABLE aliased (a {node} PRIMARY KEY, b {node})",
        "SET patina.dialect = postgres",
        "INSERT INTO packed VALUES (2, 3); INSERT INTO aliased VALUES (2, 3)",
        "UPDATE node SET id = id - 1",
        ("TABLE label UNION ALL TABLE packed UNION ALL TABLE aliased", [["1", "2"]] * 3),
        "UPDATE node SET id = id + 100",
        ("TABLE label UNION ALL TABLE packed UNION ALL TABLE aliased", [["101", "102"]] * 3),
        ("TABLE edge ORDER BY b", [["101", "102"], ["101", "103"]]))


def test_upsert_reuses_a_referenced_value(workspace: Workspace) -> None:
    """Children follow their parent to its new value, although the same statement gives the old one to a new row."""
    expect(
        Session(start(workspace).port),
        "CREATE TABLE p (id int PRIMARY KEY, code text UNIQUE); INSERT INTO p VALUES (1, 'a')",
        "CREATE TABLE c (a text REFERENCES p (code) ON UPDATE CASCADE, b text REFERENCES p (code) ON UPDATE SET NULL)",
        "INSERT INTO c VALUES ('a', 'a')",
        "INSERT INTO p VALUES (1, 'z'), (2, 'a') ON CONFLICT (id) DO UPDATE SET code = excluded.code",
        ("TABLE c", [["z", None]]))


def test_padded_references(workspace: Workspace) -> None:
    """A `bpchar` references a text without its trailing spaces, also after a change of type."""
    expect(
        Session(start(workspace).port),
        "CREATE TABLE p (a text PRIMARY KEY); INSERT INTO p VALUES ('a  '), ('b')",
        "CREATE TABLE c (a bpchar REFERENCES p); INSERT INTO c VALUES ('b ')", ("INSERT INTO c VALUES ('a  ')", "23503"),
        "CREATE TABLE d (a varchar(3) REFERENCES p); INSERT INTO d VALUES ('a  '), ('b')", ("ALTER TABLE d ALTER a TYPE char(3)", "23503"),
        "DELETE FROM d WHERE a <> 'b'", "ALTER TABLE d ALTER a TYPE char(3)", "ALTER TABLE d ALTER a TYPE text")


def test_type_change_of_a_referenced_key(workspace: Workspace) -> None:
    """It runs no action of a foreign key, and validates the references again."""
    expect(
        Session(start(workspace).port),
        "CREATE TABLE p (a numeric PRIMARY KEY); INSERT INTO p VALUES (1.5)",
        "CREATE TABLE c (a numeric REFERENCES p ON UPDATE SET NULL); INSERT INTO c VALUES (1.5)",
        ("ALTER TABLE p ALTER a TYPE numeric(30, 0)", "23503"), "ALTER TABLE p ALTER a TYPE numeric(30, 1)", ("TABLE c", [["1.5"]]),
        "CREATE TABLE u (a numeric(10, 2) UNIQUE); INSERT INTO u VALUES (1.5)",
        "CREATE TABLE d (a numeric(10, 2) REFERENCES u (a) ON UPDATE SET NULL); INSERT INTO d VALUES (1.5)",
        "ALTER TABLE u ALTER a TYPE numeric", ("TABLE d", [["1.50"]]), "UPDATE u SET a = 2", ("SELECT count(a) FROM d", [["0"]]),
        "CREATE TABLE f (a float8 UNIQUE, b float8 REFERENCES f (a)); INSERT INTO f VALUES (0.1, 0.1)",
        ("ALTER TABLE f ALTER a TYPE real", "23503"), ("ALTER TABLE f ALTER b TYPE real", "23503"),
        "ALTER TABLE f ALTER a TYPE real, ALTER b TYPE real", ("INSERT INTO f VALUES (1, 2)", "23503"))


def test_how_often_random_choices_are_made(workspace: Workspace) -> None:
    """A subquery chooses once, a LATERAL one for each outer row, and a condition for each joined row, whatever SQLite's plan is."""
    session = Session(start(workspace).port)
    expect(
        session,
        "CREATE TABLE t (id int PRIMARY KEY, w int); INSERT INTO t SELECT g, g % 7 FROM generate_series(1, 10) g",
        "CREATE TABLE u (id int PRIMARY KEY, t int); CREATE INDEX ON u (t); CREATE SEQUENCE s",
        "INSERT INTO u SELECT g, g % 10 + 1 FROM generate_series(1, 50) g")
    one, pairs = "(SELECT id FROM t ORDER BY random() LIMIT 1)", "(id, w) IN (SELECT id, w FROM t ORDER BY random() LIMIT 4)"
    lateral = "LATERAL (SELECT id FROM u b WHERE b.t = t.id ORDER BY random() LIMIT 1) x"
    link, half = "u.id = x.id AND u.t = t.id", "nextval('s') % 2 = 0"
    for sql, count in [
        (f"SELECT 1 FROM t WHERE {pairs}", 4), (f"UPDATE t SET w = w WHERE {pairs} RETURNING 1", 4),
        (f"DELETE FROM t WHERE {pairs} RETURNING 1", 4), (f"SELECT 1 FROM (SELECT t, count(*) FROM u GROUP BY t) g WHERE t = {one}", 1),
        ("SELECT DISTINCT k FROM (SELECT (SELECT random()) k FROM (SELECT id FROM t UNION ALL SELECT id FROM u) a) b", 1),
        (f"SELECT 1 FROM t, {lateral}, u WHERE {link}", 10), (f"SELECT 1 FROM t CROSS JOIN {lateral} JOIN u ON {link}", 10),
        ("SELECT DISTINCT k FROM t, LATERAL (SELECT gen_random_uuid() k, t.id) x, generate_series(1, 3)", 10),
        (f"UPDATE u SET t = 0 FROM t, {lateral} WHERE {link} RETURNING 1", 10),
        (f"DELETE FROM u USING t, {lateral} WHERE {link} RETURNING 1", 10),
        (f"SELECT 1 FROM t, u WHERE t.id = 1 AND {half}", 25), (f"SELECT 1 FROM t JOIN u ON t.id = 1 AND {half}", 25),
        (f"SELECT 1 FROM (SELECT u.id FROM t, u WHERE t.id = 1) x WHERE {half}", 25),
        (f"UPDATE u SET t = 0 FROM t WHERE t.id = 1 AND {half} RETURNING 1", 25), (f"UPDATE u SET t = 0 WHERE {half} RETURNING 1", 25),
        (f"DELETE FROM u USING t WHERE t.id = 1 AND {half} RETURNING 1", 25), (f"DELETE FROM u WHERE {half} RETURNING 1", 25),
    ] * 5:
        expect(session, "BEGIN")
        answer = session.run(sql)
        check_equal(answer.code or len(answer.rows), count, f"{sql} ({answer.message})")
        expect(session, "ROLLBACK")


def test_volatile_with_queries(workspace: Workspace) -> None:
    """A statement is refused if it would evaluate a volatile query more or less often than PostgreSQL does."""
    session = Session(start(workspace).port)
    ids = "WITH ids AS (SELECT gen_random_uuid() id), a AS (SELECT id FROM ids), b AS (SELECT id FROM ids)"
    steps = "r(n, k) AS (SELECT 1, 0::float8 UNION ALL SELECT n + 1, x.k FROM r, {} x WHERE n < 5) SELECT DISTINCT k FROM r"
    expect(
        session,
        "CREATE TABLE p (id uuid PRIMARY KEY); CREATE TABLE c (id uuid PRIMARY KEY)",
        (f"{ids}, w AS (INSERT INTO p TABLE ids) INSERT INTO c TABLE ids", "0A000"),
        (f"{ids}, w AS (INSERT INTO p TABLE ids) INSERT INTO c TABLE b", "0A000"),
        (f"{ids}, w AS (INSERT INTO p TABLE a), z AS (INSERT INTO c TABLE b) SELECT 1", "0A000"),
        (f"{ids}, w AS (INSERT INTO p TABLE a) TABLE b", "0A000"),
        ("WITH RECURSIVE " + steps.format("(SELECT random() k)"), "0A000"),
        ("WITH RECURSIVE " + steps.format("LATERAL (SELECT random() k)"), "0A000"))
    for sql, count in [
        (f"{ids}, w AS (DELETE FROM p) TABLE a UNION TABLE b UNION TABLE ids", 1),
        (f"{ids}, w AS (INSERT INTO p TABLE a RETURNING id) INSERT INTO c TABLE w RETURNING id", 1),
        ("SELECT 1 FROM p JOIN c USING (id)", 1),
        ("WITH RECURSIVE " + steps.format("LATERAL (SELECT random() k, r.n m)"), 5),
        ("WITH RECURSIVE v AS (SELECT random() k), " + steps.format("(TABLE v)"), 2),
    ]:
        answer = session.run(sql)
        check_equal(answer.code or len(answer.rows), count, f"{sql} ({answer.message})")


def test_copy_of_a_child_before_its_parent(workspace: Workspace) -> None:
    session = Session(start(workspace).port)
    expect(session, "CREATE TABLE staff (id int PRIMARY KEY, boss int REFERENCES staff, note text)")
    # The rows between the child and its parent fill more than one batch.
    filler = [f"{number}\t\\N\t{'x' * 10_000}\n" for number in range(10, 3510)]
    for rows, code in ((["1\t2\t\n"], "23503"), (["1\t2\t\n", *filler], "23503"), (["1\t2\t\n", *filler, "2\t\\N\t\n"], "")):
        session.send("COPY staff FROM STDIN")
        for row in rows:
            session.connection.send({"t": "CopyData", "data": row})
        session.connection.send({"t": "CopyDone"})
        check_equal(session.receive().code, code, f"COPY of {len(rows)} rows")


def test_rollback_of_set_constraints(workspace: Workspace) -> None:
    expect(
        Session(start(workspace).port),
        "CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int REFERENCES p DEFERRABLE)",
        "BEGIN; SET CONSTRAINTS ALL DEFERRED; SAVEPOINT s; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO s",
        "INSERT INTO c VALUES (1)", "INSERT INTO p VALUES (1); COMMIT",
        "BEGIN; INSERT INTO p VALUES (2); SAVEPOINT s; SET CONSTRAINTS ALL DEFERRED; ROLLBACK TO s", ("INSERT INTO c VALUES (3)", "23503"))


def test_first_identity_after_a_restore_on_another_host(workspace: Workspace) -> None:
    ash = start(workspace)
    birch = start(workspace, "birch", ash)
    workspace.wait_for_members([ash, birch])
    first, second = Session(ash.port), Session(birch.port)
    expect(first, "CREATE TABLE a (id serial PRIMARY KEY); CREATE TABLE b (id serial); CREATE TABLE m (v int)", "INSERT INTO m VALUES (1)")
    wait_until(lambda: second.run("TABLE m").rows == [["1"]], 30, "the migration")
    expect(second, "INSERT INTO a SELECT generate_series(1, 30); INSERT INTO b TABLE a; SELECT setval('a_id_seq', 30)")
    wait_until(lambda: first.run("SELECT count(*) FROM b").rows == [["30"]], 30, "the rows")
    expect(first, ("INSERT INTO a DEFAULT VALUES RETURNING id", [["31"]]), ("SELECT nextval(pg_get_serial_sequence('b', 'id'))", [["31"]]))


def test_recursive_union_of_equal_values(workspace: Workspace) -> None:
    query = "WITH RECURSIVE r(n) AS (SELECT '{1}'::{0} UNION SELECT '{2}'::{0} FROM r) SELECT count(*) FROM r".format
    expect(
        Session(start(workspace).port),
        (query("interval", "1 day", "24 hours"), "0A000"), (query("jsonb", "[1]", "[1.0]"), "0A000"),
        (query("jsonb", '[10, "1.0"]', "[1.5]"), [["2"]]), (query("int[]", "{1}", "{1}"), [["1"]]))


def test_rows_of_earlier_releases(workspace: Workspace) -> None:
    """Such a row keeps its key, upserts and foreign keys find it, and converting its spelling runs no action."""
    agent = start(workspace)
    session, client, time = Session(agent.port), agent.client(), "'2024-01-02T03:04:05Z'"
    session.rows("CREATE TABLE rd (dev int, at timestamptz, v int, PRIMARY KEY (dev, at))")
    client.execute(*as_earlier_release(f"INSERT INTO rd VALUES (1, {time}, 1)", "rd", "at", "timestamp with time zone"))
    upsert = f"INSERT INTO rd VALUES (1, {time}, 2) ON CONFLICT (dev, at) DO UPDATE SET v = v + 1"
    expect(session, upsert.replace("v + 1", "excluded.v"), (f"INSERT INTO rd VALUES (1, {time}, 9)", "23505"))
    client.execute(upsert)
    check_equal(client.query("SELECT * FROM rd"), [[1, time.strip("'"), 3]], "the row after both upserts")
    expect(
        session, "CREATE UNIQUE INDEX ON rd (at)",
        "CREATE TABLE note (dev int, at timestamptz, FOREIGN KEY (dev, at) REFERENCES rd ON UPDATE SET NULL)",
        f"INSERT INTO note VALUES (1, {time})", ("DELETE FROM rd", "23503"), ("UPDATE rd SET at = at; SELECT dev FROM note", [["1"]]))
    check_equal(json.loads(agent.cli("schema", "status", "--json").stdout)["violations"], [], "the report")
    check_equal(client.scalar("SELECT at FROM rd"), "2024-01-02 03:04:05+00:00", "the converted key")


@nightly
@cpu_bound
def test_more_old_spellings_than_fit_in_memory(workspace: Workspace) -> None:
    """Old keys are found before and after the list of their spellings overflows, and a rollback loses none."""
    agent = start(workspace)
    session, client = Session(agent.port), agent.client()
    session.rows("CREATE TABLE rd (at timestamptz PRIMARY KEY)")
    for first in range(0, 300_000, 50_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 49_999})"
        rows = f"{numbers} INSERT INTO rd SELECT strftime('%Y-%m-%dT%H:%M:%SZ', i, 'unixepoch') FROM n"
        client.execute(*as_earlier_release(rows, "rd", "at", "timestamp with time zone"))
        expect(
            session, "BEGIN; DELETE FROM rd WHERE at = to_timestamp(7); INSERT INTO rd VALUES (to_timestamp(7)); ROLLBACK",
            *((f"INSERT INTO rd VALUES (to_timestamp({old}))", "23505") for old in (7, first + 49_999)),
            f"INSERT INTO rd VALUES (to_timestamp({first}.5))")


def test_old_spellings_of_every_kind(workspace: Workspace) -> None:
    """A host finds the keys that it has merged in any spelling, also after it has searched the column before."""
    ash = start(workspace)
    uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
    kinds = [
        ("jsonb", "'1'", """'{"b":1,"a":2}'""", """'{"a": 2, "b": 1}'"""), ("text[]", "'{}'", """'["a", "b"]'""", "'{a,b}'"),
        ("uuid", f"'{uuid[:-1]}2'", f"'{uuid.upper()}'", f"'{uuid}'"), ("boolean", "false", "'true'", "true"),
        ("interval", "'1 s'", "'P1D'", "'24 hours'"),
    ]
    for number, (type_name, *_) in enumerate(kinds):
        ash.psql(f"CREATE TABLE p{number} (k {type_name} PRIMARY KEY, v int)")
        ash.psql(f"CREATE TABLE c{number} (k {type_name} REFERENCES p{number} ON DELETE CASCADE)")
    birch = start(workspace, "birch", ash)
    wait_until(lambda: birch.client().transact([f"DELETE FROM c{len(kinds) - 1}"]).status == 200, 60, "the peer has the tables")
    session, client = Session(birch.port), birch.client()
    for number, (type_name, first, old, own) in enumerate(kinds):
        parent, child = f"p{number}", f"c{number}"
        ash.client().execute(*as_earlier_release(f"INSERT INTO {parent} VALUES ({old}, 1)", parent, "k", type_name))
        wait_until(lambda parent=parent: client.scalar(f"SELECT count(*) FROM {parent}") == 1, 60, "the row is merged")
        writes = [
            f"INSERT INTO {parent} VALUES ({own}, 3) ON CONFLICT (k) DO UPDATE SET v = excluded.v", f"INSERT INTO {child} VALUES ({own})"]
        if type_name in ("uuid", "boolean"):
            for sql in writes:
                answer = session.run(sql)
                check(answer.code == "23514" and "convert the column over HTTP" in answer.message, f"{sql}: {answer}")
            client.execute(f"UPDATE {parent} SET k = {own}")
        expect(
            session, f"INSERT INTO {parent} VALUES ({first}, 0)", (f"INSERT INTO {parent} VALUES ({own}, 2)", "23505"), *writes,
            (f"SELECT v FROM {parent} ORDER BY v", [["0"], ["3"]]))
        client.execute(f"DELETE FROM {parent} WHERE v = 3")
        check_equal(client.scalar(f"SELECT count(*) FROM {child}"), 0, f"the children of the {type_name}")
    # Without a change of the schema in between, only the merge itself can tell the peer about the spelling.
    ash.psql("INSERT INTO p4 VALUES ('1 mon', 4)")
    wait_until(lambda: client.scalar("SELECT max(v) FROM p4") == 4, 60, "the interval is merged")
    expect(session, ("INSERT INTO p4 VALUES ('30 days', 5)", "23505"))
    expect(session, "BEGIN", "ALTER TABLE p4 ADD w int", "COMMIT", "BEGIN", "DELETE FROM p4", "INSERT INTO p4 VALUES ('2 s')", "ROLLBACK")
    expect(session, ("INSERT INTO p4 VALUES ('30 days', 5)", "23505"))
    expect(
        session, "BEGIN", "DELETE FROM p4", "SAVEPOINT s", "CREATE TABLE z (a int)", "ROLLBACK TO s", "INSERT INTO p4 VALUES ('2 s')",
        "ROLLBACK", ("INSERT INTO p4 VALUES ('30 days', 5)", "23505"))


def test_column_that_becomes_a_key(workspace: Workspace) -> None:
    """The spellings that HTTP has stored in a plain column are found once it is a key."""
    agent = start(workspace)
    session, document = Session(agent.port), """'{"a":1}'"""
    session.rows("CREATE TABLE p (k jsonb); CREATE TABLE c (k jsonb)")
    agent.client().execute(f"INSERT INTO p VALUES ({document})", f"INSERT INTO c VALUES ({document})")
    expect(
        session, "ALTER TABLE p ADD UNIQUE (k); ALTER TABLE c ADD FOREIGN KEY (k) REFERENCES p (k)",
        (f"INSERT INTO p VALUES ({document})", "23505"), ("DELETE FROM p", "23503"), "UPDATE p SET k = k", ("DELETE FROM p", "23503"))


def test_merged_duplicates(workspace: Workspace) -> None:
    """Hosts merge equal keys in two spellings and report them. Deleting one of the rows leaves the children to the other."""
    ash = start(workspace)
    ash.psql("CREATE TABLE n (no numeric PRIMARY KEY); CREATE TABLE c (no numeric REFERENCES n ON DELETE CASCADE)")
    birch = start(workspace, "birch", ash)
    wait_until(lambda: birch.client().transact(["DELETE FROM c"]).status == 200, 60, "the peer has the tables")
    birch.terminate(60)
    ash.psql("INSERT INTO n VALUES (7)")
    ash.terminate(60)
    birch.start().psql("INSERT INTO n VALUES (7.0)")
    ash.start()
    wait_until(lambda: all(host.client().scalar("SELECT count(*) FROM n") == 2 for host in (ash, birch)), 60, "both rows are merged")

    def violations() -> list[object]:
        return [(found["constraint"], found["keys"]) for found in json.loads(ash.cli("schema", "status", "--json").stdout)["violations"]]

    check_equal(violations(), [("n_pkey", ["'7'", "'7.0'"])], "the report")
    check("patina exec" in ash.cli("schema", "status").stdout, "the advice")
    check("n_pkey" in ash.cli("debug", "db", "violations").stdout, "the report from the file")
    ash.psql("INSERT INTO c VALUES (7.0)")
    ash.cli("exec", "DELETE FROM n WHERE no = '7.0'")
    check_equal((violations(), ash.psql("SELECT * FROM n, c")), ([], "7|7.0"), "the state after the repair")
