"""Adapters for an httpx transport that the program supplies."""

import asyncio
import os
import socket
import threading
from collections.abc import AsyncIterator, Callable, Generator, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import partial
from queue import SimpleQueue
from typing import Any

import httpx

from . import ways
from .addresses import Address
from .messages import Request
from .waiting import Promise, Steps, deadline
from .ways import CONNECT_SECONDS, Break

LAST_PIECES = 16
"""How many remaining pieces of a closed response are drained."""


def _request(address: Address, request: Request, body: bytes | None, authorization: str | None) -> httpx.Request:
    fields = {"content-type": "application/json", "authorization": authorization, "idempotency-key": request.key}
    if request.kind in ("read", "stream"):
        fields["patina-inline-codes"] = "true"
    timeout = httpx.Timeout(request.silence, connect=CONNECT_SECONDS, pool=CONNECT_SECONDS)
    return httpx.Request(
        request.method,
        f"{'https' if address.has_tls else 'http'}://{address.authority}{address.prefix}{request.path}",
        headers={name: value for name, value in fields.items() if value},
        content=body,
        extensions={"timeout": timeout.as_dict()},
    )


@contextmanager
def _as_breaks(silence: float | None) -> Iterator[None]:
    try:
        yield
    except httpx.PoolTimeout as error:
        text = "streams use all connections of the transport: raise its limits, or pass verify= or a unix: URL instead"
        raise Break(text, was_sent=False, is_final=True) from error
    except httpx.UnsupportedProtocol as error:
        raise Break(f"cannot connect ({error})", was_sent=False, is_final=True) from error
    except (httpx.ConnectError, httpx.ConnectTimeout, httpx.ProxyError) as error:
        raise ways.not_connected(error) from error
    except (httpx.TimeoutException, TimeoutError) as error:
        raise ways.silent(silence) from error
    except (httpx.RequestError, OSError) as error:
        raise ways.broken(error) from error


def _drop_connections(transport: object) -> bool:
    """httpx has no API for this. Closing the connections would affect the process or event loop that owns them."""
    pool: Any = getattr(transport, "_pool", None)
    if not hasattr(pool, "_connections"):
        return False
    pool._connections, pool._requests = [], []
    return True


class TransportAnswer:
    """A response that is pulled piece by piece from a worker, headers first."""

    status: int
    headers: Mapping[str, str]

    def __init__(self, ask: Callable[[Promise], object], end: Callable[[httpx.Response | None], object]) -> None:
        self._ask = ask
        self._end = end
        self._response: httpx.Response | None = None
        self._process = os.getpid()

    def begin(self, request: Request, sent: httpx.Request) -> Steps["TransportAnswer"]:
        try:
            # The transport enforces its own timeouts and reports the phase. This limit is for a transport that does not.
            response = yield from self._next(request.silence, 3 * CONNECT_SECONDS)
        except BaseException:
            self.close()
            raise
        if request.lasts:
            sent.extensions["timeout"]["read"] = None  # Only the response headers tell whether the agent sends heartbeats.
        self._response, self.status, self.headers = response, response.status_code, response.headers
        return self

    def read(self, silence: float | None) -> Steps[bytes]:
        piece: bytes = yield from self._next(silence, 0)
        return piece

    def close(self) -> None:
        if self._process == os.getpid():
            self._end(self._response)

    def _next(self, silence: float | None, more: float) -> Steps[Any]:
        if self._process != os.getpid():
            raise Break("the connection belongs to the parent of this forked process")
        promise = Promise()
        self._ask(promise)
        with _as_breaks(silence):
            return (yield from promise.wait(deadline(silence) + more))


