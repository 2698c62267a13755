"""Clients that ask for too much, all at once: others are served, and memory stays within its budget."""

import concurrent.futures
import contextlib
import http.client
import json
import socket
import threading
import time

from harness import Agent, check, wait_until
from support import nightly, timed

MEGABYTE = 1 << 20
# perf.memory_mb by default, and what the process needs besides requests.
BOUND = (256 + 64) * MEGABYTE
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT);"
ENDLESS = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n)"


def ask(agent, path, body, read):
    """Sends a request on a connection of its own; the answer is read only if `read` says so."""
    connection = socket.create_connection(("127.0.0.1", agent.api_port), timeout=60)
    data = json.dumps(body).encode()
    head = f"POST {path} HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\ncontent-length: {len(data)}\r\n\r\n"
    connection.sendall(head.encode() + data)
    if read:
        with contextlib.suppress(OSError):
            while connection.recv(MEGABYTE):
                pass
    return connection


def flood_stream_0(agent):
    """An HTTP/2 client that sends 400 MB of data on stream 0, where no data belongs."""
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", agent.api_port), timeout=20) as connection:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        frame = bytes([0, 64, 0, 0, 0, 0, 0, 0, 0]) + bytes(16384)
        for _ in range(400 * 64):
            connection.sendall(frame)


def test_very_few_descriptors(workspace):
    """An agent that may have 64 descriptors answers."""
    agent = Agent(workspace, "agent")
    agent.prefix = ["prlimit", "--nofile=64:64"]
    check(agent.start().client().scalar("SELECT 1") == 1, "a query is answered")


@timed
@nightly
def test_everything_at_once(workspace):
    """Clients that never read, floods, huge values, sorts, endless statements and no descriptors: others are served, memory is bounded."""
    agent = Agent(workspace, "agent", lines="[perf]\nsql_tx_timeout = 5\n")
    agent.prefix = ["prlimit", "--nofile=256:256"]
    agent.start()
    client = agent.client(timeout=20)
    for _ in range(10):
        client.execute([
            "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 20000) "
            "INSERT INTO rows SELECT (SELECT count(*) FROM rows) + x, 'n', x, hex(randomblob(60)) FROM n", []])
    before = agent.resident_bytes("RssAnon")
    held = []
    for _ in range(6):
        held.append(ask(agent, "/v1/queries", "SELECT * FROM rows, (SELECT 1 FROM rows LIMIT 100)", read=False))
    greedy = [
        "SELECT hex(zeroblob(400000000))", "SELECT * FROM rows ORDER BY random()", "SELECT group_concat(payload) FROM rows, rows AS more",
        f"{ENDLESS} SELECT count(*) FROM n", f"{ENDLESS} SELECT x, hex(randomblob(1000)) FROM n ORDER BY 2",
        "SELECT json_group_array(payload) FROM rows, (SELECT 1 FROM rows LIMIT 1000)",
    ]
    threads = [threading.Thread(target=ask, args=(agent, "/v1/queries", sql, True), daemon=True) for sql in greedy for _ in range(2)]
    endless = f"INSERT INTO shared (name, value) SELECT 'x', count(*) FROM ({ENDLESS} SELECT x FROM n)"
    # Here, so that it is under way before there are no descriptors left.
    patient = ask(agent, "/v1/transactions", [endless], read=False)
    threads.append(threading.Thread(target=flood_stream_0, args=(agent,), daemon=True))
    for thread in threads:
        thread.start()
    time.sleep(1)
    # All descriptors that connections may have.
    for _ in range(300):
        with contextlib.suppress(OSError):
            held.append(socket.create_connection(("127.0.0.1", agent.api_port), timeout=1))
    wait_until(lambda: "out of file descriptors" in agent.log_text(), 10, "the log says that connections are turned away")
    most, slowest, deadline = 0, 0, time.monotonic() + 20
    while time.monotonic() < deadline:
        began = time.monotonic()
        check(client.scalar("SELECT 42") == 42, "an ordinary query is not answered")
        slowest = max(slowest, time.monotonic() - began)
        most = max(most, agent.resident_bytes("RssAnon"))
        time.sleep(0.1)
    print(f"    at most {most // MEGABYTE} MiB, {before // MEGABYTE} before, the slowest answer after {slowest * 1000:.0f} ms")
    check(most < BOUND, f"{most // MEGABYTE} MiB in memory, more than {BOUND // MEGABYTE}\n{agent.log_end()}")
    for connection in held:
        connection.close()
    # The endless statement has the one writer, and its client still waits: it has to end because somebody else wants to write.
    check(client.transact(["INSERT INTO shared (name) VALUES ('after')"]).status == 200, "another write is accepted")
    # No answer waits for the thread that writes the log.
    wait_until(lambda: "it blocked other writes" in agent.log_text(), 10, "the log says why the endless one was ended")
    patient.close()
    agent.check_alive("afterwards")


