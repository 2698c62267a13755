"""Rows with names and types, and parameters that SQLite has no type for."""

import datetime
import enum
import pickle
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Literal, NamedTuple, TypedDict
from uuid import UUID, uuid4

import pytest

from patina_client import Many, RowsLost, Table, Transaction, WrongType
from patina_client.transactions import LostRows

Connect = Callable[..., Any]


class Colour(enum.Enum):
    RED = "red"


@dataclass
class Money:
    cents: int


@dataclass
class Everything:
    moment: datetime.datetime
    day: datetime.date
    time: datetime.time
    id: UUID
    price: Decimal
    colour: Colour
    money: Money | None
    is_set: bool
    tags: list[str]
    state: Literal["new", "done"]
    ratio: float | None


class Pair(NamedTuple):
    id: int
    node: str


class Keys(TypedDict):
    id: int
    node: str


def test_values_go_and_come_as_their_classes(common: Any, connect: Connect) -> None:
    moment = datetime.datetime(2027, 1, 31, 14, 0, 0, 5, datetime.timezone(datetime.timedelta(hours=2)))
    value = Everything(moment, moment.date(), moment.time(), UUID(int=5), Decimal("0.10"), Colour.RED, Money(3), True, ["a"], "new", None)
    client = connect(common, adapters={Money: lambda money: money.cents})
    query = client.query("SELECT " + ", ".join(f":{name} AS {name}" for name in vars(value)), vars(value))
    assert query.one()[:7] == ("2027-01-31 12:00:00.000005+00:00", "2027-01-31", "14:00:00.000005", str(UUID(int=5)), "0.10", "red", 3)
    assert query.typed(Everything, {Money: Money}).one() == value
    assert client.query("SELECT datetime(?), ?", [moment, [Colour.RED, Money(1)]]).one() == ("2027-01-31 12:00:00", '["red",1]')
    assert connect(common, adapters={UUID: lambda each: each.bytes}).query("SELECT ?", [UUID(int=0)]).one() == (bytes(16),)
    with pytest.raises(TypeError, match=r"parameter 1: SQLite has no Money.*adapters="):
        connect(common).query("SELECT ?", [Money(1)])


@pytest.mark.parametrize("kind", [Pair, Keys])
@pytest.mark.parametrize(
    ("columns", "text"),
    [
        ("'1' AS id, '' AS node", r"column id has '1', but \w+.id is int"),
        ("1 AS id, NULL AS node", "column node has None"),
        ("1 AS id", "do not fit.*node"),
        ("1 AS id, '' AS node, 2 AS more", "do not fit.*more"),
    ],
)
def test_typed_rows_are_checked(common: Any, connect: Connect, kind: Any, columns: str, text: str) -> None:
    with pytest.raises(WrongType, match=text):
        connect(common).query(f"SELECT {columns}").typed(kind).all()


def test_rows_are_made_as_they_are_asked_for(common: Any, connect: Connect) -> None:
    query = connect(common).query("SELECT 1 AS id, '' AS node UNION ALL SELECT NULL, ''").typed(Pair)
    rows = iter(query)
    assert query.first() == next(rows) == Pair(1, "")
    with pytest.raises(WrongType):
        next(rows)


def test_names_everywhere(common: Any, connect: Connect) -> None:
    client = connect(common)
    assert client.query("SELECT id, node FROM rows").table() == Table(("id", "node"), [])
    assert client.execute("DELETE FROM rows RETURNING id, node").columns == ("id", "node")
    done = client.execute(["DELETE FROM shared", "INSERT INTO rows (id, node) VALUES (1, 'a') RETURNING id, node"])
    assert (done.dicts(), done.into(Pair), done.typed(Pair)) == ([{"id": 1, "node": "a"}], [Pair(1, "a")], [Pair(1, "a")])
    assert type(done.rows[0]) is tuple
    events = client.subscribe("SELECT id, node FROM rows WHERE node <> ?", [uuid4()])
    result = next(events)
    (number,) = result.rows
    assert result.dicts() == result.into(Keys) == result.typed(Keys) == {number: {"id": 1, "node": "a"}}
    client.execute("UPDATE rows SET node = 'b'")
    change = next(events)
    assert (change.dict(), change.into(Pair).node, change.typed(Pair).node) == ({"id": 1, "node": "b"}, "b", "b")


def test_executemany(common: Any, connect: Connect) -> None:
    client = connect(common)
    insert = "INSERT INTO rows (id) VALUES (:id) RETURNING id"
    assert client.executemany(insert, ({"id": number} for number in (1, 2))).rows == [(1,), (2,)]
    assert client.executemany(insert, []).rows_affected == 0
    assert client.execute(["DELETE FROM rows", Many(insert, []), Many(insert, [[3], [4]])]).rows_affected_each == (2, 1, 1)
    with pytest.raises(ValueError, match="row 2: parameter 1"):
        client.executemany(insert, [[5], [2**63]])
    assert client.query("SELECT id FROM rows").all() == [(3,), (4,)]


def test_lost_rows_stay_lost() -> None:
    done = pickle.loads(pickle.dumps(Transaction(1, (1,), 1, UUID(int=0), (LostRows(),), True, None, ((),))))
    assert (done.rows_lost, "<lost>" in repr(done)) == (True, True)
    for look in (done.dicts, lambda: done.columns, lambda: list(done.rows_each[0]), lambda: [*done.rows_each[0]]):
        with pytest.raises(RowsLost):
            look()
