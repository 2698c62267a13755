"""DB-API 2.0 by its public compliance suite and by what it promises of transactions; SQLAlchemy and pandas over it."""

import copy
import datetime
import pathlib
import sqlite3
import unittest
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import dbapi20
import numpy
import pandas
import pytest
import sqlalchemy as sa
from sqlalchemy import orm
from stand_ins import Stage, loses, passes

from patina_client import Client, Reconnect, dbapi
from patina_client.testing import LocalAgent
from pytest_patina import Cluster

SCHEMA = """
CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT NOT NULL DEFAULT '', at DATETIME, data BLOB);
CREATE INDEX notes_text ON notes (text);
CREATE TABLE dbapi20test_booze (id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE dbapi20test_barflys (id INTEGER PRIMARY KEY, name TEXT, drink TEXT);
CREATE TABLE "key""s" (id INTEGER NOT NULL PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE strictly (id INTEGER NOT NULL PRIMARY KEY, number INTEGER) STRICT;
"""
INSERT = "INSERT INTO notes (id, text) VALUES (?, 'a')"

sa.dialects.registry.register("patina", "patina_client.sqlalchemy", "PatinaDialect")  # Where the package is installed, it does so.


@pytest.fixture(scope="module")
def local() -> Iterator[LocalAgent]:
    with LocalAgent(SCHEMA) as agent:
        yield agent


@pytest.fixture
def client(local: LocalAgent) -> Iterator[Client]:
    with Client(local.url) as client:
        client.execute("DELETE FROM notes")
        yield client


def ids(client: Client) -> list[int]:
    return [number for (number,) in client.query("SELECT id FROM notes ORDER BY id")]


@pytest.mark.parametrize(
    ("query", "parameters"),
    [
        ("SELECT :a, :b", {"a": 1}),
        ("SELECT :a", {}),
        ("SELECT :a, ?", {"a": 1}),
        ("SELECT :a", {"a": 1, "unused": object()}),
        ("SELECT 1", {"a": 1}),
        ("SELECT :a, @a, $a, :a, :A, :\u00e4\u20ac, :1", {"a": 1, "A": 2, "\u00e4\u20ac": 3, "1": 4}),
        ("SELECT ':b''?', :a AS \"@c\", 2 AS d$e, 3 AS [:f], 4 AS `?` -- :g\n /* :h */", {"a": 1}),
        ("SELECT $a::b(c), :x", {"a::b(c)": 1, "x": 2}),
        ("SELECT :a", defaultdict(int)),
    ],
)
def test_named_parameters_are_checked_as_by_sqlite3(local: LocalAgent, query: str, parameters: Any) -> None:
    def outcome(module: Any, address: str) -> object:
        with closing(module.connect(address)) as connection:
            try:
                return connection.execute(query, copy.copy(parameters)).fetchall()
            except module.ProgrammingError:
                return "refused"

    assert outcome(dbapi, local.url) == outcome(sqlite3, ":memory:")


def test_named_parameters_of_writes(local: LocalAgent, client: Client) -> None:
    with dbapi.connect(local.url) as connection:
        insert = "INSERT INTO notes (id) VALUES (:id)"
        connection.cursor().executemany(insert, [{"id": 1, "unused": 0}, {":id": 2}])
        with pytest.raises(dbapi.ProgrammingError, match=":id"):
            connection.cursor().executemany(insert, [{"id": 3}, {"other": 4}])
    assert ids(client) == [1, 2]


def test_lastrowid_is_none_without_rowids(local: LocalAgent, client: Client) -> None:
    with dbapi.connect(local.url, autocommit=True) as connection:
        for number, table in enumerate(['"key""s"', 'main . [KEY"S]', "/* INTO notes */ 'key\"s'"]):
            assert connection.execute(f"WITH a AS (SELECT ?) REPLACE INTO {table} SELECT * FROM a", [number]).lastrowid is None
        # A rowid may be the same as the one that the agent's connection had before.
        for table in ("notes", "main.`NOTES`", "main . 'notes'"):
            assert connection.execute(f"REPLACE INTO {table} (id) VALUES (last_insert_rowid())").lastrowid in ids(client)


