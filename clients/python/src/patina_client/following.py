"""The public stream types, which can be read with a timeout and closed from another thread or task."""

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
        """True once the stream or its client is closed, or the stream has raised an error."""
        return self._is_closed

    @property
    def broken(self) -> PatinaError | None:
        """Why the stream is disconnected, or None if it is connected. It detects a failure and reconnects only while it is being read."""
        return self._stream.broken if self._stream else None

    @property
    def agent(self) -> str | None:
        """The URL of the agent that sent the last event."""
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
    """The events of a stream. It connects when the first event is requested."""

    def __init__(self, batches: Batches[T], stream: Stream[T]) -> None:
        super().__init__(batches, stream)
        self._reading = threading.Lock()
        self._bell: SimpleQueue[None] = SimpleQueue()
        self._process = os.getpid()

    def get(self, timeout: float | None = None) -> T | None:
        """Returns the next event, or None if none arrives within `timeout` seconds or the stream is `closed`. No event is lost."""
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
                    # Cleared before `_is_closed` is checked, because `close` may shut down any socket that it finds here.
                    self._wait, is_late = None, monotonic() >= limit
                else:
                    self._step()
            return None if self._is_closed else self._ready.popleft()
        finally:
            self._reading.release()
            if self._is_closed:
                self.close()

    def close(self) -> None:
        """Ends the stream and any loop over it. Safe to call from any thread and from a signal handler."""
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
                socket.socket.shutdown(wait.socket, socket.SHUT_RDWR)  # Bypasses the TLS layer, whose state belongs to the reader.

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
    """`Events` for asyncio. A wait for the next event may be cancelled, for example by `asyncio.timeout`, without losing an event."""

    _bell: asyncio.Future[None] | None = None

    async def get(self, timeout: float | None = None) -> T | None:  # noqa: ASYNC109 - as in the other client
        """Returns the next event, or None if none arrives within `timeout` seconds or the stream is `closed`."""
        return self._ready.popleft() if await self._fill(deadline(timeout)) else None

    def close(self) -> None:
        """Ends the stream and any loop over it. Safe to call from any task."""
        self._is_closed = True
        if self._bell:
            ring(self._bell)
        else:
            with suppress(ValueError):  # If one of this stream's callbacks is the caller, `_fill` closes it afterwards.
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
