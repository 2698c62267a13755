"""Reads answers that are streams of lines. No IO."""

import json
from collections.abc import Callable, Iterator
from itertools import chain
from typing import Any, Generic, NamedTuple, TypeVar

from .errors import ConnectionFailed, NotOneRow, RequestFailed
from .messages import Request, unexpected
from .shapes import Maker, as_dicts
from .values import Row, row

T = TypeVar("T")

_decode = json.JSONDecoder().decode
_BLOBS = frozenset({list, dict})


class Table(NamedTuple, Generic[T]):
    """All that a query gives. It has its columns also when it has no rows."""

    columns: tuple[str, ...]
    rows: list[T]


class LineReader:
    """The lines of one answer, from the pieces in which they come. Each is a JSON object, or empty: a heartbeat."""

    def __init__(self) -> None:
        self._begun: list[bytes] = []

    def take(self, data: bytes) -> Iterator[dict[str, Any]]:
        return _messages(self.whole_lines(data))

    def whole_lines(self, data: bytes) -> bytes:
        """Without the end of the last one. Only a line feed ends a line: JSON may hold the other line breaks."""
        lines, end, rest = data.rpartition(b"\n")
        if end and self._begun:
            lines, self._begun = b"".join([*self._begun, lines]), []
        if rest:
            self._begun.append(rest)
        return lines


def _messages(lines: bytes) -> Iterator[dict[str, Any]]:
    for line in lines.split(b"\n"):
        if not line or line.isspace():
            continue
        try:
            message = _decode(line.decode())
        except (ValueError, RecursionError):
            raise unexpected(line) from None
        if type(message) is not dict:
            raise unexpected(line)
        if "error" in message:
            raise RequestFailed(str(message["error"]), code=message.get("code"))
        yield message


class RowReader(Generic[T]):
    """The rows of one answer, as many at once as have come."""

    def __init__(self, maker: Maker[T]) -> None:
        self._maker = maker
        self.begin()

    def begin(self) -> None:
        self.columns: tuple[str, ...] | None = None
        self._lines = LineReader()
        self._make: Callable[[Row], T] | None = None
        self._is_whole = False

    def take(self, data: bytes) -> Iterator[list[T]]:
        lines = self._lines.whole_lines(data)
        if self.columns is not None and (rows := _only_rows(lines)):
            yield from self._made(rows)
            return
        rows = []
        try:
            for message in _messages(lines):
                if "row" in message and self.columns is not None:
                    rows.append(_row(message))
                elif type(message.get("columns")) is list:
                    self.columns = tuple(message["columns"])
                    self._make = self._maker(self.columns)
                elif "eoq" in message:
                    self._is_whole = True
                else:
                    raise unexpected(message)
        except RequestFailed:
            yield from self._made(rows)
            raise
        yield from self._made(rows)

    def finish(self) -> None:
        if not self._is_whole:
            raise ConnectionFailed("the response was cut off, so rows are missing: run the query again")

    def _made(self, rows: list[Any]) -> Iterator[list[T]]:
        if self._make and self._maker is not as_dicts:
            # The program's own code runs only for rows that it asks for.
            yield from ([self._make(each)] for each in rows)
        elif rows:
            yield list(map(self._make, rows)) if self._make else rows


def _row(message: dict[str, Any]) -> Row:
    try:
        return row(message["row"][1])
    except (ValueError, TypeError, LookupError):
        raise unexpected(message) from None


def _only_rows(lines: bytes) -> list[Row] | None:
    """One call of the JSON reader for all lines costs a fraction of one for each. None where there is anything but rows."""
    if not lines.startswith(b'{"row":[') or not lines.endswith(b"]}"):
        return None
    try:
        # Numbers and cells in turn. No text has a line feed, so what is replaced stands between lines.
        found = _decode(lines[7:-1].replace(b']}\n{"row":[', b",").decode())[1::2]
        return list(map(tuple if _BLOBS.isdisjoint(map(type, chain.from_iterable(found))) else row, found))
    except (ValueError, TypeError, LookupError, RecursionError):
        return None


def only(rows: list[T], request: Request) -> T:
    """The one of the first rows."""
    if len(rows) != 1:
        found = "more than one row" if rows else "no row"
        raise NotOneRow(f"{found}, but exactly one was expected: {(request.body or b'').decode():.200}")
    return rows[0]
