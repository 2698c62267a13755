"""Streams that outlive their connections: what each has told, and how it goes on after a break. No IO."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import Any, Generic, TypeVar
from uuid import UUID

from . import messages
from .attempts import RESEND
from .attempts import Reconnect as Reconnect
from .errors import ConnectionFailed, HistoryLost, PatinaError, RequestFailed, Unavailable
from .events import Change, Listening, Missing, Position, Result, RowChange, Update
from .messages import Request
from .values import NO_ADAPTERS, Adapters, Parameters, Row, cell, encode, row, statement

E = TypeVar("E")


class Stream(ABC, Generic[E]):
    """The state of a stream. A client sends `request`, passes on what comes, and after an error waits for `pause` seconds."""

    def __init__(self, reconnect: Reconnect, *, restart: bool) -> None:
        self._reconnect = reconnect
        self._restart = restart
        self._attempts = 0
        self._has_begun = False
        """An agent that was never there may be starting, but is not waited for as long as one that restarts."""
        self._restarted: str | None = None
        self.agent: str | None = None
        """The URL of the one whose place it has: no other knows what that means."""
        self.broken: PatinaError | None = None

    @property
    def may_move(self) -> bool:
        """Whether it may begin anew at another agent."""
        return self._restart or self.request() == self.first_request()

    @abstractmethod
    def first_request(self) -> Request:
        """Asks for the stream from its beginning."""

    @abstractmethod
    def request(self) -> Request:
        """Asks for the stream, or for the rest of it."""

    def open(self, headers: Mapping[str, str]) -> Iterable[E]:
        """The agent has accepted the request."""
        if self._has_begun:  # Else an answer that always breaks off before its first event would be asked for for ever.
            self._attempts = 0
        return ()

    @abstractmethod
    def take(self, message: dict[str, Any]) -> Iterable[E]:
        """A line of the answer."""

    @abstractmethod
    def is_lost(self, error: PatinaError) -> bool:
        """True when the agent cannot go on from the place that it was asked for."""

    @abstractmethod
    def forget(self) -> None:
        """The next request begins anew."""

    def begin_anew(self, reason: str) -> None:
        if self._has_begun or self.request() != self.first_request():
            self._restarted = reason
        self.forget()

    def pause(self, error: PatinaError, at_first: Reconnect = RESEND) -> float:
        """How many seconds after an error to send the next request. Raises when there is no going on."""
        if self.is_lost(error):
            if not self._restart:
                raise HistoryLost(f"{error}. Changes may be lost: read everything again, or pass restart=True") from error
            self.begin_anew(str(error))
        elif not isinstance(error, ConnectionFailed | Unavailable):
            raise error from error.__cause__
        reconnect = self._reconnect if self._has_begun else at_first
        self._attempts += 1
        if self._attempts > reconnect.attempts:
            raise error from error.__cause__
        return reconnect.pause(self._attempts)


class Subscription(Stream[Result | Change]):
    def __init__(self, sql: str, params: Parameters, reconnect: Reconnect, *, restart: bool, adapters: Adapters = NO_ADAPTERS) -> None:
        super().__init__(reconnect, restart=restart)
        self._query = encode(statement(sql, params, adapters))
        self._id: str | None = None
        """None until there is a result to go on from."""
        self._offered_id = ""
        self._last_change = 0
        self._batch_end = 0
        self._columns: tuple[str, ...] = ()
        self._rows: dict[int, Row] = {}
        """Those that are being received."""

    def first_request(self) -> Request:
        return messages.subscribe(self._query)

    def request(self) -> Request:
        return self.first_request() if self._id is None else messages.resume(self._id, self._last_change)

    def open(self, headers: Mapping[str, str]) -> Iterable[Result | Change]:
        self._offered_id, self._batch_end = headers.get("corro-query-id", ""), 0
        if self._id is not None:
            self._id = self._offered_id or self._id  # Each run of the agent has its own.
        return super().open(headers)

    def take(self, message: dict[str, Any]) -> Iterable[Result | Change]:
        match message:
            case {"change": [kind, number, cells, change]}:
                if change != self._last_change + 1:
                    raise HistoryLost(f"change {change} of the subscription follows {self._last_change}")
                self._last_change = change
                return [Change(kind, number, row(cells), self._columns, more=change < self._batch_end)]
            case {"batch_end": change}:
                self._batch_end = change
            case {"row": [number, cells]}:
                self._rows[number] = row(cells)
            case {"columns": names}:
                self._columns, self._rows = tuple(names), {}
            case {"eoq": {"change_id": change}}:
                self._id, self._last_change, self._has_begun = self._offered_id, change, True
                self._attempts = 0
                rows, self._rows = self._rows, {}
                return [Result(self._columns, MappingProxyType(rows), self._restarted)]
            case _:
                raise messages.unexpected(message)
        return ()

    def is_lost(self, error: PatinaError) -> bool:
        return self._id is not None and (isinstance(error, HistoryLost) or _has_status(error, 200, 404))

    def forget(self) -> None:
        self._id = None


class Changes(Stream[Position | RowChange | Missing]):
    def __init__(self, after: int | None, tables: Iterable[str], reconnect: Reconnect, *, restart: bool) -> None:
        super().__init__(reconnect, restart=restart)
        self._tables = (tables,) if isinstance(tables, str) else tuple(tables)
        self._last = after
        self._has_position = False

    def first_request(self) -> Request:
        return messages.changes(None, self._tables)

    def request(self) -> Request:
        return messages.changes(self._last, self._tables)

    def take(self, message: dict[str, Any]) -> Iterable[Position | RowChange | Missing]:
        event: Position | RowChange | Missing
        match message:
            case {
                "change": {
                    "id": id,
                    "commit": commit,
                    "table": table,
                    "type": kind,
                    "key": key,
                    "old": old,
                    "new": new,
                } as change
            }:
                actor = UUID(change["actor"]) if "actor" in change else None
                event = RowChange(id, commit, table, kind, row(key), _columns(old), _columns(new), actor, change.get("version"))
            case {"missing": {"id": id, "tables": tables}}:
                event = Missing(id, tuple(tables))
            case {"position": id}:
                event = Position(id, self._restarted)
            case _:
                raise messages.unexpected(message)
        self._last, self._has_begun, self._attempts = event.id, True, 0
        if isinstance(event, Position):
            if self._has_position:
                return ()
            self._has_position = True
        return [event]

    def is_lost(self, error: PatinaError) -> bool:
        if self._last is None or not isinstance(error, RequestFailed):
            return False
        if error.status == 200:
            return True
        if error.code:
            return error.code == "history_lost"
        return error.status == 400 and error._is_agents and not error.reason.startswith("no such table")

    def forget(self) -> None:
        self._last, self._has_position = None, False


class Updates(Stream[Listening | Update]):
    """Has no history: each break loses what was told meanwhile."""

    def __init__(self, table: str, reconnect: Reconnect) -> None:
        super().__init__(reconnect, restart=True)
        self._table = table

    def first_request(self) -> Request:
        return messages.updates(self._table)

    def request(self) -> Request:
        return self.first_request()

    def open(self, headers: Mapping[str, str]) -> Iterable[Listening | Update]:
        self._has_begun = True
        return [*super().open(headers), Listening(self._restarted)]

    def take(self, message: dict[str, Any]) -> Iterable[Listening | Update]:
        match message:
            case {"notify": [kind, key]}:
                return [Update(kind, row(key))]
        raise messages.unexpected(message)

    def is_lost(self, error: PatinaError) -> bool:
        return self._has_begun and (isinstance(error, ConnectionFailed | Unavailable) or _has_status(error, 200))

    def forget(self) -> None:
        pass


def _has_status(error: PatinaError, *statuses: int) -> bool:
    """200 is that of an error in the middle of a stream."""
    return isinstance(error, RequestFailed) and error.status in statuses


def _columns(values: dict[str, Any] | None) -> dict[str, Any] | None:
    return None if values is None else {name: cell(value) for name, value in values.items()}
