"""The logic that both clients share, written as generators that yield what they wait for."""

import inspect
import logging
from collections.abc import Awaitable, Callable, Iterable
from time import monotonic
from typing import Any, TypeAlias, TypeVar
from weakref import WeakSet

from . import messages
from .addresses import bearer
from .agents import Agent, Agents, Doubt
from .attempts import ONCE, Attempts, Reconnect, may_pass, told
from .errors import ConnectionFailed, OutcomeUnknown, PatinaError, RequestFailed, Unavailable
from .lines import LineReader, RowReader
from .messages import Request, Transaction
from .streams import Changes, Stream
from .values import Adapters, Checked, Parameters, Statement, statements
from .waiting import Batches, Steps, deadline, in_task, sleep
from .ways import Answer, Break

T = TypeVar("T")

Token: TypeAlias = str | Callable[[], str | Awaitable[str]] | None
OnBroken: TypeAlias = Callable[[PatinaError], object] | None
OnBack: TypeAlias = Callable[[], object] | None

REFUSAL_BYTES = 1 << 20
"""How much of an error response is read."""
MISSED_HEARTBEATS = 3

LOGGER = logging.getLogger("patina_client")
LOGGER.addHandler(logging.NullHandler())


class Session:
    def __init__(
        self,
        agents: Agents,
        token: Token,
        timeout: float | None,
        reconnect: Reconnect,
        resend: Reconnect,
        heartbeat: int | None,
        adapters: Adapters | None,
        logger: logging.Logger | None,
    ) -> None:
        if timeout is not None and not timeout >= 0:
            raise ValueError(f"timeout is {timeout}, but must be seconds, or None for no limit")
        if heartbeat is not None and (not isinstance(heartbeat, int) or not 1 <= heartbeat <= 60):
            raise ValueError(f"heartbeat is {heartbeat}, but must be 1 to 60 whole seconds, or None")
        self.agents = agents
        self.timeout = None if timeout == float("inf") else timeout or None
        self.reconnect = reconnect
        self.resend = resend
        self.adapters = dict(adapters or {})
        self.streams: WeakSet[Any] = WeakSet()
        self._ask_token = token if callable(token) else None
        self._authorization = None if token is None or callable(token) else bearer(token)
        self._heartbeat = heartbeat
        self._log = logger or LOGGER
        self._is_closed = False

    def close(self) -> None:
        self._is_closed = True
        # Copies the set, because other threads may add to it.
        for stream in [each() for each in list(self.streams.data)]:  # type: ignore[attr-defined]
            if stream is not None:
                stream.close()
        for agent in self.agents.all:
            agent.close()

    def execute(
        self, sql: str | Iterable[Statement], params: Parameters, key: str | None, wait: int | str, wait_timeout: float, agent: str | None
    ) -> Steps[Transaction]:
        return self.transact(statements(sql, params, self.adapters), key, wait, wait_timeout, agent)

    def transact(
        self, body: list[Checked], key: str | None = None, wait: int | str = 0, wait_timeout: float = 0, agent: str | None = None
    ) -> Steps[Transaction]:
        request = messages.execute(body, self.timeout, key, wait, wait_timeout)
        agents = self.agents
        # The program may have sent its key before, and only the agent that received it knows the outcome.
        earlier = agents.doubts.get(key)
        only = agents.named(agent) if agent else None if key is None else earlier.agent if earlier else agents.all[0]
        if messages.is_nothing(body):
            return messages.NOTHING
        attempts = Attempts(agents, request, self.resend, only)
        is_in_doubt = earlier == (only, True)
        if is_in_doubt:
            attempts.begin_in_doubt()
        try:
            done = yield from self._ask(request, lambda answer: messages.read_transaction(answer, body), attempts)
        except OutcomeUnknown:
            agents.remember(request.key, Doubt(attempts.agent, is_open=True))
            raise
        except RequestFailed as error:
            # A 422 says nothing about the statements that an earlier call sent with this key.
            if is_in_doubt and error.status != 422:
                agents.remember(key, Doubt(attempts.agent, is_open=False))
            raise
        except BaseException as error:
            # A cancelled task or Ctrl-C: the request may already have been sent.
            if key is not None and not isinstance(error, Exception):
                agents.remember(key, Doubt(attempts.agent, is_open=True))
            raise
        if is_in_doubt:
            agents.remember(key, Doubt(attempts.agent, is_open=False))
        if not agent:
            agents.current = attempts.agent  # Even if this agent failed earlier, the next read must see the write.
        return done

    def ready(self) -> Steps[bool]:
        try:
            yield from self.ask(messages.ready(self.timeout), bytes, ONCE)
        except Unavailable:
            return False
        return True

    def ask(self, request: Request, read: Callable[[bytes], T], resend: Reconnect) -> Steps[T]:
        return self._ask(request, read, Attempts(self.agents, request, resend, None))

    def _ask(self, request: Request, read: Callable[[bytes], T], attempts: Attempts) -> Steps[T]:
        while True:
            began = monotonic()
            try:
                answer = yield from self._open(attempts.agent, request)
                return read((yield from _whole(answer, request.silence)))
            except (Break, PatinaError) as error:
                pause = self._pause(attempts, error, began)
            except Exception as error:
                # An error from a token function, for example, must not hide that the transaction may have run.
                if attempts.unknown:
                    raise attempts.unknown from error
                raise
            yield from sleep(pause)

    def rows(self, request: Request, reader: RowReader[T], only: Agent | None) -> Batches[T]:
        attempts, has_told = Attempts(self.agents, request, self.resend, only), False
        while True:
            began = monotonic()
            try:
                answer = yield from self._open(attempts.agent, request)
                try:
                    while piece := (yield from answer.read(request.silence)):
                        for batch in reader.take(piece):
                            has_told = True
                            yield batch
                finally:
                    answer.close()
                return reader.finish()
            except (Break, PatinaError) as error:
                if has_told:
                    failed = told(error, attempts.agent, request)
                    raise failed from failed.__cause__
                pause = self._pause(attempts, error, began)
            reader.begin()
            yield from sleep(pause)

    def changes(self, after: int | None, tables: Iterable[str], restart: bool, agent: str | None) -> Changes:
        stream = Changes(after, tables, self.reconnect, restart=restart)
        if agent:
            stream.agent = self.agents.named(agent).url
        elif after is not None and len(self.agents.all) > 1:
            raise ValueError("a change id is valid on one agent only: pass the `agent` of the stream that delivered it as agent=")
        return stream

    def follow(self, stream: Stream[T], on_broken: OnBroken, on_back: OnBack) -> Batches[T]:
        agent = self.agents.named(stream.agent) if stream.agent else self.agents.current
        tried = 0
        while True:
            is_elsewhere = stream.agent not in (None, agent.url)
            request = self._lasting(stream.first_request() if is_elsewhere else stream.request())
            was_open = False
            try:
                answer = yield from self._open(agent, request)
                try:
                    was_open = True
                    if is_elsewhere:
                        stream.begin_anew(f"{stream.broken}. Now at {agent.url}")
                    stream.agent = agent.url
                    if stream.broken:
                        stream.broken = None
                        self._log.info("the stream is back: %s %s%s", request.method, agent.url, request.path)
                        _tell(self._log, on_back)
                    yield from self._events(stream, answer)
                finally:
                    answer.close()
                raise ConnectionFailed("the agent ended the stream")
            except (Break, PatinaError) as error:
                failed = told(error, agent, request)
                if isinstance(error, Break) and error.is_final and not was_open:
                    raise failed from failed.__cause__
                moves = may_pass(error) and stream.may_move
                tried += 1
                pause = 0.0
                if was_open or not moves or tried >= len(self.agents.all):
                    tried, pause = 0, stream.pause(failed, self.resend)
                # The agent that holds the stream's position gets one more attempt, unless it hangs.
                if moves and (not was_open or (isinstance(error, Break) and error.is_silence)):
                    agent = self.agents.after(agent)
            is_news, stream.broken = not stream.broken, failed
            self._log.log(logging.WARNING if is_news else logging.DEBUG, "the stream is broken, next attempt in %.1f s: %s", pause, failed)
            if is_news:
                _tell(self._log, on_broken, failed)
            yield from sleep(pause)

    def _events(self, stream: Stream[T], answer: Answer) -> Batches[T]:
        # Older agents send no heartbeats.
        beats = answer.headers.get("patina-heartbeat", "")
        silence = MISSED_HEARTBEATS * int(beats) if self._heartbeat and beats.isdecimal() and len(beats) < 5 and int(beats) else None
        if events := list(stream.open(answer.headers)):
            yield events
        lines = LineReader()
        while piece := (yield from answer.read(silence)):
            for message in lines.take(piece):
                if events := list(stream.take(message)):
                    yield events

    def _lasting(self, request: Request) -> Request:
        silence = None if self.timeout is None else self.timeout + messages.GRACE
        if self._heartbeat is None:
            return request._replace(silence=silence)
        # Only a query may take long to be accepted.
        if request.body is None:
            silence = MISSED_HEARTBEATS * self._heartbeat
        return request._replace(path=f"{request.path}{'&' if '?' in request.path else '?'}heartbeat={self._heartbeat}", silence=silence)

    def _pause(self, attempts: Attempts, error: Break | PatinaError, began: float) -> float:
        failed = attempts.agent
        pause = attempts.pause(error, monotonic() - began)
        self._log.info("%s: %s; sent again in %.1f s, to %s", failed.url, error, pause, attempts.agent.url)
        return pause

    def _open(self, agent: Agent, request: Request) -> Steps[Answer]:
        """Makes one attempt, up to the headers of a response with status 200."""
        if self._is_closed:
            raise RuntimeError("the client is closed: create a new one")
        authorization = agent.address.basic or (self._authorization if self._ask_token is None else (yield from self._new_token()))
        may_ask_anew = self._ask_token is not None and not agent.address.basic
        is_compact = was_compact = request.former is not None and agent.takes_compact
        while True:
            began = monotonic()
            answer = yield from agent.open(request, request.former() if request.former and not is_compact else request.body, authorization)
            self._log.debug("%s %s%s: %d after %.4f s", request.method, agent.url, request.path, answer.status, monotonic() - began)
            if answer.status == 200:
                if was_compact and not is_compact:
                    agent.takes_compact = False
                return answer
            body = yield from _whole(answer, request.silence, REFUSAL_BYTES)
            error = messages.failure(answer.status, body, answer.headers.get("patina-error-code"))
            if is_compact and _is_about_form(error):
                is_compact = False
                continue
            if may_ask_anew and error.status in (401, 403):
                may_ask_anew, refused, authorization = False, authorization, (yield from self._new_token())
                if authorization != refused:
                    continue
            if agent.address.basic and error.status == 400 and not error._is_agents:
                error.args = (f"{error}. A password in the URL is for a proxy: an agent takes token=",)
            raise error

    def _new_token(self) -> Steps[str]:
        assert self._ask_token
        token = self._ask_token()
        return bearer((yield from in_task(token, deadline(self.timeout))) if inspect.isawaitable(token) else token)


def _whole(answer: Answer, silence: float | None, limit: float = float("inf")) -> Steps[bytes]:
    pieces, size = [], 0
    try:
        while size < limit and (piece := (yield from answer.read(silence))):
            pieces.append(piece)
            size += len(piece)
    finally:
        answer.close()
    return b"".join(pieces)


def _is_about_form(error: RequestFailed) -> bool:
    """Whether an older agent or Corrosion rejected the statement format, which happens before any statement runs."""
    return error.status in (400, 422) and not error.code and not error._is_agents and "idempotency-key" not in error.reason


def _tell(log: logging.Logger, listener: Callable[..., object] | None, *arguments: object) -> None:
    """Calls a callback. An exception from it must not end the stream."""
    try:
        if listener:
            listener(*arguments)
    except Exception:
        log.exception("%r has failed", listener)
