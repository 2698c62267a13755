"""DB-API 2.0 (PEP 249). An agent runs a transaction in one request and cannot keep one open, so there are two modes:

By default, writes and DDL are buffered. `commit` sends them as one transaction, and `rollback` discards them. Until the commit,
`rowcount` is -1, and a read or a write with RETURNING raises `NotSupportedError`.

With `autocommit`, each statement is committed immediately and has its rows, `rowcount` and `lastrowid`. A `rollback` that would have to
undo a write raises `NotSupportedError`.
"""

import builtins
import datetime
import operator
import sys
from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager
from itertools import chain, islice
from typing import Any, Self

from . import errors, messages, sql, values
from .addresses import DEFAULT_URL
from .client import Client
from .lines import RowReader
from .shapes import as_tuples
from .transactions import Transaction
from .values import Checked, Many, Parameters, Row
from .waiting import each, run

apilevel = "2.0"
threadsafety = 1
paramstyle = "qmark"
"""`:name` with a mapping works as well."""

sqlite_version_info = (3, 40, 0)
"""The oldest SQLite version that an agent can run with."""

GATHERED_STATEMENTS = 1_000_000
"""The most statements that a connection buffers for one commit. An agent's own limit is lower."""


class Warning(builtins.Warning):  # noqa: A001 - the name is PEP 249's
    """An operation did not have the effect that its name implies."""


class Error(errors.PatinaError):
    """The base of all DB-API errors. Its `__cause__` is the client's error, if there is one."""

    code: str | None = None
    """The agent's error code, such as `constraint_failed`; None if the agent sent none."""


class InterfaceError(Error):
    """The connection or the cursor is closed."""


class DatabaseError(Error):
    """The base of the errors that come from the database."""


class DataError(DatabaseError):
    """SQLite cannot store a value."""


class OperationalError(DatabaseError):
    """The agent is unreachable, or cannot run the statement now."""


class CommitUnknown(OperationalError, errors.OutcomeUnknown):
    """The transaction may or may not be committed. A rollback does not change that."""


class RowsLost(OperationalError, errors.RowsLost):
    """The statement is committed, but its rows are lost. After any error other than this and `CommitUnknown`, nothing has run."""


class IntegrityError(DatabaseError):
    """A constraint has failed."""


class InternalError(DatabaseError):
    """Never raised."""


class ProgrammingError(DatabaseError):
    """The statement or its parameters are wrong."""


class NotSupportedError(DatabaseError):
    """Agents do not support the operation. The message suggests an alternative."""


Date, Time, Timestamp, Binary = datetime.date, datetime.time, datetime.datetime, bytes
DateFromTicks, TimestampFromTicks = datetime.date.fromtimestamp, datetime.datetime.fromtimestamp


def TimeFromTicks(ticks: float) -> datetime.time:  # noqa: N802 - the name is PEP 249's
    return TimestampFromTicks(ticks).time()


STRING, BINARY, NUMBER, DATETIME, ROWID = "STRING", "BINARY", "NUMBER", "DATETIME", "ROWID"
"""In SQLite, values have types but result columns do not, so `description` reports None, as in `sqlite3`."""

_ERRORS_BY_CODE: dict[str, type[DatabaseError]] = {
    "bad_request": ProgrammingError,
    "syntax_error": ProgrammingError,
    "no_such_table": ProgrammingError,
    "no_such_column": ProgrammingError,
    "invalid_statement": ProgrammingError,
    "invalid_parameter": ProgrammingError,
    "constraint_failed": IntegrityError,
    "datatype_mismatch": IntegrityError,  # As in `sqlite3`.
    "limit_exceeded": DataError,
}
_WRONG_STATEMENT = ("no such ", "syntax error", "has no column", "parameter", "not allowed", "values for", "ambiguous", "incomplete input")


