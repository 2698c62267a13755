"""Lets both clients share one implementation: an operation is a generator that yields what it waits for, and each client waits in its own
way.

A suspended operation keeps its state when the client stops waiting, so a stream can be read with a timeout and continue afterwards.
"""

import asyncio
import select
import socket
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Generator
from contextlib import suppress
from functools import partial
from queue import Empty, SimpleQueue
from time import monotonic
from typing import Any, NamedTuple, TypeAlias, TypeVar

T = TypeVar("T")

NEVER = float("inf")
LONGEST_WAIT = 3600.0
"""The most seconds for one system call, which does not accept arbitrarily large timeouts. The operation then waits again."""


class Promise:
    """A value that another thread or task will provide."""

    def __init__(self) -> None:
        self.is_kept = False
        self.listener: Callable[[], object] | None = None
        self._value: Any = None
        self._error: BaseException | None = None

    def keep(self, value: object = None, error: BaseException | None = None) -> None:
        self._value, self._error, self.is_kept = value, error, True
        if listener := self.listener:
            listener()

    def keep_with(self, function: Callable[[], object]) -> None:
        try:
            value = function()
        except BaseException as error:
            self.keep(error=error)
        else:
            self.keep(value)

    def wait(self, until: float = NEVER) -> "Steps[Any]":
        """Returns the value or raises its error. Raises `TimeoutError` at the deadline."""
        while not self.is_kept:
            if monotonic() >= until:
                raise TimeoutError
            yield Wait(until, promise=self)
        if self._error:
            raise self._error
        return self._value


class Wait(NamedTuple):
    """Resume when the socket is ready, the promise is fulfilled or the deadline passes. A spurious wake-up is harmless."""

    until: float
    socket: "socket.socket | None" = None
    writes: bool = False
    promise: Promise | None = None


Steps: TypeAlias = Generator[Wait, None, T]
"""An operation with one result."""

Batches: TypeAlias = Generator[Wait | list[T], None, None]
"""An operation that yields batches of rows or events."""


def deadline(seconds: float | None) -> float:
    return NEVER if seconds is None else monotonic() + seconds


def sleep(seconds: float) -> Steps[None]:
    until = monotonic() + seconds
    while monotonic() < until:
        yield Wait(until)


def in_thread(function: Callable[[], T], until: float) -> Steps[T]:
    promise = Promise()
    threading.Thread(target=promise.keep_with, args=(function,), name="patina", daemon=True).start()
    value: T = yield from promise.wait(until)
    return value


def in_task(awaitable: Awaitable[T], until: float) -> Steps[T]:
    promise = Promise()
    task = asyncio.ensure_future(awaitable)
    task.add_done_callback(lambda _: promise.keep_with(task.result))
    try:
        value: T = yield from promise.wait(until)
        return value
    finally:
        with suppress(RuntimeError):  # Its event loop is closed.
            task.cancel()


def block(wait: Wait, limit: float = NEVER, bell: SimpleQueue[None] | None = None) -> None:
    """Blocks this thread. Putting an item into `bell` ends any wait that is not for a socket."""
    seconds = max(0.0, min(min(wait.until, limit) - monotonic(), LONGEST_WAIT))
    if wait.socket:
        poll = select.poll()
        poll.register(wait.socket, select.POLLOUT if wait.writes else select.POLLIN)
        poll.poll(seconds * 1000)
        return
    bell = bell or SimpleQueue()
    if wait.promise:
        wait.promise.listener = partial(bell.put, None)
        if wait.promise.is_kept:
            return
    with suppress(Empty):
        bell.get(timeout=seconds)


async def park(wait: Wait, limit: float = NEVER, bell: asyncio.Future[None] | None = None) -> None:
    """Suspends this task until the wait ends or `bell` is rung. Nothing stays registered, so the next wait may use another event loop."""
    loop = asyncio.get_running_loop()
    bell = bell or loop.create_future()
    until = min(wait.until, limit)
    timer = None if until == NEVER else loop.call_later(min(until - monotonic(), LONGEST_WAIT), _ring, bell)
    descriptor = wait.socket.fileno() if wait.socket else -1
    try:
        if wait.socket:
            (loop.add_writer if wait.writes else loop.add_reader)(descriptor, _ring, bell)
        elif wait.promise:
            wait.promise.listener = partial(ring, bell)
            if wait.promise.is_kept:
                return
        await bell
    finally:
        if timer:
            timer.cancel()
        if wait.socket:
            (loop.remove_writer if wait.writes else loop.remove_reader)(descriptor)


def ring(bell: asyncio.Future[None]) -> None:
    """Wakes the task that waits in `park`. Safe to call from any thread."""
    with suppress(RuntimeError):  # Its event loop is closed.
        bell.get_loop().call_soon_threadsafe(_ring, bell)


def _ring(bell: asyncio.Future[None]) -> None:
    if not bell.done():
        bell.set_result(None)


def run(steps: Steps[T]) -> T:
    try:
        while True:
            block(next(steps))
    except StopIteration as end:
        value: T = end.value
        return value
    finally:
        steps.close()


async def run_async(steps: Steps[T]) -> T:
    try:
        while True:
            await park(next(steps))
    except StopIteration as end:
        value: T = end.value
        return value
    finally:
        steps.close()


def each(batches: Batches[T]) -> Generator[T, None, None]:
    try:
        for item in batches:
            if isinstance(item, Wait):
                block(item)
            else:
                yield from item
    finally:
        batches.close()


def gather(batches: Batches[T], count: float = NEVER) -> Steps[list[T]]:
    """Collects the operation's items, and stops as soon as there are at least `count`."""
    found: list[T] = []
    try:
        for item in batches:
            if isinstance(item, Wait):
                yield item
                continue
            found += item
            if len(found) >= count:
                break
    finally:
        batches.close()
    return found


class Gate:
    """A FIFO semaphore that is shared by all threads and event loops."""

    def __init__(self, places: int) -> None:
        self._free = places
        self._waiting: deque[Promise] = deque()
        self._lock = threading.RLock()  # The garbage collector may release an abandoned slot at any time.

    def enter(self, seconds: float | None) -> Steps[None]:
        """Raises `TimeoutError` if no slot becomes free in time."""
        with self._lock:
            if self._free:
                self._free -= 1
                return
            turn = Promise()
            self._waiting.append(turn)
        try:
            yield from turn.wait(deadline(seconds))
        except BaseException:
            with self._lock:
                if turn.is_kept:
                    self.leave()
                else:
                    self._waiting.remove(turn)
            raise

    def leave(self) -> None:
        with self._lock:
            if self._waiting:
                self._waiting.popleft().keep()
            else:
                self._free += 1
