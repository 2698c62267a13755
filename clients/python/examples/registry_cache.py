"""Where services run, in a program's memory and always up to date, with a thread: python registry_cache.py URL…

Its table is in schema.sql. When one agent is down, the cache follows another.
"""

import sys
import threading
import time
from typing import NamedTuple, Self

from patina_client import Change, Client, ConnectionFailed, OutcomeUnknown, Parameters, Reconnect, Result, Unavailable

FOR_EVER = Reconnect(attempts=sys.maxsize)


class Instance(NamedTuple):
    service: str
    address: str
    weight: int


class Registry:
    def __init__(self, urls: list[str]) -> None:
        self._client = Client(urls, reconnect=FOR_EVER)
        self._events = self._client.subscribe("SELECT service, address, weight FROM instances", restart=True)
        self._rows: dict[int, Instance] = {}
        self._batch: list[Result | Change] = []
        self._lock = threading.Lock()
        self._take(next(self._events))  # Nobody is to find the cache empty because it has just begun.
        self._thread = threading.Thread(target=self._follow)
        self._thread.start()

    @property
    def is_live(self) -> bool:
        """False while what it says may be outdated."""
        return not self._events.broken and not self._events.closed

    def instances(self, service: str) -> list[Instance]:
        with self._lock:
            return sorted(each for each in self._rows.values() if each.service == service)

    def register(self, instance: Instance) -> None:
        self._write("INSERT INTO instances VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET weight = excluded.weight", instance)

    def deregister(self, service: str, address: str) -> None:
        self._write("DELETE FROM instances WHERE service = ? AND address = ?", [service, address])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._client.close()
        self._thread.join()

    def _follow(self) -> None:
        for event in self._events:
            self._take(event)

    def _take(self, event: Result | Change) -> None:
        self._batch.append(event)
        if isinstance(event, Change) and event.more:
            return  # Readers must not see half a transaction.
        with self._lock:
            for each in self._batch:
                match each:
                    case Result():
                        self._rows = each.typed(Instance)
                    case Change("delete", number):
                        del self._rows[number]
                    case Change(_, number):
                        self._rows[number] = each.typed(Instance)
        self._batch.clear()

    def _write(self, sql: str, params: Parameters) -> None:
        while True:
            try:
                self._client.execute(sql, params)
                return
            except (OutcomeUnknown, ConnectionFailed, Unavailable):
                time.sleep(0.1)  # These statements may run twice, also at two agents.


def main(urls: list[str]) -> None:
    with Registry(urls) as registry:
        registry.register(Instance("example", "10.0.0.1:80", 1))
        while not (found := registry.instances("example")):
            time.sleep(0.01)
        print(found)


if __name__ == "__main__":
    main(sys.argv[1:] or ["http://127.0.0.1:8080"])
