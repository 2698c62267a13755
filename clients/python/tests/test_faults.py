"""Faults of the library's first release. Each test uses only what that had, so that it can be seen to fail there."""

import asyncio
import multiprocessing
import os
import re
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from harness import Agent, free_ports, wait_until
from nginx import Nginx
from stand_ins import CHANGE, PATIENCE, RESULT, ROW, Call, Stage, after, anew, certified, drops, in_background, loses, passes, says, stops

import patina_client
from patina_client import (
    AsyncClient,
    Change,
    Client,
    ConnectionFailed,
    HistoryLost,
    OutcomeUnknown,
    PatinaError,
    Reconnect,
    RequestFailed,
    Result,
    messages,
)

Connect = Callable[..., Any]
QUICK = Reconnect(attempts=2, first_pause=0)
INSERT = "INSERT INTO rows (number) VALUES (1)"
BOTH_WAYS = pytest.mark.parametrize("has_transport", [False, True], ids=["own", "httpx"])


def url(agent: Any) -> str:
    return f"http://127.0.0.1:{agent.api_port}"


def way(has_transport: bool, kind: Callable[..., Any]) -> dict[str, Any]:
    return {"transport": kind(verify=False)} if has_transport else {}


@BOTH_WAYS
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_processes_have_connections_of_their_own(common: Any, has_transport: bool) -> None:
    context = multiprocessing.get_context("fork")
    barrier = context.Barrier(2)

    def child(name: str) -> None:
        barrier.wait(PATIENCE)
        for _ in range(30):
            assert client.execute("INSERT INTO rows (node) VALUES (?) RETURNING node", [name]).rows == [(name,)]
        client.close()

    with Client(url(common), timeout=5, resend=Reconnect(attempts=0), **way(has_transport, httpx.HTTPTransport)) as client:
        events = client.subscribe(anew("SELECT name FROM shared"))
        next(events)
        client.query("SELECT 0").all()
        children = [context.Process(target=child, args=(name,)) for name in "ab"]
        for each in children:
            each.start()
        for each in children:
            each.join(PATIENCE)
            each.kill()
        assert [each.exitcode for each in children] == [0, 0]
        client.execute("INSERT INTO shared (name) VALUES ('parent')")
        assert next(events).row == ("parent",)  # type: ignore[union-attr]
        events.close()


@pytest.mark.parametrize("status", [502, 504])
def test_a_proxy_gives_up_after_the_commit(common: Any, stage: Stage, connect: Connect, status: int) -> None:
    assert connect(stage(after(loses, says(status)), passes, agent=common), resend=QUICK).execute(INSERT).repeated
    with pytest.raises(OutcomeUnknown):
        connect(stage(after(loses, says(status)), agent=common), resend=QUICK).execute(INSERT)
    assert connect(common).query("SELECT count(*) FROM rows").one() == (2,)


@pytest.mark.parametrize("is_former", [False, True], ids=["agent", "former agent"])
def test_rows_that_were_lost_are_not_none(common: Any, stage: Stage, connect: Connect, is_former: bool) -> None:
    def answers(call: Call) -> None:
        status, body = call.ask_agent()
        call.respond(status, body.replace(b',"rows_lost":true', b"") if is_former else body)

    client = connect(stage(loses, answers, agent=common), resend=QUICK)
    done = client.execute([INSERT, "UPDATE rows SET number = 2 RETURNING id, zeroblob(70000)"])
    assert (done.rows_affected, done.rows_each[0]) == (2, ())
    for look in (lambda: done.rows, lambda: len(done.rows_each[1]), lambda: bool(done.rows_each[1]), lambda: done.rows_each[1] == ()):
        with pytest.raises(PatinaError, match="committed, but its rows are gone"):
            look()
    nothing = connect(stage(loses, answers, agent=common), resend=QUICK).execute("DELETE FROM rows WHERE 0 RETURNING id")
    assert (nothing.repeated, nothing.rows) == (True, [])


@pytest.mark.parametrize("last", [says(401), says(404), says(200, b"<html>"), after(drops, stops)], ids=["401", "404", "html", "gone"])
def test_unknown_stays_unknown(common: Any, stage: Stage, connect: Connect, last: Any) -> None:
    with pytest.raises(OutcomeUnknown):
        connect(stage(loses, last, agent=common), resend=QUICK).execute(INSERT)


