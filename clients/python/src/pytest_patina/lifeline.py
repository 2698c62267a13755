"""Ends child processes when this process ends, even by SIGKILL."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path
from typing import IO

from patina_client.launching import environment

File = int | IO[bytes]


class Lifeline:
    """A process group whose leader waits for our end of a pipe to close, and then kills the group.

    The kernel's parent-death signal is unsuitable: it fires when the starting thread ends, and does not reach grandchildren. Ctrl-C does
    not reach the group, so the agents are still there when fixtures are torn down.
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
        # Until the leader is reaped, no other group can have its id.
        if self._keeper.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._keeper.pid, signal.SIGKILL)
            self._keeper.communicate()
