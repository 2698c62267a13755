"""What keys of Corrosion's configuration do, seen from outside, with agents of their own: for `compatibility`."""

import contextlib
import functools
import socket
import socketserver
import struct
import threading
import time
from collections.abc import Callable, Iterator

from expectations import Cluster
from harness import Agent, check, check_equal, free_ports, wait_until


def with_bootstrap(agent: Agent, entry: str) -> Agent:
    agent.configuration.write_text(agent.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["{entry}"]'))
    return agent


def names(agent: Agent, table: str = "shared") -> list[str]:
    return [name for (name,) in agent.client().query(f"SELECT name FROM {table} ORDER BY name")]


def insert(agent: Agent, *keys: str) -> None:
    agent.client().execute("INSERT INTO shared (name, value) VALUES " + ", ".join(f"('{key}', 1)" for key in keys))


def stop(*agents: Agent) -> None:
    for agent in agents:
        check_equal(agent.terminate()[0], 0, f"exit code of {agent.name}")


def reads(key: str, mistake: str) -> Callable[[Cluster], None]:
    """A key that earlier versions passed over is read, and a mistake in it does not keep the agent from starting."""
    def verify(cluster: Cluster) -> None:
        section, _, name = key.partition(".")
        agent = cluster.lone(lines=f"[{section}]\n{name} = {mistake}").start()
        stop(agent)
        check(f"{key} is ignored" in agent.log_text(), f"no warning of {key}")
    return verify


def calls_from_client_address(cluster: Cluster) -> None:
    """Calls come from the address, and a node that calls from there is a member like any other."""
    first = cluster.lone().start()
    insert(first, "before")
    (port,) = free_ports(1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener:
        listener.bind(("127.0.0.1", 0))
        listener.settimeout(20)
        second = cluster.lone(lines=f'client_addr = "127.0.0.2:{port}"')
        with_bootstrap(second, f'127.0.0.1:{listener.getsockname()[1]}", "127.0.0.1:{first.gossip_port}').start()
        check_equal(listener.recvfrom(2048)[1], ("127.0.0.2", port), "where the call comes from")
    insert(second, "second")
    insert(first, "first")
    wait_until(lambda: names(first) == names(second) == ["before", "first", "second"], 20, "both have all rows")
    stop(first, second)


@contextlib.contextmanager
def name_server() -> Iterator[int]:
    """A DNS server on loopback for which `seed.test` is an alias of 127.0.0.1. It says so on streams only, and in two pieces."""
    def answer(question: bytes, is_cut: bool) -> bytes:
        records = []
        if not is_cut and question[12:] == b"\4seed\4test\0\0\1\0\1":
            records = [b"\xc0\x0c" + struct.pack(">HHIH", 5, 1, 60, 7) + b"\4real\xc0\x11",
                       b"\4real\4test\0" + struct.pack(">HHIH4B", 1, 1, 60, 4, 127, 0, 0, 1)]
        return question[:2] + struct.pack(">5H", 0x8380 if is_cut else 0x8180, 1, len(records), 0, 0) + question[12:] + b"".join(records)

    class Datagrams(socketserver.DatagramRequestHandler):
        def handle(self) -> None:
            self.wfile.write(answer(self.rfile.read(), True))

    class Streams(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            whole = answer(self.rfile.read(int.from_bytes(self.rfile.read(2))), False)
            self.wfile.write(len(whole).to_bytes(2) + whole[:20])
            self.wfile.write(whole[20:])

    (port,) = free_ports(1)
    with socketserver.UDPServer(("127.0.0.1", port), Datagrams) as one, socketserver.TCPServer(("127.0.0.1", port), Streams) as other:
        for server in (one, other):
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield port
        finally:
            one.shutdown()
            other.shutdown()


def asks_name_server(cluster: Cluster) -> None:
    first = cluster.lone().start()
    insert(first, "found")
    with name_server() as port:
        second = with_bootstrap(cluster.lone(), f"seed.test:{first.gossip_port}@127.0.0.1:{port}").start()
        wait_until(lambda: names(second) == ["found"], 20, "it joins the node that the DNS server names")
    stop(first, second)


def rests_between_comparisons(cluster: Cluster) -> None:
    """Rows that a node brings along reach others by comparisons alone: one that rests for an hour after its first does not get them."""
    first, late = cluster.lone().start(), cluster.lone().start()
    insert(first, "first")
    insert(late, "late")
    stop(late)
    resting = cluster.lone(bootstrap=[first], lines="[perf]\nmin_sync_backoff = 3600").start()
    wait_until(lambda: names(resting) == ["first"], 20, "the first comparison")
    with_bootstrap(late, f"127.0.0.1:{first.gossip_port}").start()
    wait_until(lambda: names(first) == names(late) == ["first", "late"], 20, "the others compare")
    # More than the usual pause.
    time.sleep(2)
    check_equal(names(resting), ["first"], "rows of the node that rests")
    stop(first, late, resting)


@functools.cache
def forgets_deletions(cluster: Cluster) -> None:
    """Two nodes forget the keys of the filter, one at a time, and take them anew."""
    lines = """
[reaper]
check_interval = 1
row_limit = 1
check_orphaned_pks = true
tables.shared = { retention = "2s", match_filter = "name LIKE 'tmp-%'" }"""
    first = cluster.lone(lines=lines).start()
    agents = [first, cluster.lone(bootstrap=[first], lines=lines).start()]
    keys = ["other", "tmp-1", "tmp-2", "tmp-3"]
    insert(first, *keys)
    wait_until(lambda: names(agents[1]) == keys, 20, "the rows arrive")
    first.client().execute("DELETE FROM shared")
    seen = set()

    def forgotten() -> bool:
        known = [names(agent, "shared__crsql_pks") for agent in agents]
        seen.update(map(len, known))
        return known == [["other"], ["other"]]
    wait_until(forgotten, 40, "only the key outside the filter is remembered")
    check(seen & {2, 3}, "all were forgotten at once")
    insert(agents[1], "other", "tmp-1")
    wait_until(lambda: names(first) == ["other", "tmp-1"], 20, "the rows are back")
    stop(*agents)


@functools.cache
def starts_as_corrosion(cluster: Cluster) -> None:
    """All that Corrosion forgives in one file: other types, folders that are missing, certificates that are not used, a bad schema."""
    agent = cluster.lone(schema="CREATE VIEW v AS SELECT 1;")
    link = agent.directory / "corrosion"
    link.symlink_to(agent.patina)
    agent.patina = link
    agent.configuration.write_text(f"""
db = {{ path = "./new/folder/state.db", schema_paths = ["no-schema", "schema.sql"] }}
api = {{ addr = "127.0.0.1:{agent.api_port}" }}
gossip = {{ addr = "127.0.0.1:0", plaintext = "yes", idle_timeout_secs = 1.5, tls = {{ cert_file = "none", key_file = "none" }} }}
perf = {{ sql_tx_timeout = "30" }}
admin = {{ path = 5 }}
cluster = {{ name = "unknown" }}
""")
    agent.start()
    check((agent.directory / "new/folder/state.db").exists() and (agent.directory / "5").is_socket(), "database and socket")
    stop(agent)
    for words in ("no-schema does not exist", "could not execute schema", "peers are not verified"):
        check(words in agent.log_text(), f"no {words!r} in the log")
