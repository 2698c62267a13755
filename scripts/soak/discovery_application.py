"""An application beside the services, and the trouble that its tables can have. None of it may change an answer of service discovery."""

import contextlib
import itertools
import json
from collections.abc import Iterator, Sequence

from discovery_site import PROGRAMS, Site
from namespaces import Host

SCHEMA = "/etc/patina/schema.sql"
TABLE = "CREATE TABLE {} (id INTEGER NOT NULL PRIMARY KEY, value BLOB);\n"
# Rows of 8 KiB, which take a minute at 1 Mbit/s.
IMPORTED_ROWS = 900


class Application:
    """Its requests may fail, because any host may be stopped, removed or out of disk space."""

    def __init__(self, cluster: Site, hosts: Sequence[Host]) -> None:
        self.cluster, self.hosts = cluster, hosts
        self.tables = ["items"]
        self.keys = itertools.count(1)

    def patina(self, host: Host, *arguments: str) -> None:
        host.run(f"{PROGRAMS}/patina", "--config", "/etc/patina/config.toml", *arguments, expect=None)

    def give_schema(self, host: Host) -> None:
        host.write(SCHEMA, "".join(TABLE.format(name) for name in self.tables))

    def send(self, host: Host, statements: list[str], times: int = 1) -> None:
        urls = ["http://127.0.0.1:8080/v1/transactions"] * times
        options = ["-sf", "--fail-early", "-m", "1", "-H", "content-type: application/json"]
        host.run("curl", *options, "-d", json.dumps(statements), *urls, expect=None)

    def write(self, host: Host) -> None:
        """Each transaction overwrites a part of the previous one, so that a host which has missed both cannot apply one alone."""
        key = next(self.keys)
        names = {self.tables[0], self.tables[-1]}
        self.send(host, [f"INSERT INTO {name} VALUES ({key}, 0), (0, {key}) ON CONFLICT DO UPDATE SET value = {key}" for name in names])

    @contextlib.contextmanager
    def rollout(self, first: Sequence[Host]) -> Iterator[None]:
        """Only some hosts have a new table."""
        self.tables.append(f"items_{len(self.tables)}")
        for host in first:
            self.give_schema(host)
            self.patina(host, "reload")
        yield
        for host in self.hosts:
            self.give_schema(host)
            self.patina(host, "reload")

    @contextlib.contextmanager
    def pause(self, host: Host) -> Iterator[None]:
        self.patina(host, "table", "pause", "items", "--wait", "0")
        yield
        for each in self.hosts:
            self.patina(each, "table", "resume", "items", "--wait", "0")

    @contextlib.contextmanager
    def backlog(self, writer: Host, receiver: Host) -> Iterator[None]:
        self.cluster.limit_gossip(receiver, "1mbit")
        self.send(writer, ["INSERT INTO items VALUES (-abs(random()), randomblob(8192))"], times=IMPORTED_ROWS)
        yield
        self.cluster.network.at_switch(f"tc qdisc del dev {receiver.name} root")
