"""Both clients against a real agent."""

import inspect
import socket
from collections.abc import Callable
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import Any
from uuid import UUID

import httpx
import pytest
from harness import Agent, wait_until

from patina_client import (
    AsyncClient,
    AsyncRows,
    Client,
    ConnectionFailed,
    Durable,
    NotOneRow,
    OutcomeUnknown,
    Reconnect,
    RequestFailed,
    Rows,
    TableStats,
    Unavailable,
)

Connect = Callable[..., Any]
ENDLESS = "WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n)"


@dataclass
class Shared:
    name: str
    value: int | None
    ratio: float | None
    data: bytes | None


def test_values_come_back_as_they_were(common: Any, connect: Connect) -> None:
    client = connect(common)
    rows = [("a\u2028\u0085\n", 2**63 - 1, 1.0, b"\x00\xff"), ("é", -(2**63), -0.5, b""), ("none", None, None, None)]
    insert = "INSERT INTO shared (name, value, ratio, data) VALUES (?, ?, ?, ?)"
    done = client.execute([(insert, row) for row in rows])
    assert (done.rows_affected, done.rows_affected_each) == (3, (1, 1, 1))
    assert isinstance(done.actor, UUID)
    assert done.version
    query = client.query("SELECT * FROM shared ORDER BY rowid")
    assert query.all() == list(query) == rows
    assert query.into(Shared).all() == [Shared(*row) for row in rows]
    assert query.dicts().first() == {"name": rows[0][0], "value": 2**63 - 1, "ratio": 1.0, "data": b"\x00\xff"}
    assert client.query("SELECT value FROM shared WHERE name = :name", {"name": "é"}).one() == (-(2**63),)
    assert client.query("SELECT 1 FROM shared WHERE name = ?", ["x"]).first() is None
    with pytest.raises(NotOneRow, match="more than one row"):
        query.one()


def test_rows_come_as_they_are_read(common: Any, connect: Connect) -> None:
    """An endless answer can be begun, and left."""
    client = connect(common)
    assert client.query(f"{ENDLESS} SELECT x FROM n").first() == (1,)
    assert client.query("SELECT 2").one() == (2,)


def test_errors_say_what_and_where(common: Any, connect: Connect) -> None:
    client = connect(common)
    with pytest.raises(RequestFailed, match=rf"POST http://127.0.0.1:{common.api_port}/v1/queries.*: no such table: absent") as query:
        client.query("SELECT * FROM absent").all()
    assert query.value.status == 400
    with pytest.raises(RequestFailed, match="UNIQUE constraint failed") as transaction:
        client.execute([("INSERT INTO rows (id) VALUES (?)", [1]), "INSERT INTO rows (id) VALUES (1)"])
    assert transaction.value.status == 500
    assert client.query("SELECT * FROM rows").all() == []
    with pytest.raises(RequestFailed, match="interrupted"):
        connect(common, timeout=0.05).query(f"{ENDLESS} SELECT count(*) FROM n").all()


def test_no_agent(connect: Connect) -> None:
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))  # Held, so that nobody else listens there.
        with pytest.raises(ConnectionFailed, match="is the agent running"):
            connect(SimpleNamespace(api_port=silent.getsockname()[1])).health()


def test_token(workspace: Any, connect: Connect) -> None:
    agent = Agent(workspace, "guarded", lines='[api.authz]\nbearer-token = "secret"').start()
    assert connect(agent, token="secret").health().members == 1
    with pytest.raises(RequestFailed, match="requires a valid token"):
        connect(agent).health()


def test_status(common: Any, connect: Connect) -> None:
    client = connect(common)
    client.execute("INSERT INTO rows (id) VALUES (1), (2)")
    assert client.table_stats("rows", "shared", "absent") == TableStats(2, ("absent",))
    assert client.health().gaps == 0


def test_rows_of_transactions(common: Any, connect: Connect) -> None:
    client = connect(common)
    insert = "INSERT INTO shared (name, data) VALUES (?, ?) RETURNING name, data"
    done = client.execute([(insert, ["a", b"\x01"]), "DELETE FROM rows", "SELECT count(*) FROM shared"])
    assert done.rows == [("a", b"\x01"), (1,)]
    assert done.rows_each == ((("a", b"\x01"),), (), ((1,),))


