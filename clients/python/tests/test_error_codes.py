"""Error codes reach programs, and the agent's messages keep the phrases by which clients before 0.2.0 classify errors."""

import pathlib
import re
from collections.abc import Iterator

import httpx
import pytest

from patina_client import Client, RequestFailed, messages
from patina_client.testing import LocalAgent

SCHEMA = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, v TEXT NOT NULL DEFAULT '');"
SOURCES = pathlib.Path(__file__).parents[3] / "Sources"

# Statement, its code, and a pattern of the phrase that released clients look for.
WRITES = [
    ("DELETE FROM absent", "no_such_table", "^rusqlite: no such table"),
    ("UPDATE t SET absent = 1", "no_such_column", "^rusqlite: no such column"),
    ("INSERT INTO t (absent) VALUES (1)", "no_such_column", "^rusqlite: .*has no column"),
    ("DELETE t", "syntax_error", "^rusqlite: .*syntax error"),
    ("DELETE FROM", "syntax_error", "^rusqlite: incomplete input"),
    ("INSERT INTO t (id) VALUES (1, 2)", "invalid_statement", "^rusqlite: .*values for"),
    ("SELECT id FROM t, t AS u", "invalid_statement", "^rusqlite: ambiguous"),
    ("COMMIT", "invalid_statement", "^rusqlite: .*not allowed"),
    ("DELETE FROM t WHERE id = ?", "invalid_parameter", "^rusqlite: .*parameter"),
    ("INSERT INTO t VALUES (1, NULL)", "constraint_failed", "^rusqlite: .*constraint failed"),
    ("INSERT INTO t (id) VALUES ('x')", "datatype_mismatch", "^rusqlite: datatype mismatch$"),
]


@pytest.fixture(scope="module")
def local() -> Iterator[LocalAgent]:
    with LocalAgent(SCHEMA) as agent:
        yield agent


@pytest.mark.parametrize(("sql", "code", "phrase"), WRITES)
def test_failed_writes(local: LocalAgent, sql: str, code: str, phrase: str) -> None:
    with Client(local.url) as client, pytest.raises(RequestFailed) as caught:
        client.execute(sql)
    assert (caught.value.status, caught.value.code) == (500, code)
    assert re.search(phrase, caught.value.reason)
    assert "rusqlite" not in str(caught.value)


def test_an_error_after_the_first_row_has_a_code(local: LocalAgent) -> None:
    with Client(local.url) as client, pytest.raises(RequestFailed) as caught:
        list(client.query("SELECT json(column1) FROM (VALUES ('1'), ('{'))"))
    assert (caught.value.status, caught.value.code) == (200, "invalid_statement")


def test_refusals_keep_their_phrases(local: LocalAgent) -> None:
    with httpx.Client(base_url=local.url, trust_env=False, timeout=60) as http:
        bad_key = http.post("/v1/transactions", json=["SELECT 1"], headers={"idempotency-key": "k" * 256})
        assert bad_key.status_code == 400
        assert "idempotency-key" in bad_key.text
        assert http.get("/v1/changes?tables=absent").json()["error"].startswith("no such table")
        lost = http.get(f"/v1/changes?after={2**62}").json()
        assert lost["code"] == "history_lost"
        assert not lost["error"].startswith("no such table")


def test_rare_errors_keep_their_phrases() -> None:
    """These errors need an overloaded agent or a failing disk, so only the start of each message is checked, in the source."""
    text = "".join(file.read_text() for file in SOURCES.rglob("*.swift") if "Client" not in file.parts[len(SOURCES.parts) :])
    for start in ("max concurrency limit reached", "too many large transactions", "disk I/O error", "the answer under the idempotency key"):
        assert f'"{start}' in text


@pytest.mark.parametrize(
    ("code", "body", "is_not_run", "is_verdict"),
    [
        ("overloaded", b"any text", True, False),
        ("disk_full", b'{"results":[{"error":"rusqlite: no such luck"}]}', True, False),
        ("constraint_failed", b'{"results":[{"error":"any text"}],"code":"statement_failed"}', True, True),
        ("outcome_unknown", b'{"results":[{"error":"any text"}]}', False, False),
        ("internal_error", b"", False, False),
    ],
)
def test_the_code_decides_and_not_the_message(code: str, body: bytes, is_not_run: bool, is_verdict: bool) -> None:
    error = messages.failure(500, body, code)
    assert (error.code, error._is_not_run, error._is_verdict) == (code, is_not_run, is_verdict)
