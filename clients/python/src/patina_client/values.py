"""Statements and values, and how they travel as JSON."""

import datetime
import json
import math
import operator
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum
from types import MappingProxyType
from typing import Any, TypeAlias
from uuid import UUID

Value: TypeAlias = bool | int | float | str | bytes | None
"""What SQLite can store. `True` and `False` become 1 and 0."""

Parameter: TypeAlias = Value | list[Any] | dict[str, Any] | datetime.date | datetime.time | UUID | Decimal | Enum
"""Lists and dicts become JSON text; dates, times, UUIDs and decimals become text, and the member of an enum its value."""

Parameters: TypeAlias = Sequence[Any] | Mapping[str, Any]
"""For `?` a sequence, for `:name` a mapping: each a `Parameter`, or of a class for which the client has an adapter."""


@dataclass(frozen=True, slots=True)
class Many:
    """Among the statements of a transaction: one that runs with each of these parameters. Its text travels once."""

    sql: str
    params: Iterable[Parameters]


Statement: TypeAlias = str | tuple[str, Parameters] | Many
"""SQL, alone or with its parameters."""

Row: TypeAlias = tuple[Any, ...]
"""The values of a row: each is None, an int, a float, a str or bytes."""

Adapters: TypeAlias = Mapping[type, Callable[[Any], Any]]
"""By class, what makes something else of a value."""

Checked: TypeAlias = list[Any] | Many
"""A statement whose parameters are values of SQLite: `[sql, params]`, or many."""

LARGE_BLOB_BYTES = 1024
"""From here on base64 is worth the second request that a former agent needs."""

NO_ADAPTERS: Adapters = MappingProxyType({})


def _moment(value: datetime.datetime) -> str:
    """As SQLite writes it, and all zones as one: so texts compare as their moments do."""
    return (value if value.utcoffset() is None else value.astimezone(datetime.UTC)).isoformat(" ")


_USUAL: Adapters = {
    datetime.datetime: _moment,
    datetime.date: datetime.date.isoformat,
    datetime.time: datetime.time.isoformat,
    UUID: str,
    Decimal: str,
    Enum: operator.attrgetter("value"),
}


def _encoder(blob: Callable[[bytes], object]) -> json.JSONEncoder:
    return json.JSONEncoder(ensure_ascii=False, allow_nan=False, check_circular=False, separators=(",", ":"), default=blob)


_FORMER = _encoder(list)
_COMPACT = _encoder(lambda blob: {"base64": b64encode(blob).decode()})


def encode(value: object) -> bytes:
    """Blobs are arrays of the numbers 0 to 255."""
    return _FORMER.encode(value).encode()


def statement(sql: str, params: Parameters = (), adapters: Adapters = NO_ADAPTERS) -> list[Any]:
    """What stands for a statement in the body of a request."""
    return [_sql(sql), arguments(params, adapters)]


def statements(one_or_more: str | Iterable[Statement], params: Parameters = (), adapters: Adapters = NO_ADAPTERS) -> list[Checked]:
    if isinstance(one_or_more, str):
        return [statement(one_or_more, params, adapters)]
    if params is not None and (not isinstance(params, Sized) or len(params)):
        raise TypeError("each of several statements has its own parameters: write [(sql, params), …]")
    return [_one_of_several(each, adapters) for each in one_or_more]


def arguments(params: Parameters, adapters: Adapters) -> list[Any] | dict[str, Any]:
    if type(params) not in (list, tuple):
        if isinstance(params, Mapping):
            return {_name(name): _parameter(name, value, adapters) for name, value in params.items()}
        if isinstance(params, str | bytes | bytearray) or not isinstance(params, Sequence):
            raise TypeError(f"parameters are a sequence or a mapping, not {type(params).__name__}: write [value] for one value")
    return [_parameter(number, value, adapters) for number, value in enumerate(params, 1)]


def gains_by_compact(checked: Checked) -> bool:
    if isinstance(checked, Many):
        return True
    for value in checked[1].values() if isinstance(checked[1], dict) else checked[1]:
        if type(value) is bytes and len(value) > LARGE_BLOB_BYTES:
            return True
    return False


