"""Machines, files and paths that misbehave in ordinary ways, and what must not come of it."""

import contextlib
import os
import pathlib
import shutil
import signal
import sqlite3
import statistics
import time

from harness import Agent, check, check_equal, wait_until
from support import nightly, time_limit, timed
from path import Path

PAIR = """
CREATE TABLE s (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '');
CREATE TABLE c (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '');
"""


def count(agent, table):
    return agent.client().scalar(f"SELECT count(*) FROM {table}")


def pair_on_two_nodes(workspace):
    """One transaction has written a row of each table on the first node, and the second node has both."""
    first, second = workspace.cluster(2, schema=PAIR)
    first.client().execute("INSERT INTO s VALUES (1, 'first')", "INSERT INTO c VALUES (1, 'first')")
    wait_until(lambda: count(second, "c") == 1, 10, "the second node has the rows")
    return first, second


def test_a_node_that_joins_shows_transactions_whole(workspace):
    """Half of a transaction was overwritten. A node that catches up shows both halves at once."""
    _, second = pair_on_two_nodes(workspace)
    second.client().execute("UPDATE c SET v = 'second'")
    for row in range(100):
        second.client().execute(["INSERT INTO s VALUES (?, hex(zeroblob(200000)))", [row + 10]])
    third = Agent(workspace, "node-3", [second], schema=PAIR).start()
    client = third.client()
    seen = set()

    def joined():
        seen.add(tuple(client.query("SELECT (SELECT count(*) FROM s WHERE id = 1), (SELECT v FROM c WHERE id = 1)")[0]))
        return client.scalar("SELECT count(*) FROM s") == 101 and (1, "second") in seen

    wait_until(joined, 40, f"the third node has everything\n{third.log_end()}", pause=0.002)
    check(seen <= {(0, None), (1, "second")}, f"states that the third node has shown: {seen}")


def test_a_machine_that_is_lost_takes_along_only_what_it_had_alone(workspace):
    """A node catches up from one that overwrote a row and dies for good before the new value has come. The old value is elsewhere."""
    first, second = pair_on_two_nodes(workspace)
    first.kill()
    second.client().execute("UPDATE c SET v = hex(zeroblob(7000000))")
    for row in range(60):
        second.client().execute(["INSERT INTO s VALUES (?, hex(zeroblob(200000)))", [row + 10]])
    third = Agent(workspace, "node-3", [second], schema=PAIR).start()
    wait_until(lambda: count(third, "s") > 0, 20, "the third node begins to catch up", pause=0.002)
    second.kill()
    # On a busy machine, the first node was declared down before the third joined, so neither knows the other.
    first.write_configuration([third], None)
    first.start()
    wait_until(lambda: count(third, "c") == 1, 40, f"the third node has what the first one wrote\n{third.log_end()}")
    check_equal(third.client().query("SELECT id FROM s WHERE id = 1"), [[1]], "the other half of the transaction")


def test_a_database_put_beside_a_newer_log_is_noticed(workspace):
    """Somebody puts a copy of the database back and leaves the log of the newer one beside it."""
    schema = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, g INTEGER, v TEXT); CREATE INDEX ig ON t (g);"
    first, second = workspace.cluster(2, schema=schema)
    client = first.client()
    client.execute("WITH r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 4000) "
                   "INSERT INTO t SELECT n, 0, hex(zeroblob(150)) FROM r")
    first.terminate()
    copy = first.directory / "copy.db"
    shutil.copyfile(first.database, copy)
    first.start()
    client = first.client()
    log = pathlib.Path(f"{first.database}-wal")

    def turns():
        """How often the log has begun anew."""
        return int.from_bytes(log.read_bytes()[12:16], "big")

    # Before that, the copy and the log together would have everything.
    began = turns()
    for turn in range(1, 200):
        client.execute(f"UPDATE t SET g = {-turn}, v = hex(randomblob(150))")
        if turns() > began + 1:
            break
        time.sleep(0.1)
    check(turns() > began + 1, "the log has begun anew")
    for row in range(1, 31):
        client.execute(f"UPDATE t SET g = 100 WHERE id = {row}")
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t WHERE g = 100") == 30, 20, "the second node has all")
    first.kill()
    shutil.copyfile(copy, first.database)
    first.start()
    check("was replaced and does not match" in first.log_text(), f"nothing is said of it\n{first.log_end()}")

    def rows(agent):
        with contextlib.closing(sqlite3.connect(f"file:{agent.database}?mode=ro", uri=True)) as database:
            return database.execute("SELECT * FROM t ORDER BY id").fetchall()

    wait_until(lambda: rows(first) == rows(second), 30, f"both have the same rows\n{first.log_end()}", pause=0.3)
    # What it has learned of the exchange must not be held against what is written from now on.
    second.kill()
    first.client().execute("INSERT INTO t VALUES (5000, 7, 'alone')")
    first.kill()
    first.start()
    check_equal(first.client().query("SELECT v FROM t WHERE id = 5000"), [["alone"]], "what was written before a kill")
    first.terminate()
    check("sound" in first.cli("db", "check", first.database).stdout, "the database is sound")