def test_lists_and_dicts_are_json(common: Any, connect: Connect) -> None:
    """Also a list that the agent would take for a blob."""
    client = connect(common)
    assert client.query("SELECT value FROM json_each(?)", [[1, 255]]).all() == [(1,), (255,)]
    assert client.query("SELECT :a ->> 'b', typeof(:a)", {"a": {"b": "é"}}).one() == ("é", "text")


def test_a_key_runs_once(agent: Any, connect: Connect) -> None:
    insert = "INSERT INTO rows (id) VALUES (1) RETURNING id"
    first = connect(agent).execute(insert, key="first")
    agent.kill()
    agent.start()
    again = connect(agent).execute(insert, key="first")
    assert (first.repeated, again.repeated) == (False, True)
    assert (again.rows, again.version) == (first.rows, first.version) == ([(1,)], 1)
    with pytest.raises(RequestFailed, match="use a new key") as other:
        connect(agent).execute("DELETE FROM rows", key="first")
    assert other.value.status == 422


class Losing(httpx.HTTPTransport):
    """Loses the first answer on its way."""

    is_lost = False

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        answer = super().handle_request(request)
        if self.is_lost:
            return answer
        self.is_lost = True
        answer.close()
        raise httpx.ReadError("lost", request=request)


def test_a_lost_answer_comes_again(common: Any, connect: Connect) -> None:
    connect(common).execute("INSERT INTO rows (id) VALUES (1)")
    with Client(f"http://127.0.0.1:{common.api_port}", transport=Losing()) as client:
        done = client.execute("UPDATE rows SET number = number + 1 RETURNING number")
    assert (done.rows, done.repeated) == ([(1,)], True)
    assert connect(common).query("SELECT number FROM rows").one() == (1,)


def test_transactions_outlive_their_agent(agent: Any, connect: Connect) -> None:
    client = connect(agent)
    client.execute("INSERT INTO rows (id) VALUES (1)")
    agent.kill()
    agent.start(wait=False)
    assert client.execute("UPDATE rows SET number = number + 1 RETURNING number").rows == [(1,)]


def test_other_nodes(workspace: Any, connect: Connect) -> None:
    agent, other = workspace.cluster(2)
    client, reader = connect(agent), connect(other)
    for each in (client, reader):
        wait_until(each.ready, 120, "the agent is ready")
    first = client.execute("INSERT INTO rows (id) VALUES (1)")
    second = connect(other).execute("INSERT INTO rows (id) VALUES (2)")
    nothing = client.execute("DELETE FROM rows WHERE id = 3")
    assert reader.query("SELECT id FROM rows", after=first).all() == [(1,), (2,)]
    assert client.query("SELECT id FROM rows", after=[first, second, nothing]).all() == [(1,), (2,)]
    with pytest.raises(Unavailable, match="have not reached"):
        connect(other, timeout=0.1).query("SELECT 1", after=replace(first, version=1000)).all()
    assert first.durable is None
    assert client.execute("DELETE FROM rows", wait="all").durable == Durable(True, (second.actor,), ())
    other.kill()
    assert client.execute("INSERT INTO rows (id) VALUES (3)", wait=1, wait_timeout=0.1).durable == Durable(False, (), (second.actor,))


def test_lost_answers() -> None:
    """Only a transaction that was sent may be committed although there is no answer."""

    def broken(request: httpx.Request) -> httpx.Response:
        raise httpx.ReadError("reset", request=request)

    with Client("http://agent", transport=httpx.MockTransport(broken), resend=Reconnect(attempts=0)) as client:
        with pytest.raises(OutcomeUnknown, match="committed or not"):
            client.execute("DELETE FROM rows")
        with pytest.raises(ConnectionFailed, match="reset") as caught:
            client.query("SELECT 1").all()
        assert not isinstance(caught.value, OutcomeUnknown)


@pytest.mark.parametrize(("blocking", "other"), [(Client, AsyncClient), (Rows, AsyncRows)])
def test_both_clients_have_the_same_methods(blocking: type, other: type) -> None:
    def methods(kind: type) -> dict[str, list[str]]:
        return {name: list(inspect.signature(each).parameters) for name, each in vars(kind).items() if callable(each) and name[0] != "_"}

    assert methods(blocking) == methods(other)
