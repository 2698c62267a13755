"""Runs a function in a child process, and leaves none of the processes that it started."""

import contextlib
import ctypes
import os
import pathlib
import signal
import time
import traceback
from collections.abc import Callable, Iterator
from typing import NoReturn

PR_SET_CHILD_SUBREAPER = 36
# SIGHUP stays ignored under nohup, and SIGINT in a shell's background job.
STOP_SIGNALS = {signal.SIGTERM} | {number for number in (signal.SIGINT, signal.SIGHUP) if signal.getsignal(number) != signal.SIG_IGN}
# For the `finally` blocks of a test that was interrupted.
GRACE_SECONDS = 5


def interrupt_on_stop_signals() -> None:
    """The first stop signal raises KeyboardInterrupt. Later ones do nothing, because they would interrupt the clean-up."""
    pending = [KeyboardInterrupt()]

    def interrupt(*_: object) -> None:
        if pending:
            raise pending.pop()

    for number in STOP_SIGNALS:
        signal.signal(number, interrupt)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])


@contextlib.contextmanager
def signals_blocked() -> Iterator[None]:
    """Defers the stop signals and SIGCHLD. A child that is forked meanwhile keeps them blocked."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {*STOP_SIGNALS, signal.SIGCHLD})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def fork(function: Callable[[], int]) -> int:
    """Calls the function in a child process, which exits with its result. Returns the process ID."""
    return os.fork() or exit_with(function)


def exit_with(function: Callable[[], int]) -> NoReturn:
    code = 1
    try:
        code = function()
    except Exception:
        traceback.print_exc()
    finally:
        # An ordinary exit would wait for the threads that are left running.
        os._exit(code)


def children() -> Iterator[int]:
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):
            if int((path / "stat").read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                yield int(path.name)


def supervise(function: Callable[[], int], seconds: float) -> int:
    """Calls the function in a worker process, and then kills all descendants. Returns the worker's exit code as a shell reports it.

    The worker is killed GRACE_SECONDS after its time limit or after a stop signal. The caller must have no other children."""
    # Orphans become children of this process, even those in a session of their own.
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)):
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")
    with signals_blocked():
        worker, deadline = fork(function), time.monotonic() + seconds + GRACE_SECONDS
        try:
            while (left := deadline - time.monotonic()) > 0:
                received = signal.sigtimedwait({*STOP_SIGNALS, signal.SIGCHLD}, left)
                if received and received.si_signo in STOP_SIGNALS:
                    os.kill(worker, signal.SIGTERM)
                    deadline = min(deadline, time.monotonic() + GRACE_SECONDS)
                while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                    if ended[0] == worker:
                        code = os.waitstatus_to_exitcode(ended[1])
                        return code if code >= 0 else 128 - code
            return 128 + signal.SIGKILL
        finally:
            while remaining := list(children()):
                for child in remaining:
                    os.kill(child, signal.SIGKILL)
                os.wait()