@timed
@nightly
def test_a_node_that_stood_still_is_as_fast_as_before(workspace):
    """A process is stopped for ten seconds, as by a live migration. Afterwards large rows arrive as fast as before."""
    first, _, third = workspace.cluster(3, schema=PAIR)
    writer, reader = first.client(), third.client()

    def delay(row):
        began = time.monotonic()
        writer.execute(["INSERT INTO s VALUES (?, hex(zeroblob(100000)))", [row]])
        wait_until(lambda: reader.scalar(f"SELECT count(*) FROM s WHERE id = {row}") == 1, 20, "a row arrives", pause=0.002)
        return time.monotonic() - began

    before = statistics.median(delay(row) for row in range(20))
    os.kill(third.process.pid, signal.SIGSTOP)
    for row in range(200):
        writer.execute(["INSERT INTO c VALUES (?, 'small')", [row]])
        time.sleep(0.05)
    os.kill(third.process.pid, signal.SIGCONT)
    wait_until(lambda: count(third, "c") == 200, 5, f"the node has what it missed\n{third.log_end()}")
    after = statistics.median(delay(row) for row in range(100, 120))
    check(after < max(10 * before, 0.3), f"a row takes {after * 1000:.0f} ms, and took {before * 1000:.0f} ms")


def test_a_path_that_begins_to_drop_large_datagrams_is_noticed(workspace):
    """A tunnel passes packets of 1,444 bytes, and then 1,232 only, without a word. Rows go on arriving."""
    paths = [Path(1_444), Path(1_444)]
    first = Agent(workspace, "node-1", schema=PAIR, lines=f'external_addr = "127.0.0.1:{paths[0].port}"')
    second = Agent(workspace, "node-2", schema=PAIR, lines=f'external_addr = "127.0.0.1:{paths[1].port}"')
    for path, agent in zip(paths, (first, second)):
        path.target = ("127.0.0.1", agent.gossip_port)
    text = second.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["127.0.0.1:{paths[0].port}"]')
    second.configuration.write_text(text)
    first.start()
    second.start()
    workspace.wait_for_members([first, second])
    for row in range(20):
        first.client().execute(["INSERT INTO s VALUES (?, hex(zeroblob(20000)))", [row]])
    wait_until(lambda: count(second, "s") == 20, 20, "rows pass the path")
    time.sleep(2)
    for path in paths:
        path.limit = 1_232
    first.client().execute("INSERT INTO s VALUES (100, hex(zeroblob(2500)))")
    wait_until(lambda: count(second, "s") == 21, 30, f"a row of 5,000 letters passes\n{first.log_end()}")
    check(sum(path.dropped for path in paths) > 0, "the paths have dropped nothing")
    first.client().execute("INSERT INTO c VALUES (1, 'small')")
    wait_until(lambda: count(second, "c") == 1, 5, "a small row passes")


