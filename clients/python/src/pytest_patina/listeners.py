"""The addresses at which an agent serves its clients."""

import socket
from collections.abc import Mapping

from .relay import LOOPBACK

KEYS = {"http": ("api.bind_addr",), "pg": ("api.pg.bind_addr", "api.pg.addr"), "consul": ("api.consul.addr",), "dns": ("api.dns.addr",)}
"""The configuration key of each listener, in all spellings."""


class Listeners:
    """Reserves a port for each listener, unless the test's settings choose its address."""

    def __init__(self, settings: Mapping[str, object]) -> None:
        self.settings: dict[str, object] = {}
        self._keys = {name: next((key for key in keys if key in settings), keys[0]) for name, keys in KEYS.items()}
        self._reserved: dict[str, socket.socket] = {}
        for name, key in self._keys.items():
            self.settings[key] = settings.get(key)
            if self.settings[key] in (None, f"{LOOPBACK}:0"):
                self._reserve(name)
        # A test that uses no services should find only its own tables.
        if not any(key in settings for key in (*KEYS["consul"], *KEYS["dns"], "consul.create_tables")):
            self.settings["consul.create_tables"] = False

    @property
    def reserved(self) -> list[tuple[str, int]]:
        return [self.host_and_port(name) for name in self._reserved]

    def address(self, name: str) -> str:
        value = self.settings[self._keys[name]]
        return str(value[0] if value and isinstance(value, list | tuple) else value)

    def host_and_port(self, name: str) -> tuple[str, int]:
        host, _, port = self.address(name).rpartition(":")
        return host.strip("[]"), int(port)

    def replace_taken(self) -> None:
        """A UDP port cannot be reserved for another process, so DNS moves if another program has taken its port."""
        if old := self._reserved.get("dns"):
            with socket.socket(type=socket.SOCK_DGRAM) as probe:
                try:
                    probe.bind(old.getsockname())
                except OSError:
                    self._reserve("dns")
                    old.close()

    def close(self) -> None:
        for reserved in self._reserved.values():
            reserved.close()

    def _reserve(self, name: str) -> None:
        # Bound but never listening. The agent can bind the same port, and no other program gets it while the agent is down.
        reserved = self._reserved[name] = socket.socket()
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind((LOOPBACK, 0))
        self.settings[self._keys[name]] = f"{LOOPBACK}:{reserved.getsockname()[1]}"
