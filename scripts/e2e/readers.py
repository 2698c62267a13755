"""Queries that fail, that take long, or that want too much: their clients are told so, and nobody else notices."""

import contextlib
import http.client
import json
import pathlib
import re
import socket
import time

from harness import Agent, Workspace, check, check_equal, wait_until
from streams import Loop, Stream, request

TABLES = "CREATE TABLE docs (id INTEGER PRIMARY KEY NOT NULL, data TEXT); CREATE TABLE other (id INTEGER PRIMARY KEY NOT NULL, n INTEGER);"
SERIES = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < {})"


class Follower:
    """A stream, and everything that it said."""

    def __init__(self, loop: Loop, agent: Agent, path: str, body: str | None = None, method: str = "POST") -> None:
        self.events, self.has_ended = [], False
        self.stream = Stream(loop, agent.api_port, request(path, body, method), self.take, self.end)

    def take(self, stream: Stream, lines: list[bytes]) -> None:
        self.events += [json.loads(line) if line.startswith(b"{") else line.decode() for line in lines if line]

    def end(self, stream: Stream) -> None:
        self.has_ended = True

    def count(self, kind: str) -> int:
        return sum(kind in event for event in self.events)


def ask(agent: Agent, body: str) -> socket.socket:
    """A query whose answer nobody reads."""
    connection = socket.create_connection(("127.0.0.1", agent.api_port), timeout=20)
    connection.sendall(request("/v1/queries", body))
    return connection


def test_followed_queries_that_fail(workspace: Workspace) -> None:
    """A row that one followed query cannot judge, and one that takes for ever, end these alone; others hear of their changes meanwhile."""
    agent, loop = Agent(workspace, "agent", schema=TABLES).start(), Loop()
    client = agent.client()
    failing = Follower(loop, agent, "/v1/subscriptions", "SELECT id FROM docs WHERE data ->> '$.kind' = 'web'")
    other = Follower(loop, agent, "/v1/subscriptions", "SELECT id FROM other")
    updates = Follower(loop, agent, "/v1/updates/other")
    loop.run(10, lambda: failing.count("eoq") and other.count("eoq") and updates.stream.status)
    endless = Follower(loop, agent, "/v1/subscriptions", SERIES.format(10**15) + " SELECT count(*) FROM n LEFT JOIN other")
    client.execute("INSERT INTO docs VALUES (1, 'plain text')")
    client.execute("INSERT INTO other VALUES (1, 1)")
    loop.run(10, lambda: failing.has_ended and other.count("change") and updates.count("notify"))
    check("malformed JSON" in json.dumps(failing.events[-1]), f"the reason is told: {failing.events}")
    check_equal([other.count("change"), updates.count("notify")], [1, 1], "what the others heard")
    check(not endless.events and not endless.has_ended, f"the endless one has no answer yet: {endless.events}")
    wait_until(lambda: "a subscription ended" in agent.log_text(), 10, "the log says so")
    # A history that was thrown away would be refused.
    back = Follower(loop, agent, f"/v1/subscriptions/{other.stream.headers['corro-query-id']}?from=1", method="GET")
    loop.run(10, lambda: back.stream.status)
    check_equal(back.stream.status, 200, "who was away goes on")
    agent.check_alive("afterwards")


def test_sorts_have_a_bound(workspace: Workspace) -> None:
    """A sort that does not fit into its place on the disk is refused with the reason, and the next one has the room again."""
    agent = Agent(workspace, "agent", schema=TABLES, lines="[perf]\ntemporary_mb = 32\n").start()
    client = agent.client()
    sort = SERIES + " SELECT max(length(y)) FROM (SELECT randomblob(1000) y FROM n ORDER BY y LIMIT -1 OFFSET 1)"
    for _ in range(2):
        answer = client.request("POST", "/v1/queries", json.dumps(sort.format(20_000)))
        check("perf.temporary_mb" in answer.text, f"{answer.status} {answer.text[:300]}")
        check_equal(client.scalar(sort.format(5_000)), 1000, "a smaller sort")
    agent.check_alive("afterwards")


def test_scattered_updates(workspace: Workspace) -> None:
    """A statement that changes more pages than there is memory for takes longer, and is no error."""
    agent = Agent(workspace, "agent", schema=TABLES, lines="[perf]\nmemory_mb = 16\n").start()
    client = agent.client(timeout=100)
    for first in range(0, 12_000, 3_000):
        client.execute(SERIES.format(3_000) + f" INSERT INTO docs SELECT {first} + x, hex(randomblob(1000)) FROM n")
    client.execute("UPDATE docs SET data = 'new' WHERE id % 2 = 0")
    check_equal(client.scalar("SELECT count(*) FROM docs WHERE data = 'new'"), 6_000, "changed rows")
    client.execute("INSERT INTO other VALUES (1, 1)")
    agent.check_alive("afterwards")