def test_a_copied_machine_takes_a_new_identity(workspace):
    """Somebody copies the files of an agent that was stopped, and starts both: no row is lost, and one has a new identity."""
    first, second = workspace.cluster(2, schema=PAIR)
    for row in range(50):
        first.client().execute(["INSERT INTO s VALUES (?, 'before')", [row]])
    first.terminate()
    copy = Agent(workspace, "copy", schema=PAIR)
    for suffix in ("", "-wal", ".reservation"):
        shutil.copyfile(f"{first.database}{suffix}", f"{copy.database}{suffix}")
    first.start()
    # They must not learn of each other yet, but the copy remembers the second host and its own former address.
    for row in range(30):
        first.client().execute(["INSERT INTO s VALUES (?, 'first')", [2000 + row]])
    for agent in (first, second):
        agent.process.send_signal(signal.SIGSTOP)
    copy.start()
    for row in range(30):
        copy.client().execute(["INSERT INTO s VALUES (?, 'copy')", [1000 + row]])
    copy.client().execute("UPDATE s SET v = 'copy' WHERE id < 10", "DELETE FROM s WHERE id = 40")
    actor = copy.client().query("SELECT hex(crsql_site_id())")
    copy.terminate()
    for agent in (first, second):
        agent.process.send_signal(signal.SIGCONT)
    text = copy.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["127.0.0.1:{second.gossip_port}"]')
    copy.configuration.write_text(text)
    copy.start()
    agents = [first, second, copy]

    def rows(agent):
        try:
            return agent.client().query("SELECT id, v FROM s ORDER BY id")
        except OSError:
            return None

    def equal():
        found = [rows(agent) for agent in agents]
        return found[0] is not None and found[0] == found[1] == found[2] and len(found[0]) == 49 + 60

    def has_new_identity():
        try:
            return copy.client().query("SELECT hex(crsql_site_id())") != actor
        except OSError:
            return False

    wait_until(has_new_identity, 20, f"the copy has a new identity\n{copy.log_end()}")
    wait_until(equal, 40, "all have every row", 0.3)
    check("another process has this node's actor ID" in first.log_text(), f"the first says nothing\n{first.log_end()}")
    workspace.wait_for_members(agents)
    for agent in agents:
        agent.client().execute(["INSERT INTO c VALUES (?, 'after')", [agents.index(agent)]])
    for agent in agents:
        wait_until(lambda agent=agent: count(agent, "c") == 3, 10, "each hears from each")
    for agent in agents:
        agent.terminate()
        check("sound" in agent.cli("db", "check", agent.database).stdout, f"the database of {agent.name} is sound")


def resident(agent):
    """Bytes of memory that the process has."""
    return int(pathlib.Path(f"/proc/{agent.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")


@time_limit(400)
def test_a_transaction_takes_no_more_memory_than_it_may(workspace):
    """A statement of a transaction puts a huge value together. It is refused, and writes and queries go on."""
    agent = Agent(workspace, "node-1", schema=PAIR, lines="[perf]\nmemory_mb = 64").start()
    # The statements take about 20 s of CPU, which they share with other tests.
    client = agent.client(timeout=180)
    client.execute(
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40000) INSERT INTO s SELECT i, printf('%0100d', i) FROM n")
    before = resident(agent)
    for statement in (
        "INSERT INTO s (v) SELECT json_group_array(v) FROM s, (SELECT 1 FROM s LIMIT 1000)",
        "INSERT INTO c (v) SELECT DISTINCT s.v || a.id FROM s, (SELECT id FROM s LIMIT 100) AS a ORDER BY 1 LIMIT 1",
    ):
        answer = client.transact([statement])
        check(answer.status == 503 and "out of memory" in answer.text, f"{answer.status} {answer.text[:500]}")
        client.execute("INSERT INTO c (v) VALUES ('goes on')")
    grown = resident(agent) - before
    check(grown < 150 << 20, f"{grown >> 20} MiB more")
    # Pages that are read and written count for nobody.
    for _ in range(5):
        client.execute("UPDATE s SET v = v || 'x'")
    check_equal(client.scalar("SELECT count(*) FROM (SELECT DISTINCT v FROM s)"), 40_000, "a query that sorts")
    agent.check_alive("after transactions without memory")


def test_no_room_for_the_index_of_the_log(workspace):
    """The disk is full when the write-ahead log's index has to grow. Transactions are refused until there is room."""
    agent = Agent(workspace, "node-1", schema=PAIR)
    refused = agent.refusing()
    agent.start()
    client = agent.client()
    refused.write_text("i")

    def fill(number):
        rows = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 9000)"
        return client.transact([f"{rows} INSERT INTO s SELECT i + {number}, hex(zeroblob(2000)) FROM n"])

    for number in range(3):
        answer = fill(number * 10_000)
        check(answer.status == 500 and "the disk is full" in answer.text, f"{answer.status} {answer.text[:500]}")
    agent.check_alive("without room")
    check_equal(client.scalar("SELECT count(*) FROM s"), 0, "rows without room")
    refused.write_text("")
    agent.kill()
    client = agent.start().client()
    check_equal(client.scalar("SELECT count(*) FROM s"), 0, "rows that were refused, after a crash")
    check_equal(fill(0).status, 200, "with room")
    agent.terminate()
    check("sound" in agent.cli("db", "check", agent.database).stdout, "the database is sound")