@pytest.fixture
def proxy(agent: Any, tmp_path: Path) -> Iterator[str]:
    """nginx as it is by default."""
    (port,) = free_ports(1)
    nginx = Nginx(tmp_path, f"server {{ listen 127.0.0.1:{port}; location /patina/ {{ proxy_pass {url(agent)}/; }} }}")

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_until(listens, PATIENCE, "nginx listens")
        yield f"http://127.0.0.1:{port}/patina/"
    finally:
        nginx.process.terminate()
        nginx.process.wait(PATIENCE)


def test_a_stream_behind_nginx_outlives_its_agent(agent: Any, proxy: str, tmp_path: Path) -> None:
    with Client(proxy) as client:
        events = client.subscribe("SELECT id FROM rows", restart=True)
        assert in_background(lambda: next(events))() == Result(("id",), {})
        agent.kill()
        following = in_background(lambda: next(events))
        wait_until(lambda: "connect() failed" in (tmp_path / "nginx.log").read_text(), PATIENCE, "nginx has answered 502")
        agent.start()
        client.execute("INSERT INTO rows (id) VALUES (7)")
        assert following() == Change("insert", 1, (7,))


@BOTH_WAYS
def test_a_wait_that_is_cancelled_does_not_end_a_stream(common: Any, has_transport: bool) -> None:
    async def main() -> None:
        async with AsyncClient(url(common), **way(has_transport, httpx.AsyncHTTPTransport)) as client:
            events = client.subscribe(anew("SELECT id FROM rows"))
            await anext(events)
            for _ in range(2):
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(anext(events), 0.02)
            await client.execute("INSERT INTO rows (id) VALUES (7)")
            assert (await anext(events)).row == (7,)  # type: ignore[union-attr]

    asyncio.run(main())


def test_a_wait_that_is_cancelled_does_not_end_rows(stage: Stage) -> None:
    go_on = threading.Event()

    def slow(call: Call) -> None:
        call.begin({"columns": ["a"]}, {"row": [1, [1]]})
        go_on.wait(PATIENCE)
        call.write(b'{"row":[2,[2]]}\n{"eoq":{}}\n')
        call.connection.sendall(b"0\r\n\r\n")

    async def main() -> None:
        async with AsyncClient(stage(slow).url) as client:
            rows = aiter(client.query("SELECT a"))
            assert await anext(rows) == (1,)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(rows), 0.02)
            go_on.set()
            assert [row async for row in rows] == [(2,)]

    asyncio.run(main())


