"""What streams tell. Each begins with an event that has `restarted`: None at first; later why it had to begin anew."""

import builtins
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, TypeVar
from uuid import UUID

from .shapes import as_dicts, as_objects, as_typed
from .values import NO_ADAPTERS, Adapters, Row

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Result:
    """All rows of a query that is subscribed to. After a restart they take the place of those from before."""

    columns: tuple[str, ...]
    rows: Mapping[int, Row]
    """By their numbers, which they keep as long as they are in the result."""
    restarted: str | None = None

    def dicts(self) -> dict[int, dict[str, Any]]:
        """`rows`, each by the names of its columns."""
        return self._made(as_dicts(self.columns))

    def into(self, kind: Callable[..., T]) -> dict[int, T]:
        """`rows`, as `Rows.into` makes them."""
        return self._made(as_objects(kind)(self.columns))

    def typed(self, kind: type[T], converters: Adapters = NO_ADAPTERS) -> dict[int, T]:
        """`rows`, as `Rows.typed` makes them."""
        return self._made(as_typed(kind, converters)(self.columns))

    def _made(self, make: Callable[[Row], T]) -> dict[int, T]:
        return {number: make(row) for number, row in self.rows.items()}


@dataclass(frozen=True, slots=True)
class Change:
    """A change of such a result."""

    type: Literal["insert", "update", "delete"]
    number: int
    """Of the row."""
    row: Row
    """Its values; of one that is deleted, the last ones."""
    columns: tuple[str, ...] = field(default=(), compare=False, repr=False)
    more: bool = field(default=False, compare=False, repr=False, kw_only=True)
    """More changes of the same batch follow. Until the last one, the rows may show a part of a transaction."""

    def dict(self) -> builtins.dict[str, Any]:
        """`row`, by the names of its columns."""
        return as_dicts(self.columns)(self.row)

    def into(self, kind: Callable[..., T]) -> T:
        """`row`, as `Rows.into` makes it."""
        return as_objects(kind)(self.columns)(self.row)

    def typed(self, kind: builtins.type[T], converters: Adapters = NO_ADAPTERS) -> T:
        """`row`, as `Rows.typed` makes it."""
        return as_typed(kind, converters)(self.columns)(self.row)


@dataclass(frozen=True, slots=True)
class Listening:
    """From here on, changes of the table are told. Read it now: nobody tells what was before."""

    restarted: str | None = None


@dataclass(frozen=True, slots=True)
class Update:
    """A row of a table was written or deleted."""

    type: Literal["update", "delete"]
    key: Row
    """The values of its primary key."""


@dataclass(frozen=True, slots=True)
class Position:
    """Every change behind this one follows. Read the tables now, unless you have them as they were here."""

    id: int
    restarted: str | None = None


@dataclass(frozen=True, slots=True)
class RowChange:
    """A change of a row, with its values before and after."""

    id: int
    """Grows, with holes. To go on behind this change later, pass it as `after`."""
    commit: int
    """The id of the last change that was committed together with this one."""
    table: str
    type: Literal["insert", "update", "delete"]
    key: Row
    old: dict[str, Any] | None
    """By column; None for a row that was inserted."""
    new: dict[str, Any] | None
    """By column; None for a row that was deleted."""
    actor: UUID | None
    """The node that wrote it; None for what this node did by itself."""
    version: int | None
    """Which of the actor's versions it belongs to."""


@dataclass(frozen=True, slots=True)
class Missing:
    """These tables changed too much to be told row by row. Read them again."""

    id: int
    tables: tuple[str, ...]
