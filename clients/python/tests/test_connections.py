"""Several agents, tokens that change, TLS, former agents, and streams that are waited for."""

import asyncio
import json
import logging
import random
import signal
import socket
import ssl
import struct
from collections.abc import Callable
from typing import Any

import pytest
from harness import Agent, wait_until
from stand_ins import CHANGE, DONE, PATIENCE, RESULT, ROW, Call, Stage, after, anew, certified, drops, passes, says, stops

from patina_client import AsyncClient, Change, Client, ConnectionFailed, OutcomeUnknown, Position, Reconnect, RequestFailed, Unavailable
from patina_client.http1 import AnswerReader
from patina_client.ways import Break

Connect = Callable[..., Any]
QUICK = Reconnect(attempts=2, first_pause=0)
NEVER = Reconnect(attempts=0)
INSERT = "INSERT INTO rows (number) VALUES (1)"


def test_the_next_agent_is_asked_and_kept(stage: Stage, connect: Connect) -> None:
    busy, good = stage(says(503, b"too many")), stage(says(200, DONE), says(200, ROW))
    client = connect([stage().url, busy.url, good.url], resend=NEVER)
    assert client.execute(INSERT).rows_affected == 1
    assert client.query("SELECT 1").one() == (1,)
    assert (len(busy.calls), len(good.calls)) == (1, 2)
    with pytest.raises(Unavailable):
        client.query("SELECT 1", agent=busy.url).one()


def test_a_transaction_that_may_have_run_stays(stage: Stage, connect: Connect) -> None:
    first, second = stage(after(stops, drops)), stage(says(200, DONE))
    client = connect([first.url, second.url], resend=QUICK)
    with pytest.raises(OutcomeUnknown) as caught:
        client.execute(INSERT)
    assert (caught.value.agent, caught.value.key) == (first.url, first.calls[0].headers["idempotency-key"])
    with pytest.raises(ConnectionFailed):
        client.execute(INSERT, key=caught.value.key)
    assert second.calls == []
    client.execute(INSERT)
    client.execute(INSERT, key="other", agent=second.url)
    assert len(second.calls) == 2


