"""The result of a committed transaction."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NoReturn, TypeVar
from uuid import UUID

from .errors import RowsLost
from .shapes import as_dicts, as_objects, as_typed
from .values import NO_ADAPTERS, Adapters, Row

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Durable:
    """Which nodes had stored a transaction when the agent responded."""

    enough: bool
    """Whether as many nodes confirmed it as `wait` asked for."""
    has: tuple[UUID, ...]
    """The other nodes that have stored it on disk."""
    missing: tuple[UUID, ...]
    """The nodes that have not confirmed it yet. They receive it later."""


class LostRows(tuple[Row, ...]):
    """A placeholder for rows that the agent did not keep. Any access raises `RowsLost`, so it is never mistaken for an empty result."""

    def _refuse(self, *_: object) -> NoReturn:
        raise RowsLost(
            "the transaction is committed, but its rows are gone: this answer is a repeated one, and the agent keeps only 64 KiB of the "
            "first. Do not run it again: read the rows with a query"
        )

    __iter__ = __len__ = __getitem__ = __contains__ = __add__ = __radd__ = __eq__ = __ne__ = _refuse
    __hash__ = tuple.__hash__

    def __repr__(self) -> str:
        return "<lost>"

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return LostRows, ()


@dataclass(frozen=True, slots=True)
class Transaction:
    """A committed transaction."""

    rows_affected: int
    """The total for all statements."""
    rows_affected_each: tuple[int, ...]
    """The count for each statement."""
    version: int | None
    """The actor's version number for this transaction. None if no replicated row changed."""
    actor: UUID
    """The node that wrote it."""
    rows_each: tuple[tuple[Row, ...], ...] = ()
    """The rows that each statement returned (SELECT or RETURNING)."""
    repeated: bool = False
    """Whether the transaction had already run under the same key."""
    durable: Durable | None = None
    """Which other nodes have it. None without `wait`."""
    columns_each: tuple[tuple[str, ...], ...] = field(default=(), compare=False, repr=False)
    """The column names of each statement, even if it returned no rows."""
    position: str | None = field(default=None, compare=False, repr=False)
    """What a transaction without a version may have seen. A query with `after` waits for that."""

    @property
    def rows_lost(self) -> bool:
        """True for a repeated response whose rows exceeded 64 KiB. Accessing the rows then raises `RowsLost`."""
        return any(isinstance(rows, LostRows) for rows in self.rows_each)

    @property
    def rows(self) -> list[Row]:
        """The rows of all statements."""
        return [row for rows in self.rows_each for row in rows]

    @property
    def columns(self) -> tuple[str, ...]:
        """The column names of the last statement that has columns."""
        if self.rows_lost:
            LostRows()._refuse()
        return next(filter(None, reversed(self.columns_each)), ())

    def dicts(self) -> list[dict[str, Any]]:
        """Returns `rows` as dicts keyed by column name."""
        return self._made(as_dicts)

    def into(self, kind: Callable[..., T]) -> list[T]:
        """Returns `rows`, converted as by `Rows.into`."""
        return self._made(as_objects(kind))

    def typed(self, kind: type[T], converters: Adapters = NO_ADAPTERS) -> list[T]:
        """Returns `rows`, converted as by `Rows.typed`."""
        return self._made(as_typed(kind, converters))

    def _made(self, maker: Callable[[tuple[str, ...]], Callable[[Row], T]]) -> list[T]:
        return [made for rows, columns in zip(self.rows_each, self.columns_each, strict=True) if rows for made in map(maker(columns), rows)]
