"""Templates follow the order of their rows, in the agent and in `patina template`."""

import contextlib
import functools
import random
import select
import socket
import socketserver
import sqlite3
import subprocess
import threading

from support import Agent, Workspace, check, wait_until

SCHEMA = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER, s TEXT);"

# The arguments of `sql`. No query selects `n`, so a write to it changes only the order.
QUERIES = [
    "`SELECT s FROM t ORDER BY n, id`",
    "`SELECT s FROM t WHERE id > ? ORDER BY abs(n - ?) DESC, id LIMIT 9; -- all of them`, [0, 3]",
    "`SELECT s, id AS a FROM t ORDER BY \"a\" * n, a`",
    "`SELECT DISTINCT s FROM t ORDER BY n, id`",
    "`SELECT s FROM t GROUP BY s ORDER BY sum(n), s`",
    "`WITH c AS (SELECT s FROM t ORDER BY n, id) SELECT s FROM c UNION ALL SELECT 'last'`",
    # The agent refuses `id` as a result column, because it is ambiguous there.
    "`SELECT o.* FROM (SELECT id, s FROM t) AS o JOIN t ON t.id = o.id ORDER BY t.n, id`",
    "`SELECT s FROM ranked`",
]


def test_order(workspace: Workspace) -> None:
    """After writes that change only the order, every file equals the output of --once. The view is created while its template runs."""
    agent = Agent(workspace, "host", schema=SCHEMA)
    folder = workspace.directory
    numbers = range(len(QUERIES))
    for number, query in enumerate(QUERIES):
        (folder / f"{number}.rhai").write_text(f"<% for row in sql({query}) {{ %><%= row.s %>;<% }} %>")
        with agent.configuration.open("a") as file:
            file.write(f'\n[[template]]\nsource = "{folder}/{number}.rhai"\ndestination = "{folder}/{number}.agent"\n')

    def rules(suffix: str) -> list[str]:
        return [f"{folder}/{number}.rhai:{folder}/{number}.{suffix}" for number in numbers]

    def is_current(number: int, suffix: str) -> bool:
        path = folder / f"{number}.{suffix}"
        return path.exists() and path.read_text() == (folder / f"{number}.once").read_text()

    agent.start()
    workspace.spawn([workspace.patina, "--config", agent.configuration, "template", *rules("command")], stderr=subprocess.DEVNULL)
    wait_until(lambda: "no such table: ranked" in agent.log_text(), 10, "the template waits for its view")
    with contextlib.closing(sqlite3.connect(agent.database, timeout=10)) as database:
        database.execute("CREATE VIEW ranked AS SELECT s FROM t ORDER BY n, id")
    for suffix in ("agent", "command"):
        wait_until((folder / f"{numbers[-1]}.{suffix}").exists, 60, f"the {suffix} renders the view before the first write")
    client = agent.client()
    client.execute("INSERT INTO t VALUES (1, 1, 'primary'), (2, 2, 'standby'), (3, 3, 'spare'), (4, 4, 'remote')")
    generator = random.Random(1)
    for _ in range(12):
        agent.cli("template", "--once", *rules("once"))
        for number in numbers:
            for suffix in ("agent", "command"):
                wait_until(functools.partial(is_current, number, suffix), 10, f"the {suffix}'s file follows {QUERIES[number]}")
        client.execute(f"UPDATE t SET n = {generator.randrange(9)} WHERE id = {generator.randint(1, 4)}")
    check("cannot subscribe" not in agent.log_text(), "every query is subscribed to")


def test_view_created_while_subscribing(workspace: Workspace) -> None:
    """A proxy creates the view after the template has listed the views, and before its subscription reaches the agent."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    agent.client().execute("INSERT INTO t VALUES (1, 1, 'a'), (2, 2, 'b')")
    source, output = workspace.directory / "view.rhai", workspace.directory / "view.txt"
    source.write_text("<% for row in sql(`SELECT s FROM ranked`) { %><%= row.s %><% } %>")

    class Proxy(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", agent.api_port)) as upstream:
                peers = {self.request: upstream, upstream: self.request}
                while data := (sender := select.select(list(peers), [], [])[0][0]).recv(65_536):
                    if b"ranked" in data:
                        with contextlib.closing(sqlite3.connect(agent.database, timeout=10)) as database:
                            database.execute("CREATE VIEW IF NOT EXISTS ranked AS SELECT s FROM t ORDER BY n, id")
                    peers[sender].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy) as proxy, contextlib.ExitStack() as cleanup:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        cleanup.callback(proxy.shutdown)
        command = [workspace.patina, "--api-addr", f"127.0.0.1:{proxy.server_address[1]}", "template", f"{source}:{output}"]
        workspace.spawn(command, stderr=subprocess.DEVNULL)
        for rank, expected in ((1, "ab"), (3, "ba"), (0, "ab"), (4, "ba")):
            agent.client().execute(f"UPDATE t SET n = {rank} WHERE id = 1")
            wait_until(lambda expected=expected: output.exists() and output.read_text() == expected, 20, f"the file follows rank {rank}")
