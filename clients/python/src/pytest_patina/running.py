"""Runs a `patina` command and returns its JSON output."""

import contextlib
import json
import os
import re
import tempfile
import tty
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .lifeline import Lifeline

SAID_BYTES = 8_000
"""How many trailing bytes of standard error are kept."""
PROGRESS = re.compile(rb"(?:\r\x1b\[K)?(\d+) of (\d+) seeds, [^\r\n]*?seeds/s\n?")


@dataclass(frozen=True)
class Answer:
    code: int
    document: dict[str, Any] | None
    """None if the command printed no JSON."""
    said: str
    """Standard error, without the progress output."""


def run(command: list[str], directory: Path, progress: Callable[[int, int], None] = lambda *_: None) -> Answer:
    """The command and its workers always end when this function exits."""
    with contextlib.ExitStack() as stack:
        output = stack.enter_context(tempfile.TemporaryFile())
        lifeline = stack.enter_context(contextlib.closing(Lifeline()))
        ours, theirs = _channel()
        stack.callback(os.close, ours)
        try:
            process = lifeline.start(command, directory, output, theirs)
        finally:
            os.close(theirs)
        stack.callback(process.wait)
        stack.callback(lifeline.close)
        said = b""
        while piece := _read(ours):
            said += piece
            if counts := PROGRESS.findall(said):
                progress(*map(int, counts[-1]))
            said = PROGRESS.sub(b"", said)[-SAID_BYTES:]
        code = process.wait()
        output.seek(0)
        try:
            document = json.load(output)
        except ValueError:
            document = None
    return Answer(code, document if isinstance(document, dict) else None, said.decode(errors="replace").strip())


def _channel() -> tuple[int, int]:
    """A swarm reports progress ten times per second to a terminal, but only every ten seconds to a pipe."""
    try:
        ours, theirs = os.openpty()
    except OSError:
        return os.pipe()
    tty.setraw(theirs)
    return ours, theirs


def _read(descriptor: int) -> bytes:
    try:
        return os.read(descriptor, SAID_BYTES)
    except OSError:  # A pseudo-terminal signals its end with an error.
        return b""
