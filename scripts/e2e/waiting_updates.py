"""An update whose insert is still on a host that is down creates no row, whatever happens to the other hosts."""

import contextlib
import json
import signal
import time

from support import Agent, Skipped, Workspace, check_equal, nightly, time_limit, wait_until

SCHEMA = """
CREATE TABLE accounts (id INTEGER NOT NULL PRIMARY KEY, owner TEXT NOT NULL DEFAULT '', visits INTEGER NOT NULL DEFAULT 0);
CREATE TABLE filler (id INTEGER NOT NULL PRIMARY KEY, content BLOB);
"""


def rows(agent: Agent, sql: str) -> list[tuple[object, ...]]:
    with contextlib.closing(agent.open()) as database:
        return database.execute(sql).fetchall()


@nightly
@time_limit(300)
def test_restarted_and_new_hosts_wait(workspace: Workspace) -> None:
    """The writer dies after an update has overtaken its insert. A host that restarts and one that joins wait for its return."""
    reader, other, writer = workspace.cluster(3, schema=SCHEMA)
    client = writer.client()
    client.execute("INSERT INTO filler VALUES (0, x'')")
    for agent in (reader, other):
        wait_until(lambda agent=agent: rows(agent, "SELECT 1 FROM filler") and agent.client().request("GET", "/v1/ready").status == 200,
                   30, "the first row")
    for agent in (reader, other):
        agent.process.send_signal(signal.SIGSTOP)
    wait_until(lambda: json.dumps(writer.members()).lower().count('"alive"') <= 1, 40, "the writer is alone", 0.5)
    # Its connections time out, so that only sync brings the insert, which the filler slows down.
    time.sleep(12)
    for number in range(1, 60):
        client.execute(f"INSERT INTO filler VALUES ({number}, randomblob(100000))")
    client.execute("INSERT INTO accounts VALUES (1, 'ann', 0)")
    time.sleep(6)
    for agent in (reader, other):
        agent.process.send_signal(signal.SIGCONT)
    for _ in range(5_000):
        client.execute("UPDATE accounts SET visits = visits + 1")
        if rows(reader, "SELECT 1 FROM __patina_held_rows UNION ALL SELECT 1 FROM accounts"):
            break
    writer.kill()
    time.sleep(20)
    if rows(reader, "SELECT 1 FROM accounts WHERE owner = 'ann'"):
        raise Skipped("no update has overtaken the insert")

    reader.terminate()
    reader.start()
    new = Agent(workspace, "new", [reader], schema=SCHEMA)
    new.start()
    wait_until(lambda: rows(new, "SELECT 1 FROM __patina_held_rows UNION ALL SELECT 1 FROM accounts"), 30, "the new host has the update")
    time.sleep(25)
    hosts = [reader, other, new]
    check_equal([rows(agent, "SELECT * FROM accounts") for agent in hosts], [[]] * 3, "the rows while the writer is down")
    writer.start()
    wait_until(lambda: all(rows(agent, "SELECT owner FROM accounts") == [("ann",)] for agent in hosts), 60, "the whole row everywhere")
