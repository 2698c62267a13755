"""How transactions are sent again, without an agent and without waiting."""

import json
from collections.abc import Callable
from typing import Any

import httpx
import pytest

from patina_client import Client, ConnectionFailed, OutcomeUnknown, PatinaError, Reconnect, RequestFailed, Unavailable

ANSWER = {"results": [{"rows_affected": 1}], "version": 1, "actor_id": "0" * 32}
FAILURE = {"results": [{"error": "rusqlite: no such table: rows"}]}


def asked(*answers: int | type[httpx.RequestError], key: str | None = None) -> tuple[list[Any], PatinaError | None]:
    """The keys of the requests that a transaction takes when these are the answers, and how it ends."""
    left, keys = list(answers), []

    def answer(request: httpx.Request) -> httpx.Response:
        keys.append(request.headers["idempotency-key"])
        match left.pop(0):
            case int(status):
                return httpx.Response(status, content=json.dumps(ANSWER if status == 200 else FAILURE))
            case error:
                raise error("broken", request=request)

    with Client("http://agent", transport=httpx.MockTransport(answer), resend=Reconnect(attempts=2, first_pause=0)) as client:
        try:
            client.execute("DELETE FROM rows", key=key)
        except PatinaError as error:
            return keys, error
    return keys, None


def test_the_same_key_until_there_is_an_answer() -> None:
    keys, error = asked(httpx.ReadError, 503, 200)
    assert (len(keys), len(set(keys)), error) == (3, 1, None)
    assert asked(200)[0] != asked(200)[0]
    assert asked(httpx.ConnectError, 200, key="mine") == (["mine", "mine"], None)


@pytest.mark.parametrize(
    ("answers", "kind"),
    [
        ((httpx.ConnectError,) * 3, ConnectionFailed),
        ((503,) * 3, Unavailable),
        ((httpx.ReadError, 503, httpx.ConnectError), OutcomeUnknown),
        ((httpx.ReadTimeout,), OutcomeUnknown),
        ((httpx.ReadError, 500), RequestFailed),
    ],
)
def test_what_remains(answers: Any, kind: Callable[..., PatinaError]) -> None:
    """An answer that was lost may have been a success, unless another one says that it was none."""
    keys, error = asked(*answers)
    assert (len(keys), type(error)) == (len(answers), kind)


@pytest.mark.parametrize("key", ["", "a b", "é", "a\n", "a" * 256])
def test_keys_that_could_be_taken_for_others(key: str) -> None:
    with pytest.raises(ValueError, match="1 to 255 ASCII characters"):
        asked(key=key)
