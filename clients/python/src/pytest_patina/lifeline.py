"""Ends child processes when this one ends, also by SIGKILL."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path
from typing import IO

from patina_client.launching import environment

File = int | IO[bytes]


class Lifeline:
    """A process group, whose first member waits for the end of a pipe from us, and then kills all.

    The kernel's own signal at the death of a parent would come when the thread ends that started a child, and not reach its children.
    Ctrl-C does not reach the group either: agents are there for the fixtures that are torn down after it.
    """

    def __init__(self) -> None:
        command = ["/bin/sh", "-c", "trap '' HUP INT TERM; read -r line; kill -s KILL 0"]
        self._keeper = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, process_group=0)

    def start(self, command: list[str], directory: Path, output: File, errors: File) -> "subprocess.Popen[bytes]":
        group = self._keeper.pid
        return subprocess.Popen(
            command, cwd=directory, env=environment(), stdin=subprocess.DEVNULL, stdout=output, stderr=errors, process_group=group
        )

    def close(self) -> None:
        # Until it is waited for, its number is no other group's.
        if self._keeper.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._keeper.pid, signal.SIGKILL)
            self._keeper.communicate()