def _error_class(error: errors.RequestFailed) -> type[DatabaseError]:
    # Older agents send no code, or only "statement_failed". Their messages decide.
    if error.code not in (None, "statement_failed"):
        return _ERRORS_BY_CODE.get(str(error.code), OperationalError)
    if "constraint failed" in error.reason:
        return IntegrityError
    is_wrong = error.status == 400 or (error.status == 500 and any(words in error.reason for words in _WRONG_STATEMENT))
    return ProgrammingError if is_wrong else OperationalError


@contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except Error:
        raise
    except errors.OutcomeUnknown as error:
        unknown = CommitUnknown(str(error))
        unknown.key, unknown.agent = error.key, error.agent
        raise unknown from error
    except errors.RequestFailed as error:
        failed = _error_class(error)(str(error))
        failed.code = error.code
        raise failed from error
    except errors.PatinaError as error:
        raise OperationalError(str(error)) from error
    except TypeError as error:
        raise ProgrammingError(str(error)) from error
    except ValueError as error:
        raise DataError(str(error)) from error


def _matched(operation: str, rows: list[Parameters]) -> list[Parameters]:
    """Reduces each mapping to the statement's parameters. As in `sqlite3`, a missing name is an error and an extra one is ignored.

    The agent does the opposite in queries, for compatibility with Corrosion.
    """
    if not any(isinstance(row, Mapping) for row in rows):
        return rows
    names = sql.parameters(operation)
    return [{name: _value(row, name) for name in names} if isinstance(row, Mapping) else row for row in rows]


def _value(row: Mapping[str, Any], name: str) -> Any:
    if name.startswith("?"):
        raise ProgrammingError(f"the parameter {name} has no name: pass a sequence instead of a mapping")
    try:
        return row[name if name in row else name[1:]]
    except LookupError:
        raise ProgrammingError(f"the parameter {name} has no value: add {name[1:]!r} to the mapping") from None


def connect(url: str | Iterable[str] = DEFAULT_URL, *, autocommit: bool = False, **options: Any) -> "Connection":
    """The options are those of `Client`. Nothing is sent before the first statement."""
    return Connection(Client(url, **options), autocommit=autocommit)


class Connection:
    """As a context manager, it commits (or rolls back after an error) and then closes."""

    Warning, Error, InterfaceError, DatabaseError, DataError = Warning, Error, InterfaceError, DatabaseError, DataError
    OperationalError, IntegrityError, InternalError = OperationalError, IntegrityError, InternalError
    ProgrammingError, NotSupportedError = ProgrammingError, NotSupportedError

    def __init__(self, client: Client, *, autocommit: bool = False) -> None:
        self.client = client
        self.closed = False
        self._autocommit = autocommit
        self._gathered: list[Checked] = []
        self._count = 0
        """The number of statements, buffered or run, since the last commit or rollback."""
        self._has_failed = False
        """True if the last commit failed, and nothing was written or rolled back since."""
        self._is_schema_shared = False
        self._last: tuple[Transaction, ...] = ()
        """With several agents, the transactions that a read must wait for."""

    @property
    def autocommit(self) -> bool:
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        if value != self._autocommit:
            if self._gathered:
                raise ProgrammingError("statements are buffered: commit or roll back before changing autocommit")
            self._autocommit, self._count, self._has_failed = value, 0, False

    def cursor(self) -> "Cursor":
        self._check()
        return Cursor(self)

    def execute(self, operation: str, parameters: Parameters = ()) -> "Cursor":
        return self.cursor().execute(operation, parameters)

    def commit(self) -> None:
        """Raises the errors of the buffered statements. A failure empties the buffer, and a second commit then fails too."""
        self._check()
        if self._has_failed:
            raise ProgrammingError("the last commit has failed, and its statements are not kept: execute them again, or roll back")
        gathered, self._gathered, self._count = self._gathered, [], 0
        if gathered:
            self._has_failed = True
            self._run(gathered)
            self._has_failed = False

    def rollback(self) -> None:
        self._check()
        count, self._gathered, self._count, self._has_failed = self._count, [], 0, False
        if count and self._autocommit:
            raise NotSupportedError(f"nothing is rolled back: with autocommit, what {count} statement(s) have written is committed")

    def close(self) -> None:
        """Discards the buffered statements."""
        self.closed, self._gathered = True, []
        self.client.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            if kind is None and self._gathered:
                self.commit()
        finally:
            self.close()

    def _check(self) -> None:
        if self.closed:
            raise InterfaceError("the connection is closed")

    def _accepts_ddl(self) -> bool:
        """Asks the agent, so that a refusal comes from `execute` and spares the buffered writes. A shared schema stays shared."""
        if not self._is_schema_shared:
            session = self.client._session
            with _translated():
                try:
                    request = messages.details(session.timeout)
                    self._is_schema_shared = run(session.ask(request, messages.read_is_schema_shared, session.resend))
                except errors.RequestFailed as error:
                    if error.status != 404:  # Corrosion lacks the route.
                        raise
        return self._is_schema_shared

    def _run(self, statements: list[Checked]) -> Transaction:
        with _translated():
            done = run(self.client._session.transact(statements))
        if done.version is not None and len(self.client._session.agents.all) > 1:
            self._last = (done,)
        return done

    def _gather(self, operation: str, rows: list[Parameters]) -> None:
        if self._count + len(rows) > GATHERED_STATEMENTS:
            raise OperationalError(f"a transaction has at most {GATHERED_STATEMENTS} statements: commit in between")
        if rows:
            self._gathered += self._checked(operation, rows)
            self._count += len(rows)
            self._has_failed = False

    def _checked(self, operation: str, rows: list[Parameters]) -> list[Checked]:
        """Encodes immediately, so that an error is raised for this statement and the program may change its parameters afterwards."""
        with _translated():
            return values.statements([(operation, rows[0]) if len(rows) == 1 else Many(operation, rows)], (), self.client._session.adapters)


