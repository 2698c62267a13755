"""What is asked of an agent, and what it answers. No IO."""

import json
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from secrets import token_hex
from typing import Any, Literal, NamedTuple
from urllib.parse import quote, urlencode
from uuid import UUID

from . import values
from .errors import RequestFailed, Unavailable, UnexpectedAnswer
from .sql import gives_rows
from .transactions import Durable as Durable
from .transactions import LostRows
from .transactions import Transaction as Transaction
from .values import NO_ADAPTERS, Adapters, Checked, Many, Parameters, Row, encode, row

GRACE = 5.0
"""Seconds that an agent has to say that something took too long. Then the client gives up by itself."""

NOTHING = Transaction(0, (), None, UUID(int=0))
"""Of a statement that was to run for each of no rows."""


class Request(NamedTuple):
    kind: Literal["read", "write", "status", "stream"]
    method: str
    path: str
    body: bytes | None = None
    silence: float | None = None
    """Seconds without a byte after which the client gives up; None: it waits for ever."""
    patience: float | None = None
    """Seconds that attempts may have taken together for another one to be made."""
    key: str | None = None
    """Of a transaction: under the same key it runs once, however often it is sent."""
    former: Callable[[], bytes] | None = None
    """The body for agents that do not know the form of `body`."""

    @property
    def lasts(self) -> bool:
        return self.kind == "stream"


@dataclass(frozen=True, slots=True)
class Health:
    gaps: int
    """Versions that the node knows of and does not have."""
    members: int
    """Members that are alive, the node included."""
    queue_size: int
    """Changes that wait for the database."""
    p99_lag: float
    """Seconds that changes of other nodes took to get here: 99 of 100 of the last two minutes."""
    unapplied: int
    """Values and rows of other nodes that no table here takes."""
    waiting_for_schema: int
    """Versions that wait for a table or column that is not in the schema here yet."""


@dataclass(frozen=True, slots=True)
class TableStats:
    total_row_count: int
    """Of all the tables that there are."""
    invalid_tables: tuple[str, ...]
    """Those that there are not."""


def execute(body: list[Checked], timeout: float | None, key: str | None, wait: int | str, wait_timeout: float) -> Request:
    key = token_hex(16) if key is None else key
    if not re.fullmatch("[!-~]{1,255}", key):
        raise ValueError(f"key is {key!r}, but must be 1 to 255 ASCII characters without blanks")
    waiting = {"wait": wait, "wait_timeout": wait_timeout} if wait else {}
    patience = None if timeout is None else timeout * len(body) + (wait_timeout if wait else 0)
    silence = None if patience is None else patience + GRACE
    path = _path("/v1/transactions", timeout=timeout or 0, **waiting, blobs="base64")
    if not any(map(values.gains_by_compact, body)):
        return Request("write", "POST", path, encode(body), silence, patience, key)
    compact = b"[" + b",".join(map(values.compact, body)) + b"]"
    return Request("write", "POST", path, compact, silence, patience, key, cache(lambda: encode(values.one_by_one(body))))


def is_nothing(body: list[Checked]) -> bool:
    return bool(body) and all(isinstance(each, Many) and not each.params for each in body)


def _entries(done: Transaction) -> list[str]:
    """What stands for a transaction in the `after` parameter."""
    if done.version is not None:
        return [f"{done.actor.hex}:{done.version}"]
    return done.position.split(",") if done.position else []


def query(
    sql: str, params: Parameters, timeout: float | None, after: Transaction | Iterable[Transaction] = (), adapters: Adapters = NO_ADAPTERS
) -> Request:
    path, silence = _query_path(timeout), None if timeout is None else timeout + GRACE
    if after:
        seen = [after] if isinstance(after, Transaction) else after
        if versions := ",".join(dict.fromkeys(entry for each in seen for entry in _entries(each))):
            # The agent waits as long for the transactions as then for a row.
            path, silence = f"{path}&{urlencode({'after': versions})}", None if timeout is None else 2 * timeout + GRACE
    body = values.statement(sql, params, adapters)
    if values.gains_by_compact(body):
        return Request("read", "POST", path, values.compact(body), silence, timeout, former=cache(lambda: encode(body)))
    return Request("read", "POST", path, encode(body), silence, timeout)


@lru_cache(maxsize=16)
def _query_path(timeout: float | None) -> str:
    return _path("/v1/queries", timeout=timeout or 0, blobs="base64")


def health(timeout: float | None) -> Request:
    return Request("status", "GET", "/v1/health", None, timeout, timeout)


def ready(timeout: float | None) -> Request:
    return Request("status", "GET", "/v1/ready", None, timeout, timeout)


def details(timeout: float | None) -> Request:
    return Request("status", "GET", "/v1/ready?details=true", None, timeout, timeout)


def table_stats(tables: Iterable[str], timeout: float | None) -> Request:
    return Request("status", "POST", "/v1/table_stats", encode({"tables": list(tables)}), timeout, timeout)