def test_wrong_arguments_are_programming_errors(local: LocalAgent) -> None:
    with dbapi.connect(local.url) as connection:
        cursor: Any = connection.cursor()
        for parameters in (numpy.array([0]), numpy.array([1, 2]), pandas.Series([1]), 0):
            for statement in ("SELECT 1", "DELETE FROM notes"):
                with pytest.raises(dbapi.ProgrammingError, match="a sequence or a mapping"):
                    cursor.execute(statement, parameters)
        with pytest.raises(dbapi.ProgrammingError):
            cursor.executemany(INSERT, None)
        cursor.execute("VALUES (1), (2)")
        for size in (-1, 1.5, "1"):
            with pytest.raises(dbapi.ProgrammingError, match="number of rows"):
                cursor.fetchmany(size)
        assert (cursor.fetchmany(numpy.int64(1)), cursor.fetchmany(2**70)) == ([(1,)], [(2,)])
        assert cursor.execute("SELECT 9e999, typeof(9e999)").fetchall() == [(None, "real")]


NOT_FOR_US = {
    "test_description": "wants the type of a column without rows, which SQLite has not",
    "test_non_idempotent_close": "wants an error from the second close(), which PEP 249 does not",
    "test_nextset": "is for drivers to write that have several sets of rows",
    "test_setoutputsize": "is for drivers to write with which that has an effect",
}


@pytest.mark.parametrize("name", [name for name in dir(dbapi20.DatabaseAPI20Test) if name.startswith("test_") and name not in NOT_FOR_US])
def test_compliance(local: LocalAgent, name: str) -> None:
    class Case(dbapi20.DatabaseAPI20Test):  # type: ignore[misc]
        """Its tables are in the schema, with a key that its INSERTs do not name."""

        driver = dbapi
        connect_args = (local.url,)
        connect_kw_args = {"autocommit": True}  # noqa: RUF012
        ddl1 = xddl1 = "DELETE FROM dbapi20test_booze"
        ddl2 = xddl2 = "DELETE FROM dbapi20test_barflys"

    checked = dbapi.Connection._checked

    def with_columns(connection: dbapi.Connection, operation: str, rows: Any) -> Any:
        operation = operation.replace("booze values", "booze (name) values").replace("barflys values", "barflys (name, drink) values")
        return checked(connection, operation, rows)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(dbapi.Connection, "_checked", with_columns)
        case: unittest.TestCase = Case(name)
        case.debug()


def test_writes_are_gathered_until_the_commit(local: LocalAgent, client: Client) -> None:
    connection = dbapi.connect(local.url)
    params = [1]
    assert connection.execute(INSERT, params).rowcount == -1
    params[0] = 9
    connection.cursor().executemany(INSERT, [[2], [3]])
    assert ids(client) == []
    for unknowable in ("SELECT * FROM notes", "DELETE FROM notes RETURNING id"):
        with pytest.raises(dbapi.NotSupportedError, match="autocommit"):
            connection.execute(unknowable)
    with pytest.raises(dbapi.ProgrammingError, match="commit or roll back"):
        connection.autocommit = True
    connection.commit()
    assert ids(client) == [1, 2, 3]

    connection.execute("DELETE FROM notes")
    connection.rollback()
    connection.commit()
    connection.cursor().executemany(INSERT, [[4], [1]])
    with pytest.raises(dbapi.IntegrityError):
        connection.commit()
    with pytest.raises(dbapi.ProgrammingError, match="last commit has failed"):
        connection.commit()
    connection.rollback()
    connection.commit()
    connection.execute("DELETE FROM notes")
    connection.close()
    assert ids(client) == [1, 2, 3]


