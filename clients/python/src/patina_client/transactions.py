"""What a transaction that is committed has done."""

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
    """How far a transaction had spread when its answer was sent."""

    enough: bool
    """Whether as many nodes have it as `wait` asked for."""
    has: tuple[UUID, ...]
    """The other nodes that have it on their disks."""
    missing: tuple[UUID, ...]
    """Those that were asked and have not said so. It gets there later."""


class LostRows(tuple[Row, ...]):
    """Stands for the rows of a statement that the agent has not kept. Whoever looks at them is told so, and never finds none."""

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
    """A transaction that is committed."""

    rows_affected: int
    """By all statements together."""
    rows_affected_each: tuple[int, ...]
    """By each statement."""
    version: int | None
    """Which of the actor's versions it is; None when no replicated row changed."""
    actor: UUID
    """The node that wrote it."""
    rows_each: tuple[tuple[Row, ...], ...] = ()
    """What each statement gave: a SELECT, or one with RETURNING."""
    repeated: bool = False
    """Whether it had run already, under the same key."""
    durable: Durable | None = None
    """Who else has it; None unless `wait` asked for that."""
    columns_each: tuple[tuple[str, ...], ...] = field(default=(), compare=False, repr=False)
    """The names of what each statement gave, also where that was no row."""

    @property
    def rows_lost(self) -> bool:
        """True when the answer is a repeated one, and the first had over 64 KiB of rows. To ask for them is a `RowsLost`."""
        return any(isinstance(rows, LostRows) for rows in self.rows_each)

    @property
    def rows(self) -> list[Row]:
        """What all statements together gave."""
        return [row for rows in self.rows_each for row in rows]

    @property
    def columns(self) -> tuple[str, ...]:
        """Those of the last statement that has any."""
        if self.rows_lost:
            LostRows()._refuse()
        return next(filter(None, reversed(self.columns_each)), ())

    def dicts(self) -> list[dict[str, Any]]:
        """`rows`, each by the names of its columns."""
        return self._made(as_dicts)

    def into(self, kind: Callable[..., T]) -> list[T]:
        """`rows`, as `Rows.into` makes them."""
        return self._made(as_objects(kind))

    def typed(self, kind: type[T], converters: Adapters = NO_ADAPTERS) -> list[T]:
        """`rows`, as `Rows.typed` makes them."""
        return self._made(as_typed(kind, converters))

    def _made(self, maker: Callable[[tuple[str, ...]], Callable[[Row], T]]) -> list[T]:
        return [made for rows, columns in zip(self.rows_each, self.columns_each, strict=True) if rows for made in map(maker(columns), rows)]