def subscribe(body: bytes) -> Request:
    return Request("stream", "POST", "/v1/subscriptions?batches=true", body)


def resume(subscription: str, change: int) -> Request:
    path = f"/v1/subscriptions/{quote(subscription, safe='')}"
    return Request("stream", "GET", f"{path}?from={change}&skip_rows=true&renew=true&batches=true")


def updates(table: str) -> Request:
    return Request("stream", "POST", f"/v1/updates/{quote(table, safe='')}")


def changes(after: int | None, tables: Iterable[str]) -> Request:
    return Request("stream", "GET", _path("/v1/changes", after=after, tables=",".join(tables) or None))


def read_transaction(body: bytes, sent: Sequence[Checked] = ()) -> Transaction:
    try:
        answer = json.loads(body)
        results, is_repeated = answer["results"], answer.get("repeated", False)
        each = tuple(result["rows_affected"] for result in results)
        rows: list[tuple[Row, ...]] = [LostRows() if one.get("rows_lost") else tuple(map(row, one.get("rows", ()))) for one in results]
        if is_repeated and not any("columns" in one or "rows" in one or "rows_lost" in one for one in results):
            # A former agent leaves the rows out without a word, and then those of all statements.
            has_rows = cache(gives_rows)
            rows = [LostRows() if has_rows(sql) else () for sql, _ in values.one_by_one(sent)]
        nodes = answer.get("durable")
        durable = nodes and Durable(nodes["enough"], tuple(map(UUID, nodes["has"])), tuple(map(UUID, nodes["missing"])))
        columns = tuple(tuple(result.get("columns", ())) for result in results)
        actor, position = UUID(answer["actor_id"]), answer.get("position")
        return Transaction(sum(each), each, answer["version"], actor, tuple(rows), is_repeated, durable, columns, position)
    except (ValueError, TypeError, LookupError, AttributeError, RecursionError):
        raise unexpected(body) from None


def read_health(body: bytes) -> Health:
    match _json(body):
        case {"response": dict(numbers)} if numbers.keys() >= set(Health.__slots__):
            return Health(**{name: numbers[name] for name in Health.__slots__})
    raise unexpected(body)


def read_is_schema_shared(body: bytes) -> bool:
    """False for releases up to 0.5, which do not report it."""
    if not isinstance(answer := _json(body), dict):
        raise unexpected(body)
    return answer.get("shared_schema") is True


def read_table_stats(body: bytes) -> TableStats:
    match _json(body):
        case {"total_row_count": count, "invalid_tables": names}:
            return TableStats(count, tuple(names))
    raise unexpected(body)


def failure(status: int, body: bytes, code: str | None = None) -> RequestFailed:
    """The error for a response whose status is not 200. `code` is its patina-error-code header."""
    match answer := _json(body):
        case {"error": said} | {"results": [{"error": said}]}:
            reason, is_agents = str(said), True
        case _:
            reason, is_agents = body[:2000].decode(errors="replace").strip(), False
    # Agents keep this prefix for programs that were written for Corrosion.
    text = reason.removeprefix("rusqlite: ") or "no reason was given"
    if status == 401:
        text = "the agent requires a valid token: pass the one in its api.authorization, or a named token"
    if status in (502, 503, 504):
        error: RequestFailed = Unavailable(f"{text} (status {status}): try again later, or at another agent", status)
    else:
        error = RequestFailed(f"{text} (status {status})", status)
    outcome = answer.get("code") if isinstance(answer, dict) else None
    error.reason, error.code = reason, code or outcome
    error._is_agents = is_agents
    if code:
        error._is_not_run = code not in ("outcome_unknown", "internal_error")
        error._is_verdict = code == "idempotency_key_reused" or outcome == "statement_failed"
    elif is_agents and "results" in answer and status in (422, 500, 503):
        # Older agents send no code header, so their messages decide.
        is_open = error.code == "outcome_unknown" or reason.startswith(("rusqlite: disk I/O error", "the answer under the idempotency key"))
        is_of_statement = error.code == "statement_failed" or bool(re.match("rusqlite: .*(no such |constraint failed)", reason))
        error._is_not_run = not is_open
        error._is_verdict = not is_open and (status == 422 or (status == 500 and is_of_statement))
    else:
        # Proxies answer with any status from 500 on for requests that they have passed on.
        error._is_not_run = 300 <= status < 500 or (status == 503 and body.startswith((b"max concurrency", b"too many")))
    return error


def unexpected(message: object) -> UnexpectedAnswer:
    return UnexpectedAnswer(f"no Patina agent says {message!r:.200}: check the address")


def _json(body: bytes) -> Any:
    try:
        return json.loads(body)
    except (ValueError, RecursionError):
        return None


def _path(path: str, **query: Any) -> str:
    given = {name: value for name, value in query.items() if value is not None}
    return f"{path}?{urlencode(given)}" if given else path