def test_a_stream_gives_up_on_an_agent_that_never_answers(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(messages, "GRACE", 0.1)
    with Client(stage(Call.hang).url, timeout=0.1, resend=Reconnect(attempts=0)) as client, pytest.raises(ConnectionFailed):
        in_background(lambda: next(client.subscribe("SELECT 1")))()


def test_a_stream_notices_that_heartbeats_are_missing(stage: Stage) -> None:
    beating = "patina-heartbeat: 1\r\n"
    server = stage(after(lambda call: call.begin(*RESULT, fields=beating), Call.hang), after(lambda call: call.begin(CHANGE), Call.hang))
    with Client(server.url) as client:
        events = client.subscribe("SELECT id FROM rows")
        next(events)
        assert in_background(lambda: next(events))() == Change("insert", 1, (7,))
    assert all("heartbeat=15" in call.path for call in server.calls)


def test_a_full_pool_has_sent_nothing() -> None:
    def full(request: httpx.Request) -> httpx.Response:
        raise httpx.PoolTimeout("", request=request)

    with Client("http://agent", transport=httpx.MockTransport(full), resend=QUICK) as client, pytest.raises(ConnectionFailed) as caught:
        client.execute(INSERT)
    assert not isinstance(caught.value, OutcomeUnknown)


def test_streams_over_the_unix_socket_leave_room_for_others(workspace: Any, connect: Connect) -> None:
    agent = Agent(workspace, "local")
    path = agent.directory / "api.sock"
    agent.configuration.write_text(agent.configuration.read_text().replace("[api]", f'[api]\nuds_path = "{path}"'))
    agent.start()
    client = connect(f"unix:{path}", resend=QUICK)
    streams = [client.subscribe("SELECT id FROM rows") for _ in range(101)]
    assert all(next(events).rows == {} for events in streams)
    assert client.execute(INSERT).rows_affected == 1


def test_reads_are_bounded_in_number(stage: Stage) -> None:
    """All that the client lets go are kept waiting, until a request of another kind that was made after them has come through."""
    is_open = threading.Event()
    server = stage(lambda call: call.respond(200, ROW) if call.path == "/v1/ready" or is_open.wait(PATIENCE) else None)

    async def main() -> None:
        async with AsyncClient(server.url) as client:
            queries = asyncio.gather(*(client.query("SELECT 1").one() for _ in range(200)))
            await asyncio.to_thread(wait_until, lambda: len(server.calls) >= 64, PATIENCE, "queries have come")
            await client.ready()
            connections = len(server.connections)
            is_open.set()
            assert await queries == [(1,)] * 200
            assert connections == 64 + 1

    asyncio.run(main())


@pytest.mark.parametrize(
    "first",
    [drops, says(503, b"max concurrency limit reached"), says(502), lambda call: call.begin({"columns": ["a"]})],
    ids=["broken", "busy", "gateway", "no row yet"],
)
def test_reads_are_repeated_until_the_first_row(stage: Stage, connect: Connect, first: Any) -> None:
    assert connect(stage(first, says(200, ROW)), resend=QUICK).query("SELECT 1").all() == [(1,)]
    server = stage(lambda call: call.begin({"columns": ["a"]}, {"row": [1, [1]]}), says(200, ROW))
    with pytest.raises(ConnectionFailed):
        connect(server, resend=QUICK).query("SELECT 1").all()
    assert len(server.calls) == 1


@BOTH_WAYS
def test_one_client_in_several_event_loops(common: Any, has_transport: bool) -> None:
    client = AsyncClient(url(common), resend=Reconnect(attempts=0), **way(has_transport, httpx.AsyncHTTPTransport))
    for number in range(3):
        assert asyncio.run(client.query("SELECT ?", [number]).all()) == [(number,)]
    asyncio.run(client.close())


@BOTH_WAYS
def test_close_ends_streams(stage: Stage, has_transport: bool) -> None:
    """One waits for an event, one for its answer, and one for its next attempt."""
    parts = {"/v1/subscriptions": after(lambda call: call.begin(*RESULT), Call.hang), "/v1/changes": Call.hang, "/v1/updates/t": Call.begin}
    server = stage(lambda call: parts[call.path.partition("?")[0]](call))
    client = Client(server.url, reconnect=Reconnect(first_pause=999, longest_pause=999), **way(has_transport, httpx.HTTPTransport))
    told: list[object] = []

    def follow(events: Any) -> Callable[[], None]:
        return in_background(lambda: told.extend(events))

    loops = [follow(client.subscribe("SELECT id FROM rows")), follow(client.changes()), follow(client.updates("t"))]
    wait_until(lambda: len(server.calls) == 3 and len(told) == 2, PATIENCE, "all streams wait")
    client.close()
    for ended in loops:
        ended()


@pytest.mark.parametrize("has_client_closed", [False, True], ids=["stream", "client"])
@BOTH_WAYS
def test_another_task_ends_a_stream_and_its_connection(stage: Stage, has_transport: bool, has_client_closed: bool) -> None:
    is_gone = threading.Event()
    server = stage(after(after(lambda call: call.begin(*RESULT), Call.hang), lambda _: is_gone.set()))

    async def main() -> None:
        async with AsyncClient(server.url, **way(has_transport, httpx.AsyncHTTPTransport)) as client:
            events = client.subscribe("SELECT id FROM rows")
            await anext(events)
            waiting = asyncio.ensure_future(anext(events, None))
            await asyncio.sleep(0)
            await (client.close() if has_client_closed else events.aclose())
            assert await asyncio.wait_for(waiting, PATIENCE) is None
            assert await asyncio.to_thread(is_gone.wait, PATIENCE)

    asyncio.run(main())


def test_a_stream_waits_for_an_agent_that_starts(workspace: Any, connect: Connect) -> None:
    agent = Agent(workspace, "late")
    agent.prefix = ["sh", "-c", 'sleep 0.3; exec "$@"', "sh"]
    client = connect(agent, resend=Reconnect(attempts=600, longest_pause=0.1))
    agent.start(wait=False)
    assert next(client.subscribe("SELECT id FROM rows")) == Result(("id",), {})


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize("token", ["secret\n", "", "secret\r\nx-other: 1", "sécret"])
def test_a_token_that_cannot_be_sent(kind: Any, token: str) -> None:
    with pytest.raises(ValueError, match="token") as caught:
        kind("http://agent", token=token)
    assert "cret" not in str(caught.value)


@pytest.mark.parametrize("is_former", [False, True], ids=["agent", "former agent"])
def test_a_table_that_is_not_there_is_no_loss(common: Any, stage: Stage, connect: Connect, is_former: bool) -> None:
    place = next(connect(common).changes()).id
    client = connect(stage(says(400, {"error": "no such table: nope"})) if is_former else common)
    with pytest.raises(RequestFailed, match="no such table: nope"):
        next(client.changes(after=place, tables=["nope"]))
    with pytest.raises(HistoryLost):
        next(connect(stage(says(400, {"error": "the changes are gone"})) if is_former else common).changes(after=5))


@pytest.mark.parametrize(
    ("params", "name"),
    [([1, os.fsdecode(b"a\xff")], "2"), ({"file": "\ud83c"}, "file"), ([["\udcff"]], "1")],
    ids=["text", "named", "list"],
)
def test_half_a_character_is_refused_by_name(params: Any, name: str) -> None:
    with Client("http://agent") as client, pytest.raises(ValueError, match=f"parameter {name}: a lone surrogate"):
        client.query("SELECT 1", params)


@pytest.mark.parametrize("options", ["", "transport=httpx.AsyncHTTPTransport(verify=False)"], ids=["own", "httpx"])
def test_a_program_that_leaves_loops_ends_in_silence(common: Any, options: str) -> None:
    program = f"""
import asyncio, httpx
from patina_client import AsyncClient
async def main():
    client = AsyncClient({url(common)!r}, {options})
    async for event in client.subscribe("SELECT id FROM rows"):
        break
    async for row in client.query("SELECT 1"):
        break
asyncio.run(main())
"""
    environment = {**os.environ, "PYTHONPATH": str(Path(patina_client.__file__).parents[1])}
    done = subprocess.run([sys.executable, "-c", program], env=environment, capture_output=True, text=True, timeout=PATIENCE)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("address", ["127.0.0.1:8080", "localhost:8080", "ftp://agent", "http://", "me:secret@agent", "http://agent:port"])
def test_a_url_that_is_none(address: str) -> None:
    with pytest.raises(ValueError, match="use http://") as caught:
        Client(address)
    assert "secret" not in str(caught.value)


def test_a_certificate_that_is_not_trusted(workspace: Any, stage: Stage, connect: Connect) -> None:
    server = stage(drops, tls=certified(workspace)[0])
    with pytest.raises(ConnectionFailed) as caught:
        connect(server.url, resend=QUICK).execute(INSERT)
    assert (len(server.connections), "pass its authority" in str(caught.value)) == (1, True)


def test_a_password_in_the_url_is_not_shown(common: Any, connect: Connect) -> None:
    with pytest.raises(RequestFailed) as caught:
        connect(url(common).replace("//", "//me:secret@")).execute(INSERT)
    assert "secret" not in str(caught.value)
    assert "an agent takes token=" in str(caught.value)


def test_the_readme_installs_from_the_repository() -> None:
    """Anybody may take the name at PyPI."""
    folder = Path(patina_client.__file__).parents[2]
    sources = {"./clients/python", '"git+REPOSITORY_URL#subdirectory=clients/python"', "dist/patina_client-*.whl"}
    assert set(re.findall(r"pip install ([^\s`]+)", (folder / "README.md").read_text())) == sources


def test_clients_do_not_come_back_together() -> None:
    assert len({Reconnect().pause(3) for _ in range(20)}) > 10