def test_statements_that_grow(workspace: Workspace) -> None:
    """A short text that becomes a statement of gigabytes is refused, in a transaction and as a followed query."""
    agent = Agent(workspace, "agent", schema=TABLES, lines="[perf]\nmemory_mb = 64\n").start()
    parts = ", ".join(f"c{i} AS (SELECT a.x FROM c{i - 1} a, c{i - 1} b)" for i in range(1, 22))
    query = f"SELECT (WITH c0 AS (SELECT 1 x), {parts} SELECT count(*) FROM c21)"
    client = agent.client()
    answer = client.request("POST", "/v1/transactions", json.dumps([f"INSERT INTO docs (data) {query}"]))
    check("out of memory" in answer.text, f"{answer.status} {answer.text[:300]}")
    answer = client.request("POST", "/v1/subscriptions", json.dumps(query))
    check("memory" in answer.text, f"{answer.status} {answer.text[:300]}")
    check(agent.resident_bytes("RssAnon") < 400 << 20, f"{agent.resident_bytes('RssAnon') >> 20} MiB in use")
    client.execute("INSERT INTO docs VALUES (1, 'x')")
    agent.check_alive("afterwards")


def test_a_hungry_followed_query(workspace: Workspace) -> None:
    """What a followed query needs while it runs counts as that of others does, so that the agent stays small."""
    agent, loop = Agent(workspace, "agent", schema=TABLES, lines="[perf]\nmemory_mb = 64\ntemporary_mb = 64\n").start(), Loop()
    agent.client().execute(SERIES.format(1_000) + " INSERT INTO docs SELECT x, hex(randomblob(300)) FROM n")
    follower = Follower(loop, agent, "/v1/subscriptions", "SELECT count(DISTINCT a.data || b.id) FROM docs a, docs b")
    largest = 0

    def has_ended() -> bool:
        nonlocal largest
        largest = max(largest, agent.resident_bytes("RssAnon"))
        return follower.has_ended

    loop.run(12, has_ended)
    check(largest < 400 << 20, f"{largest >> 20} MiB in use, {follower.events}")
    agent.check_alive("afterwards")


def test_few_descriptors(workspace: Workspace) -> None:
    """With 1,024 descriptors, most of them taken by idle clients, many slow queries end nobody but themselves."""
    agent = Agent(workspace, "agent", schema=TABLES)
    agent.prefix = ["prlimit", "--nofile=1024:1024"]
    agent.start()
    client = agent.client()
    client.execute(SERIES.format(3_000) + " INSERT INTO docs SELECT x, hex(randomblob(2000)) FROM n")
    held = []
    # More than there is room for.
    for _ in range(1_000):
        with contextlib.suppress(OSError):
            held.append(socket.create_connection(("127.0.0.1", agent.api_port), timeout=1))
    # As many as there are connections to the database for.
    for connection in held[:62]:
        connection.sendall(request("/v1/queries", "SELECT d.id, d.data FROM docs d, docs o"))
    check_equal(client.scalar("SELECT count(*) FROM docs"), 3_000, "an ordinary query")
    check(agent.process.poll() is None, f"the agent ended\n{agent.log_end()}")
    for connection in held:
        connection.close()
    check_equal(agent.client().scalar("SELECT 42"), 42, "a new client")


def test_idle_connections_give_way(workspace: Workspace) -> None:
    """A program that opens connections and forgets them locks nobody out, and costs a subscriber nothing."""
    agent = Agent(workspace, "agent", schema=TABLES)
    agent.prefix = ["prlimit", "--nofile=256:256"]
    agent.start()
    loop = Loop()
    follower = Follower(loop, agent, "/v1/subscriptions", "SELECT id FROM docs")
    loop.run(10, lambda: follower.count("eoq"))
    held = [socket.create_connection(("127.0.0.1", agent.api_port), timeout=10) for _ in range(130)]
    wait_until(lambda: "out of file descriptors" in agent.log_text(), 10, "all descriptors are taken")

    def is_served() -> bool:
        with contextlib.suppress(OSError, http.client.HTTPException):
            return agent.client().transact(["INSERT OR IGNORE INTO docs (id) VALUES (1)"]).status == 200
        return False

    # Before the minute after which connections that say nothing are closed anyway.
    wait_until(is_served, 30, "a new client is served")
    loop.run(10, lambda: follower.count("change"))
    check(follower.count("change") == 1 and not follower.has_ended, f"the subscriber hears of it: {follower.events}")
    for connection in held:
        connection.close()