def test_a_key_in_doubt_stays_so_and_keeps_its_agent(stage: Stage, connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    busy, taken = says(503, b"too many"), says(422, {"results": [{"error": "another transaction's"}]})
    first, second = stage(busy), stage(drops, busy, taken, says(401), says(200, DONE), busy, drops)
    client = connect([first.url, second.url], resend=NEVER)
    with pytest.raises(OutcomeUnknown) as caught:
        client.execute(INSERT)
    for kind in (OutcomeUnknown, RequestFailed, OutcomeUnknown):
        with pytest.raises(kind):
            client.execute(INSERT, key=caught.value.key)
    client.execute(INSERT, key=caught.value.key)
    with pytest.raises(Unavailable):
        client.execute(INSERT, key=caught.value.key)
    assert len(first.calls) == 1

    monkeypatch.setattr("patina_client.agents.MOST_DOUBTS", 1)
    with pytest.raises(OutcomeUnknown):
        client.execute(INSERT, key="later", agent=second.url)
    with pytest.raises(Unavailable, match=first.url):
        client.execute(INSERT, key=caught.value.key)


def test_a_read_follows_a_write_that_was_sent_again(stage: Stage, connect: Connect) -> None:
    first, second = stage(drops, says(200, DONE), says(200, ROW)), stage(says(200, ROW))
    client = connect([first.url, second.url], resend=QUICK)
    client.execute(INSERT)
    client.query("SELECT 1").one()
    assert second.calls == []


def test_an_error_that_the_program_handles_is_not_taken_for_the_cause(stage: Stage) -> None:
    def resets(call: Call) -> None:
        call.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    with Client(stage(resets).url, resend=NEVER) as client:
        try:
            raise ssl.SSLCertVerificationError("of a site that the program watches")
        except ssl.SSLError:
            with pytest.raises(OutcomeUnknown):
                client.execute(INSERT)


def test_a_proxy_is_told_not_to_compress(stage: Stage, connect: Connect) -> None:
    server = stage(says(200, ROW))
    connect(server).query("SELECT 1").one()
    assert server.calls[0].headers["accept-encoding"] == "identity"


def test_time_outs_hold(stage: Stage, connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("patina_client.messages.GRACE", 0.1)
    hanging = stage(Call.hang)
    client = connect(hanging, timeout=0.1)
    for ask in (client.query("SELECT 1").all, client.ready, client.health, client.table_stats):
        with pytest.raises(ConnectionFailed, match="no data arrived"):
            ask()
    wait_until(lambda: len(hanging.calls) >= 4, PATIENCE, "all have come")
    assert len(hanging.calls) == 4
    good = stage(says(200, ROW))

    def passes_over() -> bool:
        try:
            return bool(connect([hanging.url, good.url], timeout=0.4).query("SELECT 1").one() == (1,))
        except ConnectionFailed:  # On a busy machine the second may be too slow as well.
            return False

    wait_until(passes_over, PATIENCE, "the second has answered")


def test_the_second_address_of_a_name(stage: Stage, connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    """The queue of the first is full, so that it is as silent as a host that is off."""
    good = stage(says(200, DONE))
    with socket.create_server(("127.0.0.1", 0), backlog=0) as off, socket.create_connection(off.getsockname()):
        places = [off.getsockname(), ("127.0.0.1", good.api_port)]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: [(socket.AF_INET, 0, 0, "", place) for place in places])
        monkeypatch.setattr("patina_client.sockets.CONNECT_SECONDS", 0.3)
        assert connect("http://localhost", resend=NEVER).execute(INSERT).rows_affected == 1
        del places[1]
        with pytest.raises(ConnectionFailed, match="timed out") as caught:
            connect("http://localhost", resend=NEVER).execute(INSERT)
        assert not isinstance(caught.value, OutcomeUnknown)


def test_names_are_looked_up(common: Any, connect: Connect) -> None:
    assert connect(f"http://localhost:{common.api_port}").query("SELECT 1").one() == (1,)


def test_a_connection_that_was_closed_meanwhile_is_not_used(agent: Any, connect: Connect) -> None:
    client = connect(agent, resend=NEVER)
    client.execute(INSERT)
    agent.kill()
    with pytest.raises(ConnectionFailed) as caught:
        client.execute(INSERT)
    assert not isinstance(caught.value, OutcomeUnknown)


def test_places_in_streams_belong_to_one_agent(stage: Stage, connect: Connect) -> None:
    for restart in (False, True):
        first = stage(after(stops, lambda call: call.begin({"position": 10})))
        second = stage(after(lambda call: call.begin({"position": 99}), Call.hang))
        client = connect([stage().url, first.url, second.url], reconnect=QUICK)
        events = client.changes(restart=restart)
        assert (next(events), events.agent) == (Position(10), first.url)
        if restart:
            again = next(events)
            assert (again.id, events.agent, second.url in again.restarted) == (99, second.url, True)
            assert "after" not in second.calls[0].path
        else:
            with pytest.raises(ConnectionFailed):
                next(events)
            assert second.calls == []
    with pytest.raises(ValueError, match="one agent only"):
        client.changes(after=10)
    next(client.changes(after=99, agent=second.url))
    assert "after=99" in second.calls[-1].path


def test_a_stream_that_finds_no_other_agent_keeps_its_place(stage: Stage, connect: Connect) -> None:
    home = stage(lambda call: call.begin(*RESULT), says(502), says(503), after(lambda call: call.begin(CHANGE), Call.hang))
    events = connect([home.url, stage().url], reconnect=Reconnect(first_pause=0)).subscribe("SELECT id FROM rows", restart=True)
    next(events)
    assert next(events) == Change("insert", 1, (7,))
    assert "from=0" in home.calls[-1].path


def test_a_stream_is_waited_for_with_a_limit(common: Any, connect: Connect) -> None:
    client = connect(common)
    events = client.subscribe(anew("SELECT id FROM rows"))
    assert wait_until(lambda: events.get(0), PATIENCE, "the result comes").rows == {}
    assert (events.get(0.02), events.closed) == (None, False)
    client.execute("INSERT INTO rows (id) VALUES (7)")
    assert events.get().dict() == {"id": 7}
    events.close()
    assert (events.get(), events.closed, list(events)) == (None, True, [])


def test_an_agent_that_hangs_is_told_broken_and_back(agent: Any, caplog: pytest.LogCaptureFixture) -> None:

    told: list[object] = []
    with Client(f"http://127.0.0.1:{agent.api_port}", heartbeat=1) as client, caplog.at_level(logging.INFO, "patina_client"):
        events = client.subscribe("SELECT id FROM rows", on_broken=told.append, on_back=lambda: told.append("back"))
        next(events)
        agent.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: events.get(0.05) or events.broken, PATIENCE, "the stream is broken")
        agent.process.send_signal(signal.SIGCONT)
        client.execute("INSERT INTO rows (id) VALUES (7)")
        assert (events.get(PATIENCE), events.broken) == (Change("insert", 1, (7,)), None)
    assert ("no data arrived for 3 seconds" in str(told[0]), told[1]) == (True, "back")
    # On a busy machine it may break once more.
    assert [record.levelname for record in caplog.records[:2]] == ["WARNING", "INFO"]


def test_what_is_not_silence(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    """That of a former agent, which has promised no heartbeats, and the time in which the program does not read."""
    monkeypatch.setattr("patina_client.session.MISSED_HEARTBEATS", 1)
    former = stage(after(lambda call: call.begin(*RESULT), Call.hang))
    beating = stage(after(lambda call: call.begin(*RESULT, fields="patina-heartbeat: 1\r\n"), Call.hang))
    with Client(former.url, heartbeat=1) as one, Client(beating.url, heartbeat=1) as other:
        quiet, unread = one.subscribe("SELECT 1"), other.subscribe("SELECT 1")
        next(quiet), next(unread)
        assert unread.get(0) is None
        assert quiet.get(1.3) is None
        beating.calls[0].write(b"\n" + json.dumps(CHANGE).encode() + b"\n")
        assert unread.get(PATIENCE) == Change("insert", 1, (7,))
    assert (len(former.calls), len(beating.calls)) == (1, 1)


def test_tokens_change(workspace: Any, connect: Connect, caplog: pytest.LogCaptureFixture) -> None:
    agent = Agent(workspace, "guarded", lines='[api.authz]\nbearer-token = "secret"').start()
    tokens = iter(["old", "secret", "wrong", "worse", "never asked for"])
    client = connect(agent, token=lambda: next(tokens))
    with caplog.at_level(logging.DEBUG, "patina_client"):
        client.execute("INSERT INTO rows (payload) VALUES (?)", ["private"])
    assert [word in caplog.text for word in ("401", "200", "secret", "private")] == [True, True, False, False]
    with pytest.raises(RequestFailed, match="token"):
        client.health()
    assert list(tokens) == ["never asked for"]


def test_an_async_token_function(stage: Stage) -> None:
    async def token() -> str:
        await asyncio.sleep(0)
        return "fresh"

    server = stage(says(200, ROW))
    asyncio.run(AsyncClient(server.url, token=token).query("SELECT 1").one())
    assert server.calls[0].headers["authorization"] == "Bearer fresh"
    with pytest.raises(TypeError, match="AsyncClient"):
        Client(token=token)  # type: ignore[arg-type]


def test_https(workspace: Any, connect: Connect, common: Any) -> None:
    authority = certified(workspace)[1]
    files = f'cert_file = "{workspace.directory}/server_cert.pem"\nkey_file = "{workspace.directory}/server_key.pem"'
    agent = Agent(workspace, "secure", lines=f"[api.tls]\n{files}").start(wait=False)
    patient = Reconnect(attempts=600, longest_pause=0.05)
    client = connect(f"https://127.0.0.1:{agent.api_port}", verify=authority, resend=patient)
    events = client.subscribe("SELECT name FROM shared")
    next(events)
    blob = random.randbytes(1 << 20)
    client.execute("INSERT INTO shared (name, data) VALUES ('a', ?)", [blob])
    assert client.query("SELECT data FROM shared").one() == (blob,)
    assert next(events).row == ("a",)
    with pytest.raises(ConnectionFailed, match="try http://"):
        connect(f"https://127.0.0.1:{common.api_port}", verify=ssl.create_default_context(cafile=authority)).execute(INSERT)


def test_blobs_travel_as_base64_where_the_agent_knows_it(common: Any, stage: Stage, connect: Connect) -> None:
    def former(call: Call) -> None:
        call.path = call.path.replace("blobs=", "unknown=")
        call.respond(422, b"the statement has no query") if b'"sql"' in call.body else passes(call)

    blob = random.randbytes(30_000)
    for part, sizes in ((passes, [True] * 3), (former, [True, False, False, False])):
        server = stage(part, agent=common)
        client = connect(server)
        assert client.execute("REPLACE INTO shared (name, data) VALUES ('a', ?) RETURNING data", [blob]).rows == [(blob,)]
        assert client.query("SELECT data FROM shared WHERE data = :blob", {"blob": blob}).one() == (blob,)
        assert client.executemany("UPDATE shared SET data = ? WHERE name = ?", [(blob, "a"), (b"", "b")]).rows_affected_each == (1, 0)
        assert [len(call.body) < 41_000 for call in server.calls] == sizes
    assert server.calls[0].headers["idempotency-key"] == server.calls[1].headers["idempotency-key"]


def test_a_body_that_is_too_large_has_not_run(workspace: Any, connect: Connect) -> None:
    agent = Agent(workspace, "small")
    agent.configuration.write_text(agent.configuration.read_text().replace("[api]", "[api]\nmax_body_bytes = 65536"))
    with pytest.raises(RequestFailed) as caught:
        connect(agent.start()).execute("INSERT INTO rows (payload) VALUES (?)", ["x" * 20_000_000])
    assert caught.value.status == 413


ANSWERS = [
    (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", True),
    (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\nhe\r\n3\r\nllo\r\n0\r\ntrailer: 1\r\n\r\n", True),
    (b"HTTP/1.1 200\r\nConnection: close\r\ncontent-length:5\r\n\r\nhello", False),
    (b"HTTP/1.0 200 OK\r\n\r\nhello", False),
]


def read(data: bytes, size: int) -> tuple[bytes, bool]:
    reader = AnswerReader()
    body = b"".join(reader.take(data[start : start + size]) for start in range(0, len(data), size) if not reader.is_whole)
    if not reader.is_whole:
        reader.take(b"")
    return body, reader.keeps_connection


@pytest.mark.parametrize(("data", "is_kept"), ANSWERS, ids=["length", "chunks", "closing", "until the end"])
def test_answers_in_any_pieces(data: bytes, is_kept: bool) -> None:
    assert {read(data, size) for size in range(1, len(data) + 1)} == {(b"hello", is_kept)}
    assert not read(data + b"HTTP/1.1 200 OK\r\n\r\n", 999)[1]
    for end in range(1, len(data) if is_kept else 0):
        with pytest.raises(Break):
            read(data[:end], 7)


def test_fields_that_contradict_each_other() -> None:
    head = b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n"
    assert read(head + b"content-length: 1\r\n\r\na", 99) == (b"a", True)
    assert read(head + b"connection: close\r\nconnection: other\r\n\r\na", 99) == (b"a", False)
    assert read(head + b"transfer-encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n", 99) == (b"ab", False)
    with pytest.raises(Break, match="not HTTP"):
        read(head + b"content-length: 2\r\n\r\nab", 99)


def test_any_bytes_are_an_answer_or_a_break() -> None:
    chance, outcomes = random.Random(1), set()
    for _ in range(5000):
        data = bytearray(chance.choice(ANSWERS)[0])
        for _ in range(chance.randint(1, 3)):
            place = chance.randrange(len(data))
            data[place : place + chance.randint(0, 2)] = chance.choice([b"", b"\r\n", b"-1", b"f" * 20, chance.randbytes(1)])
        try:
            outcomes.add(type(read(bytes(data), chance.randint(1, 99))))
        except Break:
            outcomes.add(Break)  # type: ignore[arg-type]
    assert len(outcomes) == 2
    with pytest.raises(Break, match="not HTTP"):
        read(b"HTTP/1.1 200 OK\r\n" + b"a" * 70_000, 9999)
