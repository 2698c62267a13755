"""A template renders from one snapshot, and ends at the current rows."""

import concurrent.futures
import contextlib
import http.server
import json
import pathlib
import random
import signal
import subprocess
import threading
import time

from support import Agent, Workspace, check, check_equal, nightly, time_limit, wait_until

SCHEMA = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER, s TEXT);"


def follow(workspace: Workspace, agent: Agent, name: str, text: str, command: str = "", port: int | None = None) -> pathlib.Path:
    """Starts `patina template`, and returns its file once that exists."""
    source, output = workspace.directory / f"{name}.rhai", workspace.directory / f"{name}.out"
    source.write_text(text)
    address = f"127.0.0.1:{port or agent.api_port}"
    workspace.spawn([workspace.patina, "--api-addr", address, "template", f"{source}:{output}:{command}"], stderr=subprocess.DEVNULL)
    wait_until(output.exists, 60, f"the first rendering of {name}")
    return output


def listing(query: str) -> str:
    return f"<% for row in sql(`{query}`) {{ %><%= row.s %>;<% }} %>"


def await_text(path: pathlib.Path, text: str) -> None:
    wait_until(lambda: path.read_text() == text, 60, f"{path.name} has {text}")


def run_bursts(workspace: Workspace, lanes: int, bursts: int) -> None:
    """Each lane has a table of its own, so that no other write corrects its file. Every fifth lane has a costly query."""
    tables = [f"CREATE TABLE svc{lane} (id INTEGER NOT NULL PRIMARY KEY, s TEXT, healthy INTEGER);" for lane in range(lanes)]
    writer, renderer = workspace.cluster(2, schema=SCHEMA + "".join(tables))
    renderer.client(120).execute("INSERT INTO t SELECT value, value % 97, '' FROM generate_series(1, 50000)")

    def run_lane(lane: int) -> None:
        table, generator = f"svc{lane}", random.Random(lane)
        client = (writer if lane % 2 else renderer).client()
        client.execute(f"INSERT INTO {table} VALUES (1, 'a', 1), (2, 'b', 1), (3, 'c', 1)")
        cost = "" if lane % 5 else "AND (SELECT count(*) FROM (SELECT n FROM t GROUP BY n)) > 0"
        output = follow(workspace, renderer, table, listing(f"SELECT s FROM {table} WHERE healthy {cost} ORDER BY s"))
        for burst in range(bursts):
            client.execute(f"UPDATE {table} SET s = 'c{burst}' WHERE id = 3")
            time.sleep(generator.uniform(0, 0.004))
            client.execute(f"DELETE FROM {table} WHERE id = 1" if burst % 2 else f"UPDATE {table} SET healthy = 0 WHERE id = 1")
            time.sleep(generator.choice((0, 0.004, 0.1)) * generator.random())
            client.execute(f"REPLACE INTO {table} VALUES (1, 'a', 1)")
            # A rendering that was under way may still replace the right text.
            for pause in (0.15, 0):
                await_text(output, f"a;b;c{burst};")
                time.sleep(pause)

    with concurrent.futures.ThreadPoolExecutor(lanes) as pool:
        list(pool.map(run_lane, range(lanes)))


def test_bursts(workspace: Workspace) -> None:
    """Rows change and change back within 100 ms, and no file stays wrong."""
    run_bursts(workspace, lanes=3, bursts=15)


@nightly
@time_limit(1800)
def test_many_bursts(workspace: Workspace) -> None:
    """The same, 5,000 times."""
    run_bursts(workspace, lanes=20, bursts=250)


def test_whole_transactions(workspace: Workspace) -> None:
    """Two queries of one rendering never see different transactions, although writes never pause."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    client, seen = agent.client(), workspace.directory / "seen"
    client.execute("INSERT INTO t VALUES (1, 0, '0'), (2, 0, '0')")
    text = listing("SELECT s FROM t WHERE id = 1") + listing("SELECT s FROM t WHERE id = 2") + "\n"
    output = follow(workspace, agent, "pair", text, f"sh -c 'cat {workspace.directory}/pair.out >>{seen}'")
    number = 0
    while not seen.exists() or len(seen.read_text().splitlines()) < 30:
        number += 1
        client.execute(f"UPDATE t SET s = '{number}'")
    await_text(output, f"{number};{number};\n")
    check_equal([line for line in seen.read_text().splitlines() if len(set(line.split(";")[:2])) > 1], [], "mixed files")


def test_time(workspace: Workspace) -> None:
    """A query that uses the time follows every write, and rows expire without one."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    output = follow(workspace, agent, "recent", listing("SELECT s FROM t WHERE n > unixepoch() - 3600 ORDER BY id"))
    for key, expected in ((1, "1;"), (2, "1;2;")):
        agent.client().execute(f"INSERT INTO t VALUES ({key}, unixepoch(), '{key}')")
        await_text(output, expected)
    agent.client().execute("UPDATE t SET n = unixepoch() - 3597 WHERE id = 1")
    await_text(output, "2;")


