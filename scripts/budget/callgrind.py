"""Runs a program under Valgrind's callgrind, and reads what that has counted."""

import collections
import os
import re
import subprocess
import tempfile
from collections.abc import Iterable, Mapping, Sequence

# The C library picks its string functions by the processor. Without these features every one gets the same, and so the same counts. What it
# copies past the caches depends on their size.
TUNABLES = ":".join([
    "glibc.cpu.hwcaps=" + ",".join(f"-{feature}" for feature in (
        "AVX", "AVX2", "AVX512F", "AVX512VL", "BMI1", "BMI2", "ERMS", "FMA", "FSRM", "LZCNT", "MOVBE", "POPCNT", "RTM", "SSE4_1", "SSE4_2",
        "SSSE3", "XSAVEC", "AVX_Fast_Unaligned_Load")),
    "glibc.cpu.x86_non_temporal_threshold=0x400000", "glibc.cpu.x86_data_cache_size=0x8000", "glibc.cpu.x86_shared_cache_size=0x100000",
])
# Nothing else of the caller's environment: it lies on the stack, and some of it changes what programs do.
ENVIRONMENT = {
    "PATH": os.environ.get("PATH", os.defpath), "GLIBC_TUNABLES": TUNABLES, "LD_BIND_NOW": "1", "SWIFT_DETERMINISTIC_HASHING": "1"}
ALLOCATING = re.compile(r"(__libc_|__)?(malloc|calloc|realloc|memalign|posix_memalign|aligned_alloc|valloc)")


def run(command: Sequence[str | os.PathLike[str]]) -> str:
    """What a program prints, in the environment in which callgrind counts too."""
    done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))} ends with {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
    return done.stdout


def count(command: Sequence[str | os.PathLike[str]]) -> tuple[str, "Profile"]:
    """Runs a program that says itself when to count: its output and its profile."""
    with tempfile.TemporaryDirectory(prefix="budget-") as directory:
        out = f"{directory}/profile"
        output = run(["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={out}", *command])
        with open(out) as file:
            return output, Profile(file)


class Profile:
    """Instructions by function, and who called whom how often; functions as the linker names them."""

    def __init__(self, lines: Iterable[str]) -> None:
        self.own = collections.Counter()
        self.calls = collections.defaultdict(collections.Counter)
        names, objects = {}, {}

        def name(text: str, place: str | None) -> str:
            number, _, rest = text.partition(" ")
            if rest:
                # A function within itself has a mark of its own. One without a name has its address, which is another in each build.
                names[number] = f"others of {place}" if rest.startswith("0x") else rest.split("'")[0]
            return names[number]

        def library(text: str) -> str:
            number, _, rest = text.partition(" ")
            if rest:
                objects[number] = rest.rsplit("/", 1)[-1]
            return objects[number]

        function = callee = here = there = None
        is_call = False
        for line in lines:
            if line[0] in "0123456789+-*":
                if not is_call:
                    self.own[function] += int(line.split()[1])
                is_call = False
            elif line.startswith("ob="):
                here = library(line[3:].strip())
            elif line.startswith("cob="):
                there = library(line[4:].strip())
            elif line.startswith("fn="):
                function = name(line[3:].strip(), here)
            elif line.startswith("cfn="):
                callee, there = name(line[4:].strip(), there or here), None
            elif line.startswith("calls="):
                self.calls[callee][function] += int(line[6:].split()[0])
                is_call = True

    @property
    def instructions(self) -> int:
        return sum(self.own.values())

    def allocations(self) -> Mapping[str, float]:
        """How often each function of the project has memory allocated, itself or by what it calls of others: libraries and generic code.

        Those others share what they allocate among their callers by the number of calls, which is right as long as each call takes the
        same.
        """
        pending = collections.Counter()
        for function, callers in self.calls.items():
            if ALLOCATING.fullmatch(function):
                for caller, calls in callers.items():
                    if not ALLOCATING.fullmatch(caller):
                        pending[caller] += calls
        found = collections.Counter()
        # Others may call each other in circles: what goes round in them gets less each time.
        for _ in range(200):
            following = collections.Counter()
            for function, allocations in pending.items():
                callers = {} if is_own(function) else self.calls.get(function, {})
                total = sum(callers.values())
                if not total:
                    found[function] += allocations
                for caller, calls in callers.items():
                    following[caller] += allocations * calls / total
            pending = following
            if not pending:
                break
        found.update(pending)
        return found


def is_own(function: str) -> bool:
    """A function of a module of this package."""
    return re.match(r"\$s\d+(Patina|budget)", function) is not None


def readable(functions: Iterable[str]) -> dict[str, str]:
    """Their names as people write them, without the file where private ones stand."""
    functions = list(functions)
    done = subprocess.run(
        ["swift", "demangle", "--simplified", "--compact"], input="\n".join(functions) + "\n", capture_output=True, text=True, check=True)
    lines = done.stdout.splitlines()
    assert len(lines) == len(functions), "swift demangle answers with another number of lines"
    return dict(zip(functions, lines, strict=False))
