"""How streams go on after breaks, without an agent and without waiting."""

from collections.abc import Iterable
from typing import Any

import pytest

from patina_client import Change, ConnectionFailed, HistoryLost, Listening, Missing, Position, Reconnect, RequestFailed, Result, Unavailable
from patina_client.messages import failure
from patina_client.streams import Changes, Stream, Subscription, Updates

BROKEN = ConnectionFailed("broken")
RESUMING = "skip_rows=true&renew=true&batches=true"
HEADERS = {"corro-query-id": "the-id"}


def tell(stream: Stream[Any], *messages: dict[str, Any]) -> list[Any]:
    """What a new connection with these lines tells the program."""
    return [*stream.open(HEADERS), *(event for message in messages for event in stream.take(message))]


def result(rows: dict[int, list[Any]], change: int) -> Iterable[dict[str, Any]]:
    return [{"columns": ["a"]}, *({"row": [number, cells]} for number, cells in rows.items()), {"eoq": {"time": 0.1, "change_id": change}}]


def subscription(*, restart: bool = False) -> Subscription:
    return Subscription("S", (), Reconnect(), restart=restart)


@pytest.mark.parametrize("change", [0, 4])
def test_subscription_goes_on_behind_its_last_change(change: int) -> None:
    stream = subscription()
    assert (stream.request().method, stream.request().path) == ("POST", "/v1/subscriptions?batches=true")
    assert tell(stream, *result({1: ["x"]}, change)) == [Result(("a",), {1: ("x",)})]
    stream.pause(BROKEN)
    assert (stream.request().method, stream.request().path) == ("GET", f"/v1/subscriptions/the-id?from={change}&{RESUMING}")
    assert tell(stream, {"change": ["update", 1, [[1, 2]], change + 1]}) == [Change("update", 1, (b"\x01\x02",))]
    assert stream.request().path == f"/v1/subscriptions/the-id?from={change + 1}&{RESUMING}"


@pytest.mark.parametrize("error", [RequestFailed("unknown", 404), RequestFailed("older changes are deleted", 200), HistoryLost("a gap")])
def test_forgotten_subscription(error: Any) -> None:
    stream = subscription()
    tell(stream, *result({}, 7))
    with pytest.raises(HistoryLost, match="restart=True"):
        stream.pause(error)
    stream = subscription(restart=True)
    tell(stream, *result({}, 7))
    stream.pause(error)
    assert stream.request().method == "POST"
    assert tell(stream, *result({1: ["x"]}, 0)) == [Result(("a",), {1: ("x",)}, restarted=str(error))]


def test_batches_and_new_ids() -> None:
    stream = subscription()
    tell(stream, *result({}, 0))
    first, second, third = ({"change": ["insert", number, ["x"], number]} for number in (1, 2, 3))
    assert [change.more for change in tell(stream, {"batch_end": 2}, first, second, third)] == [True, False, False]
    stream.open({"corro-query-id": "next-run"})
    assert stream.request().path.startswith("/v1/subscriptions/next-run?from=3&")


def test_missing_change() -> None:
    stream = subscription()
    tell(stream, *result({}, 7))
    with pytest.raises(HistoryLost, match="change 9 of the subscription follows 7"):
        tell(stream, {"change": ["insert", 1, ["x"], 9]})


def test_changes() -> None:
    stream = Changes(None, ["a", "b"], Reconnect(), restart=True)
    assert stream.request().path == "/v1/changes?tables=a%2Cb"
    assert tell(stream, {"position": 10}) == [Position(10)]
    assert tell(stream, {"missing": {"id": 12, "tables": ["a"]}}) == [Missing(12, ("a",))]
    stream.pause(BROKEN)
    assert stream.request().path == "/v1/changes?after=12&tables=a%2Cb"
    assert tell(stream, {"position": 12}) == []
    stream.pause(failure(400, b'{"error":"gone"}'))
    assert stream.request().path == "/v1/changes?tables=a%2Cb"
    assert tell(stream, {"position": 20}) == [Position(20, restarted="gone (status 400)")]


def test_updates_say_when_something_was_missed() -> None:
    stream = Updates("a b", Reconnect())
    assert stream.request().path == "/v1/updates/a%20b"
    assert tell(stream) == [Listening()]
    stream.pause(BROKEN)
    assert tell(stream) == [Listening(restarted="broken")]


@pytest.mark.parametrize("stream", [subscription(restart=True), Changes(None, (), Reconnect(), restart=True), Updates("t", Reconnect())])
def test_first_request_is_repeated_unless_it_is_refused(stream: Stream[Any]) -> None:
    for error in (RequestFailed("no such table", 400), RequestFailed("not found", 404)):
        with pytest.raises(RequestFailed) as caught:
            stream.pause(error)
        assert caught.value is error
    twice = Reconnect(attempts=2)
    stream.pause(BROKEN, twice)
    stream.pause(Unavailable("busy", 503), twice)
    with pytest.raises(ConnectionFailed):
        stream.pause(BROKEN, twice)


def test_pauses_are_bounded() -> None:
    stream = Updates("t", Reconnect(attempts=5, first_pause=1, longest_pause=5))
    tell(stream)
    assert all(longest / 2 <= stream.pause(BROKEN) <= longest for longest in (1, 2, 4, 5, 5))
    with pytest.raises(ConnectionFailed):
        stream.pause(BROKEN)
    assert Reconnect().pause(10**6) <= Reconnect().longest_pause


def test_refusal_ends_a_stream() -> None:
    stream = subscription(restart=True)
    tell(stream, *result({}, 1))
    with pytest.raises(RequestFailed, match="token"):
        stream.pause(RequestFailed("another token", 401))
