"""Statements, values and answers, without an agent."""

import pickle
from typing import Any

import pytest

from patina_client import ConnectionFailed, NotOneRow, RequestFailed, Unavailable, UnexpectedAnswer, messages, sql, values
from patina_client.lines import LineReader, RowReader, only
from patina_client.shapes import as_objects, as_tuples


@pytest.mark.parametrize(
    ("params", "expected"),
    [
        ([None, True, -(2**63), 2**63 - 1, 1.0, "é\u2028"], '["S",[null,true,-9223372036854775808,9223372036854775807,1.0,"é\u2028"]]'),
        ([b"\x00\xff", bytearray(b"a"), b""], '["S",[[0,255],[97],[]]]'),
        ([[1, 255], {"a": ["é"]}], '["S",["[1,255]","{\\"a\\":[\\"é\\"]}"]]'),
        ({"a": 1, ":b": 2, "@c": 3, "$d": 4}, '["S",{":a":1,":b":2,"@c":3,"$d":4}]'),
    ],
)
def test_parameters(params: values.Parameters, expected: str) -> None:
    assert values.encode(values.statement("S", params)).decode() == expected


@pytest.mark.parametrize(
    ("params", "error", "text"),
    [
        ([2**63], ValueError, "parameter 1: 9223372036854775808 does not fit"),
        ({"x": float("nan")}, ValueError, "parameter x: SQLite has no nan; pass None"),
        ([1, object()], TypeError, "parameter 2: SQLite has no object"),
        ([1, [b""]], TypeError, "parameter 2: Object of type bytes is not JSON"),
        ("abc", TypeError, r"write \[value\]"),
        ({1, 2}, TypeError, "not set"),
    ],
)
def test_refused_parameters(params: Any, error: type[Exception], text: str) -> None:
    with pytest.raises(error, match=text):
        values.statement("S", params)


def test_several_statements() -> None:
    assert values.statements(["A", ("B", [1])]) == [["A", []], ["B", [1]]]
    with pytest.raises(TypeError, match="its own parameters"):
        values.statements(["A", "B"], [1])


def test_lines_in_any_pieces() -> None:
    lines = [{"a": "\u2028\x85 é"}, {"b": 1}, {"c": [2]}]
    data = b"".join(values.encode(line) + b"\n" for line in lines)
    for size in range(1, len(data) + 1):
        reader = LineReader()
        pieces = [data[start : start + size] for start in range(0, len(data), size)]
        assert [line for piece in pieces for line in reader.take(piece)] == lines


def test_rows() -> None:
    reader: RowReader[Any] = RowReader(as_tuples)
    data = b'{"columns":["a","b"]}\n{"row":[1,[9007199254740993,[1,2]]]}\n{"row":[2,[1.0,[]]]}\n'
    assert list(reader.take(data)) == [[(9007199254740993, b"\x01\x02"), (1.0, b"")]]
    with pytest.raises(ConnectionFailed, match="rows are missing"):
        reader.finish()
    with pytest.raises(RequestFailed, match="interrupted"):
        list(reader.take(b'{"error":"interrupted"}\n'))
    assert list(reader.take(b'{"eoq":{"time":0.1}}\n')) == []
    reader.finish()


def test_rows_in_any_pieces() -> None:
    """Pieces with nothing but rows are read in another way than the others."""
    cells: list[list[Any]] = [[1, 'a]}\n{"row":[', None], [[1, 2], "[", 1.5], [{"base64": "AP8="}, "é", -1], [2, "", 3]]
    lines = [{"columns": ["a", "b", "c"]}, *({"row": [number, each]} for number, each in enumerate(cells)), {"eoq": {}}]
    data = b"".join(values.encode(line) + b"\n" for line in lines).replace(b'{"row":[3', b'  {"row":[3')
    for size in range(1, len(data) + 1):
        reader: RowReader[Any] = RowReader(as_tuples)
        found = [row for start in range(0, len(data), size) for batch in reader.take(data[start : start + size]) for row in batch]
        reader.finish()
        assert found == [(1, 'a]}\n{"row":[', None), (b"\x01\x02", "[", 1.5), (b"\x00\xff", "é", -1), (2, "", 3)]


@pytest.mark.parametrize(
    ("text", "verb", "has_rows"),
    [
        ("/* select */ update t set returning_ = 'returning' -- returning", "UPDATE", False),
        ('INSERT INTO t ("returning") SELECT :returning', "INSERT", False),
        ("delete from t returning(id)", "DELETE", True),
        ("WITH replace (x) AS (SELECT 1), b AS (VALUES (2)) SELECT * FROM replace", "SELECT", True),
        ("with a as (select ')') insert into t select * from a", "INSERT", False),
        (" values (1)", "VALUES", True),
    ],
)
def test_what_a_statement_does(text: str, verb: str, has_rows: bool) -> None:
    assert (sql.words(text)[0], sql.gives_rows(text)) == (verb, has_rows)


def test_only() -> None:
    request = messages.query("SELECT 1", (), None)
    assert only([5], request) == 5
    with pytest.raises(NotOneRow, match="no row"):
        only([], request)
    with pytest.raises(NotOneRow, match="more than one row"):
        only([5, 6], request)


def test_columns_of_one_name() -> None:
    with pytest.raises(ValueError, match="rename one with AS"):
        as_objects(dict)(("id", "id"))


@pytest.mark.parametrize(
    ("status", "body", "text"),
    [
        (400, b'{"error":"no such table: t"}', r"no such table: t \(status 400\)"),
        (500, b'{"results":[{"error":"rusqlite: full"}],"version":null}', "^full"),
        (401, b"", "requires a valid token"),
        (503, b"max concurrency limit reached", "try again later"),
        (502, b"", "no reason was given"),
    ],
)
def test_failures(status: int, body: bytes, text: str) -> None:
    error = pickle.loads(pickle.dumps(messages.failure(status, body)))
    assert error.status == status
    assert isinstance(error, Unavailable) == (status >= 502)
    with pytest.raises(RequestFailed, match=text):
        raise error


@pytest.mark.parametrize("read", [messages.read_transaction, messages.read_health, messages.read_table_stats])
def test_answers_of_others(read: Any) -> None:
    for body in (b"<html>", b"[]", b'{"response":{"gaps":1}}'):
        with pytest.raises(UnexpectedAnswer, match="check the address"):
            read(body)
