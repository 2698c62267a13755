#!/usr/bin/env python3
"""Runs the tests that `make test` leaves out, one part after the other, with a log for each part and one summary at the end.

The last line counts the parts: `N passed, N failed, N skipped`. The exit code is 1 if a part failed.
Ctrl-C, SIGTERM and SIGHUP stop the running part, which then counts as failed, and no further part starts.
"""

import argparse
import contextlib
import dataclasses
import enum
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from typing import IO

from parts import INSTALL, ROOT, Command, Part, Settings, parts

# For a command that hangs. It allows for the longest swarm on a slow machine.
COMMAND_SECONDS = 5 * 3_600
# How long an interrupted command may take to stop its agents.
GRACE_SECONDS = 60
LOG_LINES_SHOWN = 30
# make passes its own variables on to every command. Those of `make test-nightly` mean something else to the parts' targets.
MAKE_VARIABLES = {"MAKEFLAGS", "MAKEOVERRIDES", "MFLAGS", "MAKELEVEL", "ONLY", "OPTIONS", "PREVIOUS"}
# How the end-to-end tests and Swift Testing report a skipped test.
SKIPPED_TEST = re.compile(r"skipped |\S+ +Test .* skipped(\.$|: )")

# The signals that asked this run to end. An exception instead could arrive while a command starts or stops, and leave it running.
interruptions: list[signal.Signals] = []


class Status(enum.StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclasses.dataclass(frozen=True)
class Result:
    part: Part
    status: Status
    seconds: float = 0
    # The reason for skipping the part, or its failed commands and skipped tests.
    notes: tuple[str, ...] = ()


def environment() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name not in MAKE_VARIABLES} | {"PYTHONUNBUFFERED": "1"}


def succeeds(command: Command, log: IO[str]) -> bool:
    if interruptions:
        return False
    print(f"$ {shlex.join(command)}", file=log, flush=True)
    try:
        # Without a terminal, a password prompt fails at once. In a background process group, it would stop the command.
        process = subprocess.Popen(
            command, cwd=ROOT, env=environment(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    except OSError as error:
        print(error, file=log, flush=True)
        return False
    try:
        deadline = time.monotonic() + COMMAND_SECONDS
        while not interruptions and time.monotonic() < deadline:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return process.wait(0.2) == 0
        if not interruptions:
            print(f"the command did not end within {COMMAND_SECONDS} s", file=log, flush=True)
        return False
    finally:
        for how in (signal.SIGINT, signal.SIGKILL):
            if process.poll() is None:
                os.killpg(process.pid, how)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(GRACE_SECONDS)


def run_part(part: Part, logs: pathlib.Path) -> Result:
    if part.needs_root and os.geteuid() != 0:
        return Result(part, Status.SKIPPED, notes=("needs root",))
    if part.needs_program and not shutil.which(part.needs_program):
        return Result(part, Status.SKIPPED, notes=(f"needs {part.needs_program}",))
    path, began = logs / f"{part.name}.log", time.monotonic()
    print(f"{time.strftime('%T')} {part.name}: {part.about} ({path})", flush=True)
    with path.open("w") as log:
        failed_build = next((command for command in part.builds if not succeeds(command, log)), None)
        failed = [failed_build] if failed_build else [command for command in part.commands if not succeeds(command, log)]
    if interruptions:
        return Result(part, Status.FAILED, time.monotonic() - began, (f"interrupted by {interruptions[0].name}",))
    lines = path.read_text(errors="replace").splitlines()
    if failed:
        print(*(f"    {line}" for line in lines[-LOG_LINES_SHOWN:]), sep="\n", flush=True)
    notes = [f"failed: {shlex.join(command)}" for command in failed] + [line for line in lines if SKIPPED_TEST.match(line)]
    return Result(part, Status.FAILED if failed else Status.PASSED, time.monotonic() - began, tuple(notes))


def summary(results: list[Result]) -> str:
    lines = []
    for result in results:
        minutes, seconds = divmod(round(result.seconds), 60)
        lines += [f"{result.status:8} {result.part.name:18} {minutes:3} min {seconds:02} s", *(f"    {note}" for note in result.notes)]
    lines.append(", ".join(f"{sum(result.status is status for result in results)} {status}" for status in Status))
    return "\n".join(lines)


def shard(text: str) -> str:
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError("expected I/N with 1 <= I <= N, such as 1/4")
    return text


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PART", help="run only these parts")
    parser.add_argument("--list", action="store_true", help="print the parts and their commands, and stop")
    parser.add_argument("--json", action="store_true", help="print the names of the parts as JSON, and stop")
    parser.add_argument("--tenth", action="store_true", help="run a tenth of the seeds, cases, inputs and minutes")
    parser.add_argument("--swarm-seeds", type=int, default=Settings.swarm_seeds, help="of each swarm, in all shards (default: %(default)s)")
    parser.add_argument("--first-seed", type=int, default=Settings.first_seed, help="of each swarm (default: %(default)s)")
    parser.add_argument("--shard", type=shard, default=Settings.shard, metavar="I/N", help="run one of N shards of each swarm")
    parser.add_argument("--previous", default=Settings.previous, metavar="COMMIT", help="the last release (default: %(default)s)")
    parser.add_argument("--previous-patina", type=os.path.abspath, metavar="PATH", help="its executable, which saves a build")
    parser.add_argument("--logs", type=pathlib.Path, default=ROOT / "runs/nightly", help="the folder of the logs (default: runs/nightly)")
    arguments = parser.parse_args()
    settings = Settings(**{field.name: getattr(arguments, field.name) for field in dataclasses.fields(Settings)})
    logs = arguments.logs.resolve()

    known = {part.name: part for part in parts(settings, logs)}
    names = [name for word in arguments.names for name in word.split(",")] or list(known)
    if unknown := [name for name in names if name not in known]:
        parser.error(f"there is no part {', '.join(unknown)}; the parts are {', '.join(known)}")
    chosen = [known[name] for name in names]
    if arguments.json:
        print(json.dumps(names))
        return 0
    if arguments.list:
        for part in chosen:
            print(f"{part.name}: {part.about}", *(f"    {shlex.join(command)}" for command in part.builds + part.commands), sep="\n")
        return 0

    logs.mkdir(parents=True, exist_ok=True)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        # Under nohup, the run outlives its terminal.
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: interruptions.append(signal.Signals(received)))
    if any(INSTALL in part.builds for part in chosen):
        # Only here can sudo ask for a password. If this fails, the parts that need the packages try again and report the failure.
        subprocess.run(INSTALL, cwd=ROOT, env=environment(), check=False)
    results = [run_part(part, logs) for part in chosen if not interruptions]
    print(f"\n{summary(results)}")
    return 1 if interruptions or any(result.status is Status.FAILED for result in results) else 0


if __name__ == "__main__":
    sys.exit(main())