def test_wiped_agent(workspace: Workspace) -> None:
    """A file keeps its rows if a wiped agent finishes its first sync between the queries and the end of a rendering."""
    peer, agent = workspace.cluster(2, schema=SCHEMA)
    peer.client().execute("INSERT INTO t VALUES (1, 0, 'a')")
    wait_until(lambda: agent.client().query("SELECT s FROM t"), 30, "the row has arrived")
    seen = workspace.directory / "seen"
    text = listing("SELECT s FROM t") + "<% sleep(3); %>\n"
    follow(workspace, agent, "slow", text, f"sh -c 'cat {workspace.directory}/slow.out >>{seen}'")
    wait_until(seen.exists, 30, "the command has run")
    agent.terminate()
    for path in agent.directory.glob("patina.db*"):
        path.unlink()
    peer.started_process.send_signal(signal.SIGSTOP)
    agent.start()
    # The template rests for 2 seconds after its slow rendering, and then begins the next.
    time.sleep(3)
    peer.started_process.send_signal(signal.SIGCONT)
    time.sleep(3)
    peer.client().execute("UPDATE t SET s = 'b'")
    wait_until(lambda: "b;" in seen.read_text(), 60, "the file has the new value")
    check_equal(set(seen.read_text().splitlines()), {"a;", "b;"}, "the files that the command saw")


def test_import_edited_while_rendering(workspace: Workspace) -> None:
    """A script that changes after a rendering has imported it causes another rendering."""
    agent, script = Agent(workspace, "host", schema=SCHEMA).start(), workspace.directory / "part.rhai"
    script.write_text('fn text() { "old" }')
    output = follow(workspace, agent, "main", '<% import "part" as part; sleep(2); %><%= part::text() %>')
    script.write_text('fn text() { "newer" }')
    time.sleep(1.2)
    script.write_text('fn text() { "the newest" }')
    await_text(output, "the newest")


def test_interrupted_query(workspace: Workspace) -> None:
    """`try` catches the error of a bad row, but not that of a query which a stopping agent interrupts."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    agent.client().execute("INSERT INTO t VALUES (1, 1, 'not JSON')")
    query = "SELECT json_extract(s, '$.a') AS s, (SELECT sum(value) FROM generate_series(1, n)) FROM t"
    output = follow(workspace, agent, "caught", "<% try { %>" + listing(query) + "<% } catch { %>failed<% } %>")
    await_text(output, "failed")
    agent.client().execute("""UPDATE t SET s = '{"a": 7}'""")
    await_text(output, "7;")
    agent.client().execute("UPDATE t SET n = 100000000000")
    time.sleep(1)
    agent.terminate()
    time.sleep(1)
    check_equal(output.read_text(), "7;", "the file after the agent has stopped")


def test_agent_without_watches(workspace: Workspace) -> None:
    """A proxy answers as an earlier release does: it knows only queries."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()

    class Earlier(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            status, text = 404, ""
            if self.path.startswith("/v1/queries"):
                answer = agent.client().request("POST", "/v1/queries", body)
                status, text = answer.status, answer.text
            self.send_response(status)
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Earlier) as proxy, contextlib.ExitStack() as cleanup:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        cleanup.callback(proxy.shutdown)
        output = follow(workspace, agent, "old", listing("SELECT s FROM t ORDER BY id"), port=proxy.server_port)
        for key, expected in ((1, "1;"), (2, "1;2;")):
            agent.client().execute(f"INSERT INTO t VALUES ({key}, 0, '{key}')")
            await_text(output, expected)


def test_watch(workspace: Workspace) -> None:
    """The route itself: a snapshot outlasts writes and failed queries, and its tables are reported once."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    client = agent.client()
    with contextlib.closing(agent.client()) as watcher:
        watcher.connection.request("POST", "/v1/watches")
        stream = watcher.connection.getresponse()
        watch = stream.getheader("patina-watch")

        def count() -> object:
            return client.request("POST", f"/v1/queries?watch={watch}", json.dumps("SELECT count(*) FROM t")).lines[1]["row"][1]

        for before in (0, 1):
            check_equal(count(), [before], "the first query of a snapshot")
            client.execute(f"INSERT INTO t (id) VALUES ({before})")
            check_equal(json.loads(stream.readline()), {"changed": True}, "the report")
            check_equal(client.request("POST", f"/v1/queries?watch={watch}", '"SELECT * FROM nothing"').status, 400, "a wrong query")
            check_equal(count(), [before], "a later query")
            check_equal(client.request("POST", f"/v1/watches/{watch}").json, {"complete": True}, "the end of the snapshot")
        stream.close()
    wait_until(lambda: client.request("POST", f"/v1/watches/{watch}").status == 503, 10, "the watch ends with its stream")
    check(client.request("POST", f"/v1/queries?watch={watch}", '"SELECT 1"').status == 503, "a query of a watch that has ended")
