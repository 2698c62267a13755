"""The agents of a client, and which of them is asked."""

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
"""As many requests for its health or for counts as an agent takes."""
MOST_DOUBTS = 10_000
"""Keys of transactions with an unknown outcome that a client remembers. The oldest go first."""


class Agent:
    def __init__(self, place: Address, way: Way, at_once: int) -> None:
        self.address = place
        self.url = place.url
        self.way = way
        self.takes_compact = True
        """False once it has refused the form of statements that former agents do not know, and taken the other."""
        self._at_once = at_once
        self._begin()

    def open(self, request: Request, body: bytes | None, authorization: str | None) -> Steps[Answer]:
        self._enter_process()
        if request.lasts:
            # Nobody may be waiting for a stream: it must keep no place from others.
            return (yield from self.way.open(request, body, authorization))
        # As at the agent, a query counts until its answer begins. So a loop over rows may ask again.
        gate = self._gates[request.kind]
        try:
            yield from gate.enter(request.silence)
        except TimeoutError:
            text = f"not sent: for {request.silence:g} seconds it has waited behind other requests; ask less at once, or raise at_once"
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
    """Of a key whose transaction had an unknown outcome. Once that is known it keeps its agent, where alone it runs once."""

    agent: Agent
    is_open: bool


class Agents:
    """All requests go to one of them until it fails, so that a program reads what it has written."""

    def __init__(self, urls: str | Iterable[str], verify: Verify, transport: Any, at_once: int, *, is_async: bool) -> None:
        # What is neither is a URL of httpx or the like.
        places = [address(str(url)) for url in ([urls] if isinstance(urls, str) or not isinstance(urls, Iterable) else urls)]
        if not places:
            raise ValueError("the list of agents is empty: pass at least one URL")
        if at_once < 1:
            raise ValueError(f"at_once is {at_once}, but must be at least 1")
        if transport is not None and verify is not None:
            raise ValueError("a transport has a verify of its own: pass one of the two")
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
        raise ValueError(f"{wanted} is none of this client's agents: {', '.join(agent.url for agent in self.all)}")

    def after(self, failed: Agent) -> Agent:
        following = self.all[(self.all.index(failed) + 1) % len(self.all)]
        if self.current is failed:
            self.current = following
        return following


def _way(places: list[Address], verify: Verify, transport: Any, *, is_async: bool) -> Callable[[Address], Way]:
    tls = tls_context(verify) if transport is None and any(place.has_tls for place in places) else None
    if transport is None and sys.platform != "win32":
        return lambda place: Sockets(place, tls if place.has_tls else None)

    # Only here: to import httpx takes longer than most scripts do.
    import httpx

    from .transports import AsyncTransport, Transport

    if transport is None:
        # The event loop of Windows does not say when a socket is ready.
        kind = httpx.AsyncHTTPTransport if is_async else httpx.HTTPTransport
        transport = kind(verify=tls or True, limits=httpx.Limits(max_keepalive_connections=20))
    return lambda place: AsyncTransport(place, transport) if is_async else Transport(place, transport)
