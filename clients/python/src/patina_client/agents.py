"""A client's agents, and the choice of which one gets a request."""

import os
import sys
from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from .addresses import Address, Verify, address, tls_context
from .messages import Request
from .sockets import Sockets
from .waiting import Gate, Steps
from .ways import Answer, Break, Way

STATUS_AT_ONCE = 4
"""An agent's concurrency limit for health and table statistics requests."""
MOST_DOUBTS = 10_000
"""How many keys of transactions with an unknown outcome a client remembers. The oldest are dropped first."""


class Agent:
    def __init__(self, place: Address, way: Way, at_once: int) -> None:
        self.address = place
        self.url = place.url
        self.way = way
        self.takes_compact = True
        """False once the agent has rejected the compact statement format and accepted the plain one, as older agents do."""
        self._at_once = at_once
        self._begin()

    def open(self, request: Request, body: bytes | None, authorization: str | None) -> Steps[Answer]:
        self._enter_process()
        if request.lasts:
            # A stream may have no reader, so it must not occupy a slot.
            return (yield from self.way.open(request, body, authorization))
        # As in the agent, a query holds its slot only until the response begins, so a loop over rows can run other queries.
        gate = self._gates[request.kind]
        try:
            yield from gate.enter(request.silence)
        except TimeoutError:
            text = f"not sent: it waited {request.silence:g} s behind other requests; send fewer at once, or raise at_once"
            raise Break(text, was_sent=False, is_silence=True) from None
        try:
            return (yield from self.way.open(request, body, authorization))
        finally:
            gate.leave()

    def close(self) -> None:
        self._enter_process()
        self.way.close()

    def _begin(self) -> None:
        self._gates = {"read": Gate(self._at_once), "write": Gate(self._at_once), "status": Gate(STATUS_AT_ONCE)}
        self._process = os.getpid()

    def _enter_process(self) -> None:
        if self._process != os.getpid():
            self.way.forget()
            self._begin()


class Doubt(NamedTuple):
    """The state of a key whose transaction had an unknown outcome. The key stays bound to its agent, the only one that knows it."""

    agent: Agent
    is_open: bool


class Agents:
    """Sends all requests to one agent until it fails, so that a program reads its own writes."""

    def __init__(self, urls: str | Iterable[str], verify: Verify, transport: Any, at_once: int, *, is_async: bool) -> None:
        # Anything else is a URL object, such as that of httpx.
        places = [address(str(url)) for url in ([urls] if isinstance(urls, str) or not isinstance(urls, Iterable) else urls)]
        if not places:
            raise ValueError("the list of agents is empty: pass at least one URL")
        if at_once < 1:
            raise ValueError(f"at_once is {at_once}, but must be at least 1")
        if transport is not None and verify is not None:
            raise ValueError("a transport has its own verify: pass only one of the two")
        way = _way(places, verify, transport, is_async=is_async)
        self.all = [Agent(place, way(place), at_once) for place in places]
        self.current = self.all[0]
        self.doubts: OrderedDict[str | None, Doubt] = OrderedDict()

    def remember(self, key: str | None, doubt: Doubt) -> None:
        self.doubts[key] = doubt
        if len(self.doubts) > MOST_DOUBTS:
            self.doubts.popitem(last=False)

    def named(self, url: str) -> Agent:
        wanted = address(url).url
        for agent in self.all:
            if agent.url == wanted:
                return agent
        raise ValueError(f"{wanted} is not one of this client's agents: {', '.join(agent.url for agent in self.all)}")

    def after(self, failed: Agent) -> Agent:
        following = self.all[(self.all.index(failed) + 1) % len(self.all)]
        if self.current is failed:
            self.current = following
        return following


def _way(places: list[Address], verify: Verify, transport: Any, *, is_async: bool) -> Callable[[Address], Way]:
    tls = tls_context(verify) if transport is None and any(place.has_tls for place in places) else None
    if transport is None and sys.platform != "win32":
        return lambda place: Sockets(place, tls if place.has_tls else None)

    # Imported late, because importing httpx takes longer than most scripts run.
    import httpx

    from .transports import AsyncTransport, Transport

    if transport is None:
        # The Windows event loop does not report socket readiness.
        kind = httpx.AsyncHTTPTransport if is_async else httpx.HTTPTransport
        transport = kind(verify=tls or True, limits=httpx.Limits(max_keepalive_connections=20))
    return lambda place: AsyncTransport(place, transport) if is_async else Transport(place, transport)
