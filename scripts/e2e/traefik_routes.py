"""Five agents whose services keep changing behind one Traefik, which may return errors only for the bound after each change.

Every service always has a healthy instance. A backend that has failed or was replaced answers with 503, so every stale route shows.
"""

import collections
import contextlib
import itertools
import json
import time
from collections.abc import Iterable, Iterator

from discovery_site import CATALOGUE, PROGRAMS, Site, site
from namespaces import Host
from support import Failure, Workspace, check, wait_until

# In seconds, as docs/guides/availability.md states it.
BOUND = 15
CHECK_INTERVAL = 1
# Traefik uses its instances in turn, so this many successes in a row show that none of them is dead.
STREAK = 10
# How long the routes must stay right between two changes.
REST = 2
PORTS = range(9001, 9041)
SCHEMA = "/etc/patina/schema.sql"
TABLE = "CREATE TABLE {} (id INTEGER NOT NULL PRIMARY KEY, value BLOB);\n"
CHANGING = ("flipping", "replaced")
SERVICES = (*CHANGING, "steady")


class Routes:
    """Traefik asks the agent at `edge`. Instances run at `writer`, which also writes the application's tables, `remote` and `spare`."""

    def __init__(self, cluster: Site) -> None:
        self.cluster = cluster
        self.edge, self.writer, self.remote, self.spare, _ = cluster.hosts
        self.up = cluster.network.shared / "up"
        self.up.mkdir()
        self.ports = iter(PORTS)
        self.places = itertools.cycle([self.writer, self.spare])
        self.changes = 0
        for host in cluster.hosts:
            host.write(SCHEMA, TABLE.format("items"))
            cluster.configure(host, schema=SCHEMA)
        cluster.start(*cluster.hosts)
        listeners = "".join(f"listen {port}; " for port in PORTS)
        for host in (self.writer, self.remote, self.spare):
            cluster.nginx(host, "backend", f"server {{ {listeners} root {PROGRAMS}/up; try_files /$server_port =503; }}")
        self.add("steady", self.remote)
        self.flipping = [self.add("flipping", self.writer), self.add("flipping", self.remote)]
        self.fail(self.flipping[1])
        self.replaced = self.add("replaced", next(self.places))
        cluster.traefik(self.edge, CATALOGUE)
        self.probes = {service: cluster.probe(self.edge, service, "proxy", "8000", f"{service}.test") for service in SERVICES}
        # How many outcomes of each service have been judged.
        self.judged = dict.fromkeys(SERVICES, 0)
        self.recover(SERVICES, "the start", seconds=60)

    def patina(self, host: Host, *arguments: str) -> str:
        return host.run(f"{PROGRAMS}/patina", "--config", "/etc/patina/config.toml", *arguments).stdout.strip()

    def add(self, service: str, host: Host) -> tuple[Host, int]:
        port = next(self.ports)
        self.heal((host, port))
        probe = {"CheckID": f"up-{port}", "HTTP": f"http://127.0.0.1:{port}/", "Interval": f"{CHECK_INTERVAL}s"}
        tags = ["traefik.enable=true", f"traefik.http.routers.{service}.rule=Host(`{service}.test`)"]
        self.cluster.register(host, Name=service, ID=str(port), Port=port, Tags=tags, Check=probe)
        return host, port

    def heal(self, instance: tuple[Host, int]) -> None:
        (self.up / str(instance[1])).write_text(instance[0].name)

    def fail(self, instance: tuple[Host, int]) -> None:
        (self.up / str(instance[1])).unlink()

    def write(self, sql: str, times: int = 1) -> None:
        """Each time is a transaction of its own."""
        urls = ["http://127.0.0.1:8080/v1/transactions"] * times
        self.writer.run("curl", "-sSf", "--fail-early", "-H", "content-type: application/json", "-d", json.dumps([sql]), *urls)

    def outcomes(self, service: str) -> list[str]:
        """Those that have not been judged. The last line may be incomplete."""
        return self.probes[service].read_text().split("\n")[self.judged[service]:-1]

    def verify(self) -> None:
        for service in SERVICES:
            outcomes = self.outcomes(service)
            check(set(outcomes) <= {"ok"}, f"{service} had {dict(collections.Counter(outcomes))} without a change")
            self.judged[service] += len(outcomes)

    def change(self) -> None:
        """One check fails and another recovers, and an instance is replaced by one on another host."""
        self.verify()
        self.changes += 1
        self.flipping.reverse()
        self.heal(self.flipping[0])
        self.fail(self.flipping[1])
        old, self.replaced = self.replaced, self.add("replaced", next(self.places))
        old[0].run("curl", "-sSf", "-X", "PUT", f"http://127.0.0.1:8500/v1/agent/service/deregister/{old[1]}")
        self.fail(old)

    def recover(self, services: Iterable[str], cause: str, seconds: float = BOUND + CHECK_INTERVAL) -> None:
        """The errors of these services must end in time."""
        began, waiting = time.monotonic(), list(services)
        for service in waiting:
            self.judged[service] += len(self.outcomes(service))

        def has_recovered(service: str) -> bool:
            outcomes = self.outcomes(service)
            if outcomes[-STREAK:] != ["ok"] * STREAK:
                return False
            self.judged[service] += len(outcomes)
            return True

        def have_recovered() -> bool:
            waiting[:] = [service for service in waiting if not has_recovered(service)]
            return not waiting

        try:
            wait_until(have_recovered, seconds, "Traefik has the routes", pause=0.1)
        except Failure:
            lines = [f"{service}: {dict(collections.Counter(self.outcomes(service)[-STREAK:]))}" for service in waiting]
            raise Failure("\n".join([f"Traefik returns errors {seconds} s after {cause}", *lines, *self.catalog()])) from None
        print(f"    {cause}: no errors after {time.monotonic() - began:.1f} s", flush=True)

    def catalog(self) -> Iterator[str]:
        """Compares what Traefik's agent serves with what it should."""
        yield f"healthy: flipping {self.flipping[0][1]}, replaced {self.replaced[1]}, steady {PORTS[0]}"
        for service in SERVICES:
            answer = self.edge.run("curl", "-s", f"http://127.0.0.1:8500/v1/health/service/{service}?passing", expect=None).stdout
            ports = [each["Service"]["Port"] for each in json.loads(answer)] if answer.startswith("[") else answer
            yield f"{self.edge.name} serves {service}: {ports}"

    def keep_changing(self, seconds: float) -> None:
        """Makes at least two changes, so that each check both fails and recovers."""
        end, least = time.monotonic() + seconds, self.changes + 2
        while time.monotonic() < end or self.changes < least:
            self.change()
            self.recover(CHANGING, f"change {self.changes}")
            time.sleep(REST)
        self.verify()

    @contextlib.contextmanager
    def missed_writes(self, table: str) -> Iterator[None]:
        """Cuts the edge off from writes to a table and from a change of the services. The block runs before it catches up."""
        # A restart would do too, but Traefik's own backoff after it can exceed the bound.
        with self.cluster.gossip_blocked(self.edge):
            down = f"SELECT state FROM __patina_members WHERE host = '{self.edge.name}'"
            wait_until(lambda: self.patina(self.writer, "query", down) == "down", 30, "the edge gets no more broadcasts", pause=0.5)
            self.write(f"INSERT INTO {table} VALUES (1, 0)")
            self.change()
            self.write(f"UPDATE {table} SET value = value + 1", times=2)
            # The checks notice the change meanwhile.
            time.sleep(CHECK_INTERVAL + REST)
            yield
        self.recover(CHANGING, "the partition")


@contextlib.contextmanager
def routes(workspace: Workspace) -> Iterator[Routes]:
    with site(workspace, 5) as cluster:
        yield Routes(cluster)