def post(agent, body):
    """The status, and the end of the answer, of a transaction whose body is sent as it is."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.api_port, timeout=120)) as connection:
        # Who is refused for the announced length is told so before all was sent.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request("POST", "/v1/transactions", body, {"content-type": "application/json"})
        answer = connection.getresponse()
        return answer.status, answer.read()[-200:]


@contextlib.contextmanager
def bounded(agent, budget, besides=64):
    """Checks that the agent stays within its budget, in MB, meanwhile, and what it may have besides."""
    most, done = [0], threading.Event()

    def watch():
        while not done.wait(0.02):
            with contextlib.suppress(OSError):
                most[0] = max(most[0], agent.resident_bytes("RssAnon"))

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        done.set()
        watcher.join()
    print(f"    memory_mb = {budget}: at most {most[0] // MEGABYTE} MiB")
    check(most[0] < (budget + besides) * MEGABYTE, f"{most[0] // MEGABYTE} MiB in memory with perf.memory_mb = {budget}")


def test_many_rows(workspace):
    """A transaction of as many rows as it may have stays within perf.memory_mb, and one that would not is refused."""
    for budget, count, more in ((16, 200_000, 800_000), (256, 1_000_000, None)):
        agent = Agent(workspace, f"rows-{budget}", schema=TABLE, lines=f"[perf]\nmemory_mb = {budget}\n").start()
        client = agent.client(timeout=120)
        insert = "WITH RECURSIVE n(i) AS (SELECT {} UNION ALL SELECT i + 1 FROM n WHERE i < {}) INSERT INTO t SELECT i, 1 FROM n"
        with bounded(agent, budget):
            for statement in (insert.format(1, count), "UPDATE t SET v = 2", "DELETE FROM t"):
                answer = client.transact([statement])
                check(answer.status == 200, f"{statement}: {answer.status} {answer.text[:300]}")
            if more:
                answer = client.transact([insert.format(1, more)])
                check("perf.memory_mb" in answer.text and client.scalar("SELECT count(*) FROM t") == 0, answer.text[:300])
        agent.kill()


def test_large_bodies(workspace):
    """Bodies of any content stay within perf.memory_mb, one of 50 MB is taken, and what can never have a place is refused."""

    def rows(size, text):
        row = json.dumps(["INSERT INTO t (v) VALUES (?)", [text]])
        return ("[" + ",".join([row] * (size // (len(row) + 1))) + "]").encode()

    def numbers(size):
        return b'[["SELECT 1",[' + b"1," * (size // 2) + b"1]]]"

    for budget, cases in ((16, [
            ([numbers(15_000_000)] * 3, {413}), ([numbers(4_000_000)] * 3, {422}),
            ([rows(1_500_000, "abc")] * 3, {200}),
            ([b"[" + b'"",' * 1_300_000 + b'""]'] * 3, {413})]), (256, [([rows(50_000_000, "x" * 1_000)], {200})])):
        agent = Agent(workspace, f"budget-{budget}", schema=TABLE, lines=f"[perf]\nmemory_mb = {budget}\n").start()
        with bounded(agent, budget):
            for bodies, expected in cases:
                with concurrent.futures.ThreadPoolExecutor(len(bodies)) as clients:
                    answers = list(clients.map(lambda body, agent=agent: post(agent, body), bodies))
                check({status for status, _ in answers} == expected, f"{bodies[0][:60]} with {budget} MB: {answers}\n{agent.log_end()}")
        agent.kill()


@timed
@nightly
def test_large_versions_of_others(workspace):
    """Transactions of 50 MB each that several nodes write at once reach a node that is to live in 192 MiB, which stays within them."""
    writers = [Agent(workspace, "writer-0", schema=TABLE).start()]
    writers.append(Agent(workspace, "writer-1", bootstrap=writers[:1], schema=TABLE).start())
    small = Agent(workspace, "small", bootstrap=writers, schema=TABLE, lines="[perf]\navailable_mb = 192\n").start()
    workspace.wait_for_members([*writers, small])
    # Half-way between what it takes and what it took when versions were merged in one piece: looks at it may miss a peak, and the allocator
    # keeps more at some times than at others.
    with bounded(small, 48, besides=144):
        with concurrent.futures.ThreadPoolExecutor(len(writers)) as clients:
            inserts = ["INSERT INTO t (v) SELECT hex(zeroblob(6000000 + value)) FROM generate_series(1, 4)"]
            for answer in clients.map(lambda writer: writer.client(timeout=60).transact(inserts), writers):
                check(answer.status == 200, answer.text[:300])
        wait_until(lambda: small.client().scalar("SELECT count(*) FROM t") == 8, 60, f"the small node has all rows\n{small.log_end()}", pause=0.5)


test_everything_at_once.seconds = 480
test_large_versions_of_others.seconds = 360
test_large_bodies.seconds = 480
test_many_rows.seconds = 480
