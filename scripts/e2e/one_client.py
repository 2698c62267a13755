"""A client that asks again and again is read by the thread that answers it. Neither it nor anybody else may notice that."""

import json
import socket
import threading

from harness import Agent, Client, Workspace, check, check_equal, wait_until
from streams import request

TABLES = "CREATE TABLE docs (id INTEGER PRIMARY KEY NOT NULL, n INTEGER);"
SERIES = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n)"
ENDLESS = f"{SERIES} SELECT count(*) FROM n"
# More than it takes for a socket to be borrowed.
STREAK = 20


def ask_often(client: Client, writes: bool) -> socket.socket:
    """The socket of a client that has asked the same kind of thing many times."""
    for number in range(STREAK):
        if writes:
            client.execute(["INSERT INTO docs VALUES (0, ?) ON CONFLICT DO UPDATE SET n = excluded.n", [number]])
        else:
            client.query("SELECT count(*) FROM docs")
    return client.connection.sock


def test_everybody_sees_what_was_acknowledged(workspace: Workspace) -> None:
    """Three clients write and read in runs of every length, alone and together; each sees its writes, and the node hears of all."""
    agent = Agent(workspace, "agent", schema=TABLES).start()
    seen: dict[int, list[bool]] = {}

    def work(key: int) -> None:
        client, value = agent.client(), 0
        for run in range(1, 13):
            for _ in range(run):
                value += 1
                client.execute(["INSERT INTO docs VALUES (?, ?) ON CONFLICT DO UPDATE SET n = excluded.n", [key, value]])
            seen.setdefault(key, []).extend(client.scalar(["SELECT n FROM docs WHERE id = ?", [key]]) == value for _ in range(run))

    work(1)
    threads = [threading.Thread(target=work, args=(key,)) for key in (2, 3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    check_equal(seen, {key: [True] * 78 for key in (1, 2, 3)}, "what the clients saw")
    last = agent.client().execute("INSERT INTO docs VALUES (4, 0)")
    after = agent.client().request("POST", f"/v1/queries?after={last['actor_id']}:{last['version']}", b'"SELECT 1"')
    check_equal(after.status, 200, f"the node knows the last version: {after.text}")


def test_endless_statements(workspace: Workspace) -> None:
    """What a regular client asks for may never end: others read meanwhile, and write again once that client hangs up."""
    agent = Agent(workspace, "agent", schema=TABLES).start()
    other = agent.client()
    for writes, path, body in ((False, "/v1/queries", ENDLESS), (True, "/v1/transactions", [f"INSERT INTO docs SELECT 9, ({ENDLESS})"])):
        connection = ask_often(agent.client(), writes)
        connection.sendall(request(f"{path}?timeout=0", body))
        ask_often(other, writes=False)
        connection.close()
        # The writer would end the transaction for this one after a minute, which is longer than its client waits.
        other.execute("DELETE FROM docs")
    check_equal(other.scalar("SELECT count(*) FROM docs"), 0, "rows")


def test_other_requests_follow(workspace: Workspace) -> None:
    """Whichever thread has the socket, it takes a long body, a long answer, another route and what is no HTTP."""
    agent = Agent(workspace, "agent", schema=TABLES).start()
    for writes in (False, True):
        client = agent.client()
        ask_often(client, writes)
        check_equal(client.scalar(["SELECT length(?)", ["x" * 500_000]]), 500_000, "a long body")
        ask_often(client, writes)
        rows = client.query(f"{SERIES} SELECT hex(zeroblob(2000)) FROM n LIMIT 2000")
        check_equal(len(rows), 2000, "a long answer")
        ask_often(client, writes)
        check_equal(client.request("GET", "/v1/nothing").status, 404, "another route")
        connection = ask_often(client, writes)
        connection.sendall(b"\x00\r\n\r\n")
        check(connection.makefile("rb").read().startswith(b"HTTP/1.1 400"), "a refusal, and the end of the connection")


def test_peers_hear_of_every_write(workspace: Workspace) -> None:
    """A run of writes reaches a peer, the last one too."""
    first, second = workspace.cluster(2)
    client = first.client()
    for key in range(STREAK):
        client.execute(["INSERT INTO rows (id, payload) VALUES (?, ?)", [key, json.dumps(key)]])
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM rows") == STREAK, 60, "the peer has all rows")