def test_autocommit_does_not_pretend_to_roll_back(local: LocalAgent, client: Client) -> None:
    with dbapi.connect(local.url, autocommit=True) as connection:
        connection.rollback()
        cursor = connection.execute("INSERT INTO notes (text) VALUES ('a') RETURNING id, text")
        assert (cursor.rowcount, cursor.fetchall(), ids(client)) == (1, [(cursor.lastrowid, "a")], [cursor.lastrowid])
        with pytest.raises(dbapi.NotSupportedError, match="nothing is rolled back"):
            connection.rollback()
        assert connection.execute(f"{INSERT} ON CONFLICT DO UPDATE SET text = 'b'", [cursor.lastrowid]).lastrowid is None
        assert [column[0] for column in connection.execute("SELECT id, text FROM notes WHERE 0").description or ()] == ["id", "text"]


@pytest.mark.parametrize(
    ("operation", "params", "kind"),
    [
        ("CREATE TABLE t (a)", (), dbapi.NotSupportedError),
        ("ROLLBACK", (), dbapi.NotSupportedError),
        ("SELECT * FROM absent", (), dbapi.ProgrammingError),
        ("DELETE FROM absent", (), dbapi.ProgrammingError),
        ("SELECT ?", (object(),), dbapi.ProgrammingError),
        (INSERT, (2**63,), dbapi.DataError),
        ("UPDATE notes SET text = 'a", (), dbapi.ProgrammingError),
        ("UPDATE notes SET text = length(1, 2)", (), dbapi.ProgrammingError),
        ("INSERT INTO notes (id) VALUES (1); INSERT INTO notes (id) VALUES (2)", (), dbapi.ProgrammingError),
        ("INSERT INTO notes (id) VALUES ('x')", (), dbapi.IntegrityError),
        ("INSERT INTO strictly VALUES (1, 'x')", (), dbapi.IntegrityError),
    ],
)
def test_errors(local: LocalAgent, operation: str, params: Any, kind: type[Exception]) -> None:
    with dbapi.connect(local.url, autocommit=True) as connection, pytest.raises(kind):
        connection.execute(operation, params)


def test_refused_ddl_spares_the_buffered_writes(local: LocalAgent, client: Client) -> None:
    with dbapi.connect(local.url) as connection:
        connection.execute("INSERT INTO notes (id) VALUES (1)")
        with pytest.raises(dbapi.NotSupportedError, match="schema files"):
            connection.execute("CREATE TABLE IF NOT EXISTS notes (id)")
    assert client.query("SELECT id FROM notes").all() == [(1,)]


def test_ddl_with_a_shared_schema() -> None:
    with Cluster(1) as cluster, dbapi.connect(cluster[0].url) as connection:
        for end in (connection.rollback, connection.commit):
            connection.execute("CREATE TABLE t (a)")
            connection.execute("INSERT INTO t VALUES (1)")
            end()
        connection.autocommit = True
        connection.execute("ALTER TABLE t ADD COLUMN b DEFAULT 2")
        assert connection.execute("SELECT a, b FROM t").fetchall() == [(1, 2)]
        with pytest.raises(dbapi.NotSupportedError, match="nothing is rolled back"):
            connection.rollback()

        engine, tables = sa.create_engine(cluster[0].url.replace("http", "patina")), sa.MetaData()
        sa.Table("users", tables, sa.Column("id", sa.Integer, primary_key=True), sa.Column("email", sa.Text, unique=True))
        sa.Table("posts", tables, sa.Column("id", sa.Integer, primary_key=True), sa.Column("by", sa.ForeignKey("users.id"), index=True))
        tables.create_all(engine)
        assert sa.inspect(engine).has_table("posts")
        tables.drop_all(engine)
        assert not sa.inspect(engine).has_table("posts")
        pandas.DataFrame({"a": [1, 2]}).to_sql("frame", engine)
        assert list(pandas.read_sql("frame", engine).a) == [1, 2]
        engine.dispose()


def test_lost_answers(common: Any, stage: Stage) -> None:
    resend = Reconnect(attempts=1, first_pause=0)
    with pytest.raises(dbapi.CommitUnknown), dbapi.connect(stage(loses, agent=common).url, resend=resend) as connection:
        connection.execute("INSERT INTO rows (id) VALUES (1)")
    with dbapi.connect(stage(loses, passes, agent=common).url, autocommit=True) as connection, pytest.raises(dbapi.RowsLost):
        connection.execute("DELETE FROM rows RETURNING zeroblob(70000)")