def compact(checked: Checked) -> bytes:
    """In the form that former agents and Corrosion refuse."""
    form = {"sql": checked.sql, "many": checked.params} if isinstance(checked, Many) else {"sql": checked[0], "args": checked[1]}
    return _COMPACT.encode(form).encode()


def one_by_one(several: Iterable[Checked]) -> list[list[Any]]:
    return [one for each in several for one in ([[each.sql, params] for params in each.params] if isinstance(each, Many) else [each])]


def row(cells: Iterable[Any]) -> Row:
    return tuple([cell(each) for each in cells])


def cell(value: Any) -> Any:
    kind = type(value)
    return bytes(value) if kind is list else b64decode(value["base64"], validate=True) if kind is dict else value


def _one_of_several(each: Statement, adapters: Adapters) -> Checked:
    if isinstance(each, str):
        return statement(each)
    if not isinstance(each, Many):
        return statement(*each, adapters=adapters)
    found = []
    for number, params in enumerate(each.params, 1):
        try:
            found.append(arguments(params, adapters))
        except (TypeError, ValueError) as error:
            error.args = (f"row {number}: {error}",)
            raise
    return Many(_sql(each.sql), found)


def _sql(sql: str) -> str:
    if not isinstance(sql, str):
        raise TypeError(f"a statement must be a string, not {type(sql).__name__}")
    return sql if sql.isascii() else _whole_characters("the statement", sql)


def _name(name: str) -> str:
    if not isinstance(name, str):
        raise TypeError(f"parameter {name!r}: names must be strings; pass a list for numbered parameters")
    _whole_characters(f"the name of parameter {name!r}", name)
    return name if name.startswith((":", "@", "$")) else f":{name}"


def _whole_characters(what: str, text: str) -> str:
    try:
        text.encode()
    except UnicodeEncodeError as error:
        advice = "pass bytes instead, for example from os.fsencode() for a file name"
        raise ValueError(f"{what}: a lone surrogate or an undecodable byte at index {error.start}; {advice}") from None
    return text


def _adapted(value: Any, *tables: Adapters) -> Any:
    for adapters in tables:
        for kind in type(value).__mro__:
            if kind in adapters:
                return adapters[kind](value)
    return value


def _parameter(place: int | str, value: Any, adapters: Adapters) -> object:
    """Refuses what the agent would store as something else."""
    if adapters:
        value = _adapted(value, adapters)
    if isinstance(value, str):
        return value if value.isascii() else _whole_characters(f"parameter {place}", value)
    if isinstance(value, int):
        if not -(2**63) <= value < 2**63:
            raise ValueError(f"parameter {place}: {value} does not fit SQLite's 64 bits; pass it as text")
        return value
    match value:
        case float() if not math.isfinite(value):
            raise ValueError(f"parameter {place}: SQLite has no {value}; pass None")
        case None | float():
            return value
        case bytes() | bytearray() | memoryview():
            return bytes(value)
        case list() | dict():
            # The agent would do the same, but take a list of small integers for a blob.
            return _whole_characters(f"parameter {place}", _json(place, value, adapters))
    if (usual := _adapted(value, _USUAL)) is not value:
        return _parameter(place, usual, NO_ADAPTERS)
    with_index = getattr(value, "ndim", 0) == 0 and hasattr(value, "__index__")  # The integers of numpy.
    if with_index:
        return _parameter(place, operator.index(value), NO_ADAPTERS)
    name = type(value).__name__
    raise TypeError(f"parameter {place}: SQLite has no {name}; pass None, int, float, str or bytes, or the client adapters={{{name}: …}}")


def _json(place: int | str, value: object, adapters: Adapters) -> str:
    def inner(each: object) -> object:
        if (adapted := _adapted(each, adapters, _USUAL)) is each:
            raise TypeError(f"Object of type {type(each).__name__} is not JSON serializable")
        return adapted

    try:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=inner)
    except (TypeError, ValueError) as error:
        raise (TypeError if isinstance(error, TypeError) else ValueError)(f"parameter {place}: {error}") from None
