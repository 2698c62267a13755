"""Converts rows to dicts, objects, or objects with type-checked fields."""

import dataclasses
import datetime
import inspect
import json
import types
import typing
from collections.abc import Callable
from decimal import Decimal
from enum import Enum
from typing import Any, TypeAlias, TypeVar
from uuid import UUID

from .errors import WrongType
from .values import Adapters, Row

T = TypeVar("T")

Maker: TypeAlias = Callable[[tuple[str, ...]], Callable[[Row], T] | None]
"""Takes the column names and returns a row converter, or None if rows stay tuples."""

Convert: TypeAlias = Callable[[Any], Any]


def as_tuples(_: tuple[str, ...]) -> Callable[[Row], Row] | None:
    return None


def as_dicts(columns: tuple[str, ...]) -> Callable[[Row], dict[str, Any]]:
    if len(set(columns)) < len(columns):
        raise ValueError(f"two columns have the same name in {columns}: rename one with AS")
    return lambda values: dict(zip(columns, values, strict=True))


def as_objects(kind: Callable[..., T]) -> Callable[[tuple[str, ...]], Callable[[Row], T]]:
    """Calls `kind` with the columns as named arguments."""

    def maker(columns: tuple[str, ...]) -> Callable[[Row], T]:
        named = as_dicts(columns)
        return lambda values: kind(**named(values))

    return maker


def as_typed(kind: type[T], converters: Adapters) -> Callable[[tuple[str, ...]], Callable[[Row], T]]:
    """Like `as_objects`, but converts each value to the declared type of its field."""
    has_fields = dataclasses.is_dataclass(kind) or typing.is_typeddict(kind) or issubclass(kind, tuple)
    hints = typing.get_type_hints(kind) if has_fields else typing.get_type_hints(kind.__init__) | typing.get_type_hints(kind)

    def maker(columns: tuple[str, ...]) -> Callable[[Row], T]:
        as_dicts(columns)
        _check_columns(kind, columns, hints)
        fields = [(name, _converter(hints.get(name, Any), converters)) for name in columns]

        def make(values: Row) -> T:
            named = {}
            for (name, convert), value in zip(fields, values, strict=True):
                try:
                    named[name] = convert(value)
                except (TypeError, ValueError, ArithmeticError) as error:
                    wanted = hints[name].__name__ if isinstance(hints[name], type) else hints[name]
                    raise WrongType(f"column {name} has {value!r:.100}, but {kind.__name__}.{name} is {wanted}") from error
            return kind(**named)

        return make

    return maker


def _check_columns(kind: Any, columns: tuple[str, ...], hints: dict[str, Any]) -> None:
    try:
        if not typing.is_typeddict(kind):
            inspect.signature(kind).bind(**dict.fromkeys(columns))
        elif odd := (kind.__required_keys__ - set(columns)) | (set(columns) - set(hints)):
            raise TypeError(f"only one of the two has {', '.join(sorted(odd))}")
    except TypeError as error:
        raise WrongType(f"the columns {columns} do not fit {kind.__name__}: {error}") from None


def _of(kinds: tuple[type, ...], convert: Convert = lambda value: value) -> Convert:
    def checked(value: Any) -> Any:
        if type(value) not in kinds:
            raise TypeError(type(value).__name__)
        return convert(value)

    return checked


def _among(choices: tuple[Any, ...]) -> Convert:
    return lambda value: choices[choices.index(value)]


_USUAL: dict[Any, Convert] = {
    Any: lambda value: value,
    object: lambda value: value,
    types.NoneType: _of((types.NoneType,)),
    int: _of((int,)),
    str: _of((str,)),
    bytes: _of((bytes,)),
    float: _of((float, int), float),
    bool: _of((int,), _among((False, True))),
    datetime.datetime: datetime.datetime.fromisoformat,
    datetime.date: datetime.date.fromisoformat,
    datetime.time: datetime.time.fromisoformat,
    UUID: _of((str, bytes), lambda value: UUID(value) if isinstance(value, str) else UUID(bytes=value)),
    Decimal: _of((str, int, float), lambda value: Decimal(str(value))),
}


def _converter(hint: Any, converters: Adapters) -> Convert:
    origin, parts = typing.get_origin(hint) or hint, typing.get_args(hint)
    if hint in converters:
        return _of((int, float, str, bytes), converters[hint])
    if hint in _USUAL:
        return _USUAL[hint]
    if origin in (typing.Union, types.UnionType):
        return _first_of(parts, [_converter(part, converters) for part in parts])
    if origin is typing.Literal:
        return _among(parts)
    if origin in (list, dict):
        whole = _of((origin,))
        return _of((str,), lambda text: whole(json.loads(text)))
    if isinstance(hint, typing.NewType):
        return _converter(hint.__supertype__, converters)
    if isinstance(hint, type) and issubclass(hint, Enum):
        return hint
    raise TypeError(f"there is no converter for {hint}: pass typed() the converters {{that class: a function}}")


def _first_of(parts: tuple[Any, ...], choices: list[Convert]) -> Convert:
    def convert(value: Any) -> Any:
        if type(value) in parts:
            return value
        for choice in choices:
            try:
                return choice(value)
            except (TypeError, ValueError, ArithmeticError):
                continue
        raise TypeError(type(value).__name__)

    return convert