class Cursor:
    """A DB-API cursor. The rows of a SELECT are streamed as they are fetched."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.arraysize = 1
        self.description: tuple[tuple[str, None, None, None, None, None, None], ...] | None = None
        self.rowcount = -1
        self.lastrowid: int | None = None
        """Set with autocommit, after an INSERT (but not an upsert) into a table with rowids."""
        self._rows: Iterator[Row] | None = None
        self._answer: Generator[Row, None, None] | None = None
        self._is_closed = False

    def execute(self, operation: str, parameters: Parameters | None = ()) -> Self:
        words = self._begin(operation)
        rows = _matched(operation, [() if parameters is None else parameters])
        if words[0] in sql.READS:
            self._read(operation, rows[0])
        else:
            self._write(operation, words, rows)
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Parameters]) -> Self:
        """Runs in one transaction, even with autocommit."""
        words = self._begin(operation)
        if words[0] not in sql.WRITES:
            raise ProgrammingError("executemany is for INSERT, UPDATE and DELETE")
        with _translated():
            rows = iter(seq_of_parameters)
        self._write(operation, words, _matched(operation, list(rows)))
        return self

    def fetchone(self) -> Row | None:
        return next(iter(self._fetch(1)), None)

    def fetchmany(self, size: int | None = None) -> list[Row]:
        size = self.arraysize if size is None else size
        try:
            count = operator.index(size)
        except TypeError:
            count = -1
        if count < 0:
            raise ProgrammingError(f"the number of rows to fetch must be an integer of at least 0, not {size!r}")
        return self._fetch(min(count, sys.maxsize))

    def fetchall(self) -> list[Row]:
        return self._fetch(None)

    def setinputsizes(self, sizes: object) -> None:
        """Has no effect."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Has no effect."""

    def close(self) -> None:
        self._is_closed = True
        self._forget()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Row:
        if (row := self.fetchone()) is None:
            raise StopIteration
        return row

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _check(self) -> None:
        self.connection._check()
        if self._is_closed:
            raise InterfaceError("the cursor is closed")

    def _forget(self) -> None:
        if self._answer:
            self._answer.close()
        self._rows = self._answer = None

    def _begin(self, operation: str) -> list[str]:
        self._check()
        self._forget()
        self.description, self.rowcount, self.lastrowid = None, -1, None
        if not isinstance(operation, str) or not (words := sql.words(operation)):
            raise ProgrammingError(f"{operation!r:.100} is not a statement")
        if words[0] in sql.DDL and not self.connection._accepts_ddl():
            raise NotSupportedError(
                f"{words[0]} is not allowed: tables are declared in the schema files of the agents (db.schema_paths), "
                'unless the agents are newer than 0.5 and have db.schema = "shared"'
            )
        if words[0] in ("BEGIN", "COMMIT", "END") or (words[0] == "ROLLBACK" and "TO" not in words):
            raise NotSupportedError(f"{words[0]} is not allowed: call commit() and rollback() of the connection")
        if words[0] not in sql.READS | sql.WRITES | sql.DDL | {"SAVEPOINT", "RELEASE", "ROLLBACK", "ANALYZE"}:
            raise ProgrammingError(f"an agent runs no statement that begins with {words[0]}")
        return words

    def _read(self, operation: str, parameters: Parameters) -> None:
        connection = self.connection
        if connection._gathered:
            raise NotSupportedError(
                "a read would not see the writes buffered for the next commit, and an agent keeps no transaction open: "
                "commit first, read before you write, or use autocommit"
            )
        reader = RowReader(as_tuples)
        with _translated():
            self._answer = each(connection.client.query(operation, parameters, after=connection._last)._batches(reader))
            first = list(islice(self._answer, 1))
        self._describe(reader.columns or (), chain(first, self._answer))

    def _write(self, operation: str, words: list[str], rows: list[Parameters]) -> None:
        connection = self.connection
        if not connection.autocommit:
            if "RETURNING" in words:
                raise NotSupportedError("RETURNING needs autocommit: without it, a statement does not run before the commit")
            return connection._gather(operation, rows)
        # All clients of an agent share one write connection, so if nothing is inserted, the last rowid is another client's.
        has_rowid = len(rows) == 1 and words[0] in ("INSERT", "REPLACE") and "UPDATE" not in words
        statements = connection._checked(operation, rows)
        if has_rowid:
            last_rowid = values.statement("SELECT last_insert_rowid()")
            statements = [last_rowid, *statements, last_rowid]
        try:
            done = connection._run(statements)
        except CommitUnknown:
            connection._count += 1
            raise
        connection._count += bool(done.rows_affected) or done.version is not None
        self.rowcount = done.rows_affected if words[0] in sql.WRITES else -1
        if done.rows_lost:
            raise RowsLost("the statement is committed, but its first answer was lost, and its rows with it: read them again")
        if has_rowid and done.rows_affected:
            before, after = done.rows_each[0][0][0], done.rows_each[-1][0][0]
            # The value is unchanged for a table without rowids, but also for a new row that happens to have the same rowid.
            self.lastrowid = after if after != before or self._has_rowids(sql.insert_target(operation)) else None
        first = 1 if has_rowid else 0
        if rows and done.columns_each[first]:
            self._describe(done.columns_each[first], chain.from_iterable(done.rows_each[first : first + len(rows)]))
        return None

    def _has_rowids(self, table: str | None) -> bool:
        """Returns False if the agent does not respond: the INSERT is committed and must not appear to have failed."""
        question = "SELECT wr FROM pragma_table_list WHERE schema = 'main' AND name = ? COLLATE NOCASE"
        try:
            return self.connection.client.query(question, [table]).all() == [(0,)]
        except errors.PatinaError:
            return False

    def _describe(self, columns: tuple[str, ...], rows: Iterator[Row]) -> None:
        self.description = tuple((name, None, None, None, None, None, None) for name in columns)
        self._rows = rows

    def _fetch(self, count: int | None) -> list[Row]:
        self._check()
        if self._rows is None:
            raise ProgrammingError("there is nothing to fetch: the last statement returns no rows, or has failed")
        rows, self._rows = self._rows, None  # After an error, the remaining rows must not look like an empty result.
        with _translated():
            found = list(islice(rows, count))
        self._rows = rows
        return found
