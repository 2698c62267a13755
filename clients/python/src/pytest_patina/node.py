"""One agent of a cluster, across restarts."""

import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from patina_client import Client, PatinaError
from patina_client.launching import STARTS, free_port, write_configuration

from . import admin
from .lifeline import Lifeline
from .relay import LOOPBACK, Relay

LOG_END_BYTES = 8_000
"""How much of a log is included in an error message."""
PAUSE_SECONDS = 0.02
OWN_KEYS = (
    *("db.path", "db.schema_paths", "api.bind_addr", "api.addr", "admin.uds_path", "admin.path", "gossip.plaintext"),
    *("gossip.bind_addr", "gossip.addr", "gossip.external_addr", "gossip.client_addr", "gossip.bootstrap", "gossip.cluster_id"),
)
"""The keys, in all spellings, that make the agents one cluster behind the relay. Tests may not set them."""
TOKEN_KEYS = tuple(f"api.{table}.{key}" for table in ("authorization", "authz") for key in ("bearer-token", "bearer", "bearer_token"))
"""All spellings that an agent accepts."""


class ClusterError(PatinaError):
    """An agent failed to start or stop, exited unexpectedly, or the cluster did not settle in time."""


def wait(obstacle: Callable[[], str | None], timeout: float, goal: str) -> None:
    """Waits until `obstacle` returns None."""
    __tracebackhide__ = True
    until = time.monotonic() + timeout
    while found := obstacle():
        if time.monotonic() >= until:
            raise ClusterError(f"{goal} within {timeout:g} s: {found}. On a slow machine, raise --patina-timeout")
        time.sleep(PAUSE_SECONDS)


class Node:
    """An agent with its own directory. Its data, `url` and `client` stay the same across restarts."""

    def __init__(
        self, number: int, directory: Path, settings: Mapping[str, object], executable: str, timeout: float, relay: Relay, line: Lifeline
    ) -> None:
        self.number = number
        """Counted from 0, as in scenarios."""
        self.directory = directory
        """Contains `patina.db`, `config.toml` and `agent.log`, which covers all starts."""
        self._executable, self._timeout, self._relay, self._lifeline = executable, timeout, relay, line
        self._process: subprocess.Popen[bytes] | None = None
        self._log_start = 0
        directory.mkdir()
        (directory / "agent.log").touch()
        # Bound but never listening. The agent can bind the same port, and no other program gets it while the agent is down.
        self._reserved = socket.socket()
        self._reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reserved.bind((LOOPBACK, 0))
        api = f"{LOOPBACK}:{self._reserved.getsockname()[1]}"
        self.url = f"http://{api}"
        """For the program under test, or for an `AsyncClient`."""
        token = next((settings[key] for key in TOKEN_KEYS if key in settings), None)
        self.client = Client(self.url, token=token if isinstance(token, str) else None)
        self._settings = {
            "log.colors": False,
            "gossip.host_name": f"node-{number}",
            **settings,
            "db.path": directory / "patina.db",
            "api.bind_addr": api,
            "admin.uds_path": admin.SOCKET,
            "gossip.plaintext": True,
            "gossip.external_addr": self._address,
            "gossip.bootstrap": [f"{LOOPBACK}:{port}" for other, port in enumerate(relay.ports) if other != number],
            # Unique among this machine's clusters, so a stray datagram to a port's next owner cannot join two of them.
            "gossip.cluster_id": relay.ports[0],
        }

    def __repr__(self) -> str:
        return f"node {self.number}"

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def start(self) -> None:
        """Returns when the agent responds; use `settle` to wait until it has caught up. Does nothing if it is running."""
        __tracebackhide__ = True
        if not self.is_running:
            self._launch()
            self._await_start()

    def stop(self) -> None:
        """Sends SIGTERM, so that the agent leaves the cluster gracefully, and waits for it to exit."""
        __tracebackhide__ = True
        try:
            if process := self._process:
                process.terminate()
                wait(lambda: "it is still running" if process.poll() is None else None, self._timeout, f"{self} has not stopped")
        finally:
            self.kill()

    def kill(self) -> None:
        """Sends SIGKILL, like a crash. Acknowledged writes survive."""
        self._relay.connect(self.number, None)
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def restart(self) -> None:
        """`stop`, then `start`."""
        __tracebackhide__ = True
        self.stop()
        self.start()

    def log(self) -> str:
        """Returns the agent's log from all its starts."""
        return (self.directory / "agent.log").read_text(encoding="utf-8", errors="replace")

    @property
    def _address(self) -> str:
        return f"{LOOPBACK}:{self._relay.ports[self.number]}"

    def _log_end(self, since: int = 0) -> str:
        with (self.directory / "agent.log").open("rb") as file:
            file.seek(max(since, file.seek(0, 2) - LOG_END_BYTES))
            return file.read(LOG_END_BYTES).decode(errors="replace")

    def _launch(self) -> None:
        port = free_port(socket.SOCK_DGRAM)
        write_configuration(self.directory / "config.toml", {**self._settings, "gossip.bind_addr": f"{LOOPBACK}:{port}"})
        self._relay.connect(self.number, port)
        with (self.directory / "agent.log").open("ab") as log:
            self._log_start = log.tell()
            self._process = self._lifeline.start([self._executable, "--config", "config.toml", "agent"], self.directory, log, log)

    def _await_start(self) -> None:
        __tracebackhide__ = True
        for left in reversed(range(STARTS)):
            wait(lambda: self._silence() if self.is_running else None, self._timeout, f"{self} has not started")
            if self.is_running:
                return
            self.kill()
            said = self._log_end(self._log_start)
            if not left or "in use" not in said:
                raise ClusterError(f"{self} has not started:\n{said}")
            self._launch()

    def _silence(self) -> str | None:
        try:
            self._ask("Ping")
            socket.create_connection(self._reserved.getsockname(), self._timeout).close()
        except OSError as error:
            return f"it does not answer ({error})"
        return None

    def _is_wanted(self) -> bool:
        """Returns False if the test stopped the agent. Raises if it exited for any other reason."""
        __tracebackhide__ = True
        if self._process and (code := self._process.poll()) is not None:
            how = f"signal {-code}" if code < 0 else f"exit code {code}"
            raise ClusterError(f"{self} has ended with {how}, and the test has not stopped it:\n{self._log_end(self._log_start)}")
        return self._process is not None

    def _ask(self, command: object) -> list[Any]:
        return admin.ask(self.directory, command, self._timeout)

    def _close(self) -> None:
        self.kill()
        self.client.close()
        self._reserved.close()