class Base(orm.DeclarativeBase):
    pass


class Note(Base):
    __tablename__ = "notes"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    text: orm.Mapped[str]
    at: orm.Mapped[datetime.datetime | None]
    data: orm.Mapped[bytes | None]


def engine_of(local: LocalAgent, **options: Any) -> sa.Engine:
    return sa.create_engine(local.url.replace("http", "patina"), **options)


def test_reflection_and_pandas(local: LocalAgent, client: Client) -> None:
    engine = engine_of(local)
    inspector = sa.inspect(engine)
    assert inspector.get_table_names() == ["dbapi20test_barflys", "dbapi20test_booze", 'key"s', "notes", "strictly"]
    assert [index["name"] for index in inspector.get_indexes("notes")] == ["notes_text"]
    notes = sa.Table("notes", sa.MetaData(), autoload_with=engine)
    assert ([column.name for column in notes.primary_key], type(notes.c.at.type)) == (["id"], sa.DATETIME)
    assert list(pandas.read_sql("SELECT id, text FROM notes", engine).columns) == ["id", "text"]
    frame = pandas.DataFrame({"id": [1, 2], "text": ["a", "é"], "at": pandas.to_datetime(["2027-01-31 12:00", None])})
    frame.to_sql("notes", engine, if_exists="append", index=False)
    pandas.testing.assert_frame_equal(pandas.read_sql("notes", engine, columns=list(frame)), frame, check_dtype=False)


def test_a_block_is_one_transaction(local: LocalAgent, client: Client) -> None:
    engine = engine_of(local)
    with orm.Session(engine) as session:
        session.add_all([Note(id=1, text="a", data=b"\x00"), Note(id=2, text="b")])
        session.commit()
        note = session.get_one(Note, 1)
        assert note.data == b"\x00"
        note.text = "changed"
        session.flush()
        session.rollback()
        assert note.text == "a"
    with engine.begin() as connection:
        connection.execute(sa.delete(Note).where(Note.id == 1))
        with connection.begin_nested() as inner:
            connection.execute(sa.delete(Note))
            inner.rollback()
        assert ids(client) == [1, 2]
    assert ids(client) == [2]


def test_a_failed_commit_is_not_that_of_the_next_block(local: LocalAgent, client: Client) -> None:
    engine = engine_of(local)
    with engine.connect() as connection:
        connection.exec_driver_sql(INSERT, [(1,), (1,)])
        with pytest.raises(sa.exc.IntegrityError):
            connection.commit()
    with engine.begin() as connection:
        assert connection.exec_driver_sql("SELECT id FROM notes").all() == []


def test_a_local_agent_is_not_configured_by_the_environment(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DB__PATH", str(tmp_path / "production.db"))
    with LocalAgent(SCHEMA):
        assert list(tmp_path.iterdir()) == []


def test_sqlalchemy_with_autocommit(local: LocalAgent, client: Client) -> None:
    with orm.Session(engine_of(local, isolation_level="AUTOCOMMIT")) as session:
        session.add(note := Note(text="a"))
        session.flush()
        assert ids(client) == [note.id]
        with pytest.warns(dbapi.Warning, match="nothing is rolled back"):
            session.rollback()


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("patina://", {"url": "http://127.0.0.1:8080/"}),
        (
            "patina://:secret@[::1]:1/db?verify=ca.pem&timeout=2",
            {"url": "https://[::1]:1/db", "token": "secret", "verify": "ca.pem", "timeout": 2},
        ),
        ("patina://?unix=/run/api.sock", {"url": "unix:/run/api.sock"}),
    ],
)
def test_urls(url: str, expected: dict[str, Any]) -> None:
    options = sa.create_engine(url).dialect.create_connect_args(sa.make_url(url))[1]
    assert {name: value for name, value in options.items() if value} == expected
