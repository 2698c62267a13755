"""A real agent for a test: `with LocalAgent("CREATE TABLE …") as agent: Client(agent.url)`."""

import os
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Self

from .client import Client
from .errors import ConnectionFailed, PatinaError
from .launching import STARTS, environment, find_executable, free_port, write_configuration

START_SECONDS = 60.0


class LocalAgent:
    """A private agent on loopback with the given tables. It is ready when the constructor returns, and `close` removes its directory.

    It runs `executable`, else `$PATINA`, else `patina` from `PATH`. With `join`, it forms a cluster with that agent.
    """

    def __init__(self, schema: str, *, join: "LocalAgent | None" = None, executable: str | os.PathLike[str] | None = None) -> None:
        self._executable = find_executable(executable)
        self._process: subprocess.Popen[bytes] | None = None
        self._folder = tempfile.TemporaryDirectory(prefix="patina-")
        self.directory = Path(self._folder.name)
        """Contains `patina.db`, `config.toml` and `agent.log`."""
        try:
            (self.directory / "schema.sql").write_text(schema, encoding="utf-8")
            for left in reversed(range(STARTS)):
                self._configure(join)
                try:
                    self.start()
                    break
                except PatinaError as error:
                    if not left or "in use" not in str(error):
                        raise
        except BaseException:
            self.close()
            raise

    def start(self) -> None:
        """Restarts the agent after `kill`, with the same data and URL."""
        self.kill()
        log = self.directory / "agent.log"
        with log.open("wb") as file:
            command = [self._executable, "--config", str(self.directory / "config.toml"), "agent"]
            variables = environment()
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, cwd=self.directory, env=variables)
        until = time.monotonic() + START_SECONDS
        with Client(self.url, timeout=5) as client:
            while self._process.poll() is None and time.monotonic() < until:
                try:
                    if client.ready():
                        return
                except ConnectionFailed:
                    pass
                time.sleep(0.02)
        self.kill()
        raise PatinaError(f"the agent has not started: {log.read_text(errors='replace')[-2000:]}")

    def kill(self) -> None:
        """Kills the agent without a clean shutdown, like a crash."""
        if self._process:
            self._process.kill()
            self._process.wait()

    def close(self) -> None:
        self.kill()
        self._folder.cleanup()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _configure(self, join: "LocalAgent | None") -> None:
        api, self._gossip = (f"127.0.0.1:{free_port(kind)}" for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM))
        self.url = f"http://{api}"
        settings = {
            "db.path": self.directory / "patina.db",
            "db.schema_paths": [self.directory / "schema.sql"],
            "api.bind_addr": api,
            "admin.uds_path": self.directory / "admin.sock",
            "gossip.bind_addr": self._gossip,
            "gossip.bootstrap": [join._gossip] if join else [],
            "gossip.plaintext": True,
            "log.colors": False,
        }
        write_configuration(self.directory / "config.toml", settings)