class Transport:
    def __init__(self, address: Address, transport: httpx.BaseTransport) -> None:
        self._address = address
        self._transport = transport

    def open(self, request: Request, body: bytes | None, authorization: str | None) -> Steps[TransportAnswer]:
        sent = _request(self._address, request, body, authorization)
        pieces = self._pieces(sent)
        following = partial(next, pieces, b"")
        if not request.lasts:
            return TransportAnswer(lambda promise: promise.keep_with(following), lambda _: pieces.close()).begin(request, sent)

        # A blocked transport cannot be interrupted, so each stream waits on its own thread.
        wanted: SimpleQueue[Promise | None] = SimpleQueue()

        def serve() -> None:
            with closing(pieces):
                while promise := wanted.get():
                    promise.keep_with(following)

        def end(response: httpx.Response | None) -> None:
            if response and not response.is_closed and response.http_version != "HTTP/2":
                with suppress(KeyError, OSError, TypeError):
                    socket.socket.shutdown(response.extensions["network_stream"].get_extra_info("socket"), socket.SHUT_RDWR)
            wanted.put(None)

        threading.Thread(target=serve, name="patina", daemon=True).start()
        return TransportAnswer(wanted.put, end).begin(request, sent)

    def forget(self) -> None:
        if not _drop_connections(self._transport):
            self._transport.close()

    def close(self) -> None:
        self._transport.close()

    def _pieces(self, request: httpx.Request) -> Generator[httpx.Response | bytes, None, None]:
        with closing(self._transport.handle_request(request)) as response:
            yield response
            yield from filter(None, response.iter_bytes())


class AsyncTransport:
    def __init__(self, address: Address, transport: httpx.AsyncBaseTransport) -> None:
        self._address = address
        self._transport = transport
        self._loop: asyncio.AbstractEventLoop | None = None
        self._is_stale = False
        self._tasks: set[asyncio.Task[None]] = set()

    def open(self, request: Request, body: bytes | None, authorization: str | None) -> Steps[TransportAnswer]:
        self._enter_loop()
        sent = _request(self._address, request, body, authorization)
        wanted: asyncio.Queue[Promise] = asyncio.Queue()
        task = asyncio.create_task(self._serve(sent, wanted))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

        def ask(promise: Promise) -> None:
            if task.done():
                raise Break("its event loop has ended")
            wanted.put_nowait(promise)

        def end(_: object) -> None:
            if not task.cancelling():
                with suppress(RuntimeError):  # Its event loop is closed.
                    task.cancel()

        return TransportAnswer(ask, end).begin(request, sent)

    def forget(self) -> None:
        self._is_stale = not _drop_connections(self._transport)
        self._tasks = set()

    def close(self) -> None:
        """Does nothing; see `aclose`."""

    async def aclose(self) -> None:
        self._enter_loop()
        await asyncio.gather(*(task for task in self._tasks if task.cancelling()), return_exceptions=True)
        await self._close_stale()
        await self._transport.aclose()

    def _enter_loop(self) -> None:
        loop = asyncio.get_running_loop()
        if self._loop not in (None, loop):
            self.forget()
        self._loop = loop

    async def _close_stale(self) -> None:
        if self._is_stale:
            self._is_stale = False
            with suppress(RuntimeError):  # Their event loop is closed.
                await self._transport.aclose()

    async def _serve(self, request: httpx.Request, wanted: asyncio.Queue[Promise]) -> None:
        promise = await wanted.get()
        try:
            await self._close_stale()
            response = await self._transport.handle_async_request(request)
            pieces = response.aiter_bytes()
            try:
                promise.keep(response)
                promise = await wanted.get()
                async for piece in pieces:
                    if piece:
                        promise.keep(piece)
                        promise = await wanted.get()
            finally:
                await response.aclose()
                await _unwind(pieces)
            promise.keep(b"")
        except Exception as error:
            promise.keep(error=error)
        finally:
            if not promise.is_kept:
                promise.keep(error=Break("its event loop has ended"))


async def _unwind(pieces: AsyncIterator[bytes]) -> None:
    """The nested generators of httpx warn if a finishing event loop closes them all at once. An exception unwinds them in order."""
    with suppress(Exception):
        async with asyncio.timeout(0.1):
            for _ in range(LAST_PIECES):
                await anext(pieces)
