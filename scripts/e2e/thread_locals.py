"""The optimiser must not carry the address of a thread-local variable across a suspension, after which another thread may run the task."""

import bisect
import pathlib
import platform
import re

from support import Skipped, Workspace, check, check_equal, run, time_limit

# `Mutex` caches the thread's ID in a thread-local variable, and fills that with this system call on x86-64.
GETTID = re.compile(rb"\xbf\xba\x00\x00\x00")
# The mangled name of the part of an async function that follows a suspension.
RESUMPTION = re.compile(r"T[YQ]\d+_")


def resumptions_that_lock(executable: pathlib.Path) -> list[tuple[int, int, str]]:
    """The address, size and name of each."""
    (section,) = re.findall(r" \.text +PROGBITS +(\w+) (\w+) (\w+)", run(["readelf", "-SW", executable]).stdout)
    start, offset, size = (int(field, 16) for field in section)
    symbols = re.findall(r"^(\w+) (\w+) [tTwW] (\S+)$", run(["nm", "-S", executable]).stdout, re.MULTILINE)
    functions = sorted((int(address, 16), int(length, 16), name) for address, length, name in symbols)
    calls = GETTID.finditer(executable.read_bytes()[offset:offset + size])
    callers = {functions[bisect.bisect(functions, (start + call.start() + 1,)) - 1] for call in calls}
    return sorted(function for function in callers if RESUMPTION.search(function[2]))


def has_stale_address(listing: str) -> bool:
    """Whether the thread's ID is stored through a pointer that comes from the task's frame, which is in r14."""
    for store in re.finditer(r"\$0xba,%edi\n(?:.*\n){2,4}?.*\tmov +%\w+,(?:0x0)?\((%\w+)\)\n", listing):
        sources = re.findall(rf"\t(\w+ +\S+),{store[1]}\n", listing[:store.end()])
        if sources and re.fullmatch(r"mov +0x\w+\(%r14\)", sources[-1]):
            return True
    return False


@time_limit(600)
def test_mutex_owners(workspace: Workspace) -> None:
    """No lock is taken in the name of another thread. To correct a function, move its `withLock` to one that is `@inline(never)`."""
    if platform.machine() != "x86_64":
        raise Skipped("it reads x86-64 instructions")
    stale = []
    for address, size, name in resumptions_that_lock(workspace.patina):
        bounds = [f"--start-address={address}", f"--stop-address={address + size}"]
        listing = run(["objdump", "-d", "--no-show-raw-insn", *bounds, workspace.patina]).stdout
        check("$0xba,%edi" in listing, f"the listing of {name} lacks the system call")
        if has_stale_address(listing):
            stale.append(name)
    check_equal(stale, [], "functions that lock with a stale thread ID")