def test_readers_that_never_let_go(workspace: Workspace) -> None:
    """Slow clients that take turns do not let the write-ahead log grow for ever. A subscriber misses nothing."""
    agent = Agent(workspace, "agent", schema=TABLES, lines="[perf]\nwal_threshold_mb = 1\n").start()
    client = agent.client()
    client.execute(SERIES.format(1_000) + " INSERT INTO docs SELECT x, hex(randomblob(500)) FROM n")
    loop = Loop()
    long_query = "SELECT count(*), (SELECT max(n) FROM other) FROM docs a, docs b WHERE a.data < b.data AND b.id <= 150"
    follower = Follower(loop, agent, "/v1/subscriptions", long_query)
    loop.run(60, lambda: follower.count("eoq"))
    (log,), slow, longest = agent.directory.glob("*.db-wal"), [], 0
    # Each round writes a megabyte. The file of the log is cut when that begins anew.
    for number in range(600):
        slow.append(ask(agent, "SELECT d.id, d.data FROM docs d, docs o"))
        if len(slow) > 2:
            slow.pop(0).close()
        client.execute("UPDATE docs SET data = hex(randomblob(500))", f"INSERT INTO other VALUES ({number}, {number})")
        size = log.stat().st_size
        if size < longest and longest > 16 << 20:
            break
        longest = max(longest, size)
        time.sleep(0.05)
    check(size < longest, f"the log has {size >> 20} MiB, and never began anew\n{agent.log_end()}")
    wait_until(lambda: "queries that prevented checkpoints" in agent.log_text(), 10, "the log says what was done")
    for connection in slow:
        connection.close()

    def has_last() -> re.Match[str] | None:
        return re.search(rf", ?{number}\]", str(follower.events[-1:]))

    loop.run(120, lambda: has_last() or follower.has_ended)
    check(has_last(), f"the subscriber has the last write: {follower.events[-2:]}")


def test_pages_of_a_long_log(workspace: Workspace) -> None:
    """While a slow client holds the log back, what others read of it is no memory of their queries."""
    agent = Agent(workspace, "agent", schema=TABLES, lines="[perf]\nmemory_mb = 16\n").start()
    client = agent.client()
    client.execute(SERIES.format(2_000) + " INSERT INTO docs SELECT x, hex(randomblob(500)) FROM n")
    holder = ask(agent, "SELECT d.id, d.data FROM docs d, docs o")
    check_equal(client.scalar("SELECT count(*) FROM docs"), 2_000, "rows")
    for number in range(1, 7):
        client.execute(SERIES.format(2_000) + f" INSERT INTO docs SELECT {number} * 10000 + x, hex(randomblob(1000)) FROM n")
    others = [ask(agent, "SELECT d.data, o.data FROM docs d, docs o WHERE d.id > 0 ORDER BY d.id DESC, o.id DESC LIMIT 9999999")
              for _ in range(2)]
    for _ in range(3):
        answer = client.request("POST", "/v1/queries", json.dumps("SELECT sum(length(data)) FROM docs"))
        check(answer.status == 200 and "error" not in answer.text, f"{answer.status} {answer.text[:300]}")
    for connection in [holder, *others]:
        connection.close()


def test_little_memory(workspace: Workspace) -> None:
    """An agent that is to live in 64 MiB starts, says what it made of that, and answers."""
    agent = Agent(workspace, "agent", schema=TABLES, lines="[perf]\navailable_mb = 64\n").start()
    check("available=64 MiB by=perf.available_mb" in agent.log_text(), agent.log_end())
    agent.client().execute("INSERT INTO other VALUES (1, 1)")
    check_equal(agent.client().scalar("SELECT count(*) FROM other"), 1, "rows")


def test_programs_get_their_limit_back(workspace: Workspace) -> None:
    """An agent takes all descriptors that it may; what it starts has the usual limit again, as programs that call select() need."""
    template = workspace.directory / "limit.rhai"
    template.write_text("x")
    script = workspace.directory / "limit.sh"
    result = workspace.directory / "limit"
    script.write_text(f"ulimit -n > {result}.new && mv {result}.new {result}\n")
    lines = f"""
[[template]]
source = "{template}"
destination = "{workspace.directory}/out"
command = "sh {script}"
"""
    agent = Agent(workspace, "agent", schema=TABLES, lines=lines)
    agent.prefix = ["prlimit", "--nofile=1000:4000"]
    agent.start()
    wait_until(result.exists, 20, f"the template's command runs\n{agent.log_end()}")
    check_equal(result.read_text().strip(), "1000", "the limit of a command")
    limits = pathlib.Path(f"/proc/{agent.process.pid}/limits").read_text()
    check(re.search(r"Max open files +4000 +4000", limits), limits)
