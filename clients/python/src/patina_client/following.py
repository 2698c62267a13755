"""Streams as programs see them: they can be waited for with a limit, and ended from outside."""

import asyncio
import os
import socket
import threading
from collections import deque
from collections.abc import AsyncGenerator, Generator
from contextlib import suppress
from queue import SimpleQueue
from time import monotonic
from typing import Any, Generic, Self, TypeVar

from .errors import PatinaError
from .streams import Stream
from .waiting import NEVER, Batches, Wait, block, deadline, park, ring

T = TypeVar("T")


class _Reading(Generic[T]):
    def __init__(self, batches: Batches[T], stream: Stream[T] | None = None) -> None:
        self._batches = batches
        self._stream = stream
        self._ready: deque[T] = deque()
        self._wait: Wait | None = None
        self._is_closed = False

    @property
    def closed(self) -> bool:
        """True once it or its client was closed, or it has raised an error."""
        return self._is_closed

    @property
    def broken(self) -> PatinaError | None:
        """Why there is no connection at present; None while there is one. It is noticed, and mended, only while the stream is read."""
        return self._stream.broken if self._stream else None

    @property
    def agent(self) -> str | None:
        """The URL of the agent that told the last event."""
        return self._stream.agent if self._stream else None

    def _step(self) -> None:
        try:
            item = next(self._batches, None)
        except BaseException:
            self._is_closed = True
            raise
        if item is None:
            self._is_closed = True
        elif isinstance(item, Wait):
            self._wait = item
        else:
            self._ready += item


class Events(_Reading[T], Generator[T, None, None]):
    """What a stream tells. Nothing is asked of the agent before the first event is."""

    def __init__(self, batches: Batches[T], stream: Stream[T]) -> None:
        super().__init__(batches, stream)
        self._reading = threading.Lock()
        self._bell: SimpleQueue[None] = SimpleQueue()
        self._process = os.getpid()

    def get(self, timeout: float | None = None) -> T | None:
        """The next event; None when there is none within `timeout` seconds, or the stream is `closed`. Nothing is missed by that."""
        limit = deadline(timeout)
        if not self._reading.acquire(timeout=-1 if limit == NEVER else max(0, limit - monotonic())):
            return None
        try:
            self._process, is_late = os.getpid(), False
            while not self._ready and not self._is_closed:
                if self._wait:
                    if is_late:
                        return None
                    block(self._wait, limit, self._bell)
                    # Before `_is_closed` is looked at: who still finds the socket here may shut it.
                    self._wait, is_late = None, monotonic() >= limit
                else:
                    self._step()
            return None if self._is_closed else self._ready.popleft()
        finally:
            self._reading.release()
            if self._is_closed:
                self.close()

    def close(self) -> None:
        """Ends the stream, and with it the loop over it. Any thread may call it, and a handler of signals."""
        self._is_closed = True
        if self._reading.acquire(blocking=False):
            try:
                self._batches.close()
            finally:
                self._reading.release()
            return
        self._bell.put(None)
        if (wait := self._wait) and wait.socket and self._process == os.getpid():
            with suppress(OSError):
                socket.socket.shutdown(wait.socket, socket.SHUT_RDWR)  # Not that of TLS, whose state is the reader's.

    def send(self, value: None) -> T:
        if (event := self.get()) is None:
            raise StopIteration
        return event

    def throw(self, kind: Any, value: Any = None, traceback: Any = None) -> T:
        self.close()
        raise value or kind

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncEvents(_Reading[T], AsyncGenerator[T, None]):
    """The same for asyncio. A wait for the next event may be cancelled, as by `asyncio.timeout`: the stream goes on, and misses nothing."""

    _bell: asyncio.Future[None] | None = None

    async def get(self, timeout: float | None = None) -> T | None:  # noqa: ASYNC109 - as in the other client
        """The next event; None when there is none within `timeout` seconds, or the stream is `closed`."""
        return self._ready.popleft() if await self._fill(deadline(timeout)) else None

    def close(self) -> None:
        """Ends the stream, and with it the loop over it. Any task may call it."""
        self._is_closed = True
        if self._bell:
            ring(self._bell)
        else:
            with suppress(ValueError):  # A listener of this stream calls, and `_fill` does it afterwards.
                self._batches.close()

    async def aclose(self) -> None:
        self.close()

    async def __anext__(self) -> T:
        if (self._ready and not self._is_closed) or await self._fill(NEVER):
            return self._ready.popleft()
        raise StopAsyncIteration

    async def asend(self, value: None) -> T:
        return await anext(self)

    async def athrow(self, kind: Any, value: Any = None, traceback: Any = None) -> T:
        self.close()
        raise value or kind

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def _fill(self, limit: float) -> bool:
        if self._bell:
            raise RuntimeError("another task is waiting for this stream: let one read it")
        try:
            is_late = False
            while not self._ready and not self._is_closed:
                if self._wait:
                    if is_late:
                        return False
                    self._bell = asyncio.get_running_loop().create_future()
                    await park(self._wait, limit, self._bell)
                    self._bell, self._wait, is_late = None, None, monotonic() >= limit
                else:
                    self._step()
            return not self._is_closed
        finally:
            self._bell = None
            if self._is_closed:
                self._batches.close()
