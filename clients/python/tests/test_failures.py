"""Plays each row of docs/reference/errors.md before a real agent, and compares what is reported with the page and with the database."""

import asyncio
import builtins
import logging
import pathlib
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import httpx
import pytest
from stand_ins import PATIENCE, Call, Part, Stage, after, certified, drops, loses, passes, says, stops

import patina_client
from patina_client import AsyncClient, Client, OutcomeUnknown, PatinaError, Reconnect, messages

PAGE = pathlib.Path(__file__).parents[3] / "docs/reference/errors.md"
SECTION = PAGE.read_text().partition("## Outcome of a failed transaction")[2]
LINES = [[cell.strip(" `") for cell in line.split("|")[1:-1]] for line in SECTION.splitlines() if line.startswith("| `")]
ROWS = {kind: (known, again == "yes", python) for kind, _, known, again, python, *_ in LINES}

INSERT = "INSERT INTO rows (number) VALUES (1)"
FAILING = [INSERT, "INSERT INTO absent VALUES (1)"]


@dataclass
class Play:
    parts: list[Part]
    sql: Any = INSERT
    options: dict[str, Any] = field(default_factory=dict)


def cut_off(call: Call) -> None:
    call.connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 999\r\n\r\n" + call.ask_agent()[1][:20])


def after_another(call: Call) -> None:
    body, call.body = call.body, b'["SELECT 1"]'
    length, call.headers["content-length"] = call.headers["content-length"], str(len(call.body))
    call.ask_agent()
    call.body, call.headers["content-length"] = body, length
    passes(call)


BUSY = says(503, b"max concurrency limit reached")
GATEWAYS = [(502, b"<html>"), (504, {"error": "timeout"}), (500, b"oh"), (524, b""), (503, b"upstream connect error"), (503, b"")]
GATEWAYS += [(500, {"error": "Internal Server Error"}), (503, {"error": "Response timeout"}), (202, b"")]


def fails(reason: str, **more: str) -> Part:
    return says(500, {"results": [{"error": reason}], **more})


HINDERED = [fails(f"rusqlite: {reason}") for reason in ("database is locked", "interrupted", "database or disk is full")]
PLAYS = {
    "misuse": [Play([passes], options={"key": "a\r\nx-other: 1"}), Play([passes], [(INSERT, [2**63])])],
    "unreachable": [Play([])],
    "untrusted": [Play([passes])],
    "denied": [Play([says(401)]), Play([says(403, {"error": "the token may not write"})])],
    "busy": [Play([BUSY]), Play([says(503, {"results": [{"error": "the store is closed"}]})])],
    "failed": [Play([passes], FAILING), *(Play([part]) for part in HINDERED)],
    "key-taken": [Play([after_another])],
    "lost-once": [Play([loses, passes]), Play([after(loses, says(504)), passes])],
    "rows-lost": [Play([loses, passes], f"{INSERT} RETURNING zeroblob(70000)")],
    "not-durable": [Play([passes], options={"wait": 1, "wait_timeout": 0.01})],
    "lost": [Play([loses]), Play([cut_off])],
    "silent": [Play([after(loses, Call.hang)])],
    "gateway": [Play([after(loses, says(status, body))]) for status, body in GATEWAYS],
    "storage-failed": [Play([after(loses, part)]) for part in (fails("gone", code="outcome_unknown"), fails("rusqlite: disk I/O error"))],
    "lost-then-hindered": [Play([loses, part]) for part in HINDERED],
    "garbled": [Play([after(loses, says(200, body))]) for body in (b"<html>", {"results": [{}], "version": 1, "actor_id": "x"})],
    "lost-then-unreachable": [Play([after(loses, stops)])],
    "lost-then-busy": [Play([loses, BUSY])],
    "lost-then-denied": [Play([loses, says(status)]) for status in (401, 403, 404, 413)],
    "lost-then-failed": [Play([loses, passes], FAILING), Play([drops, passes], [INSERT, "SELECT json('{')"])],
}


def test_each_row_has_a_play() -> None:
    assert ROWS.keys() == PLAYS.keys()


@pytest.mark.parametrize("has_transport", [False, True], ids=["own", "httpx"])
@pytest.mark.parametrize("kind", PLAYS)
def test_row(
    kind: str, has_transport: bool, common: Any, stage: Stage, connect: Callable[..., Any], request: pytest.FixtureRequest
) -> None:
    known, is_sent_again, reported = ROWS[kind]
    tls = certified(request.getfixturevalue("workspace"))[0] if kind == "untrusted" else None
    direct = connect(common)
    for play in PLAYS[kind]:
        direct.execute("DELETE FROM rows")
        server = stage(*play.parts, agent=common, tls=tls)
        log = Counting()
        options: dict[str, Any] = {"resend": Reconnect(attempts=2, first_pause=0), "logger": log}
        if has_transport:
            options["transport"] = (httpx.HTTPTransport if isinstance(direct, Client) else httpx.AsyncHTTPTransport)(verify=bool(tls))
        error = None
        with pytest.MonkeyPatch.context() as patch:
            if kind == "silent":
                patch.setattr(messages, "GRACE", 0.1)
                options["timeout"] = 0.2
            try:
                done = connect(server.url, **options).execute(play.sql, **play.options)
                assert done.repeated == is_sent_again
                assert done.durable is None or not done.durable.enough
                assert done.rows == []
            except (PatinaError, ValueError) as raised:
                error = raised

        if reported == "result":
            assert error is None
        else:
            assert isinstance(error, getattr(patina_client, reported, None) or getattr(builtins, reported))
        assert isinstance(error, OutcomeUnknown) == (known == "unknown")
        assert bool(log.repetitions) == is_sent_again
        assert len({call.headers["idempotency-key"] for call in server.calls}) <= 1
        if isinstance(error, OutcomeUnknown):
            assert not isinstance(error, patina_client.RequestFailed)
            # As the page advises. Only an agent that was slow may not have run it yet.
            assert direct.execute(play.sql, key=error.key).repeated or kind == "silent"
        assert direct.query("SELECT count(*) FROM rows").one() == (0 if known == "not run" else 1,)


class Counting(logging.Logger):
    def __init__(self) -> None:
        super().__init__("counting")
        self.repetitions = 0

    def handle(self, record: logging.LogRecord) -> None:
        self.repetitions += "sent again" in record.getMessage()


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_token_function_does_not_hide_a_lost_answer(kind: Any, stage: Stage) -> None:
    tokens = ["first"]
    client = kind(stage(drops).url, token=tokens.pop, resend=Reconnect(first_pause=0))
    with pytest.raises(OutcomeUnknown) as caught:
        asyncio.run(client.execute(INSERT)) if kind is AsyncClient else client.execute(INSERT)
    assert isinstance(caught.value.__cause__, IndexError)


def test_the_key_of_a_cancelled_call_is_in_doubt(stage: Stage) -> None:
    has_come = threading.Event()
    server = stage(after(lambda _: has_come.set(), Call.hang), says(401))

    async def play() -> None:
        async with AsyncClient(server.url) as client:
            first = asyncio.ensure_future(client.execute(INSERT, key="order-17"))
            assert await asyncio.to_thread(has_come.wait, PATIENCE)
            first.cancel()
            with pytest.raises(asyncio.CancelledError):
                await first
            with pytest.raises(OutcomeUnknown):
                await client.execute(INSERT, key="order-17")
            with pytest.raises(patina_client.RequestFailed):
                await client.execute(INSERT, key="order-18")

    asyncio.run(play())
