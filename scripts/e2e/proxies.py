"""Streams on which nothing happens for long: through the proxies that people have, and in pages that slept."""

import json
import pathlib
import signal
import subprocess
from typing import Any

from browser import Page
from nginx import Nginx
from streams import Loop, Stream, request
from support import Agent, Workspace, check, check_equal, free_ports, nightly, wait_until
from visitors import reached

# Proxies wait for 50 seconds (HAProxy as Debian configures it) and 60 (nginx) unless they are told otherwise. An agent says something
# every 15, and a busy machine may keep it from that for a while.
PATIENCE = 25


class HAProxy:
    """Debian's, with the defaults of its package but for shorter times, before one server."""

    def __init__(self, directory: pathlib.Path, port: int, target: int) -> None:
        configuration = directory / "haproxy-streams.cfg"
        configuration.write_text(f"""
defaults
    mode http
    timeout connect 5s
    timeout client {PATIENCE}s
    timeout server {PATIENCE}s
listen patina
    bind 127.0.0.1:{port}
    server patina 127.0.0.1:{target}
""")
        self.process = subprocess.Popen(["haproxy", "-db", "-f", configuration], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def close(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(10)


def test_silence_behind_proxies(workspace: Workspace) -> None:
    """Behind HAProxy and nginx as they come, every kind of stream brings what happens at once, and outlives a silence longer than theirs.
    """
    agent = Agent(workspace, "node").start()
    ports = dict(zip(("HAProxy", "nginx"), free_ports(2), strict=False))
    folder = workspace.directory / "nginx"
    folder.mkdir()
    proxies = [HAProxy(workspace.directory, ports["HAProxy"], agent.api_port), Nginx(folder, f"""
server {{ listen 127.0.0.1:{ports["nginx"]}; proxy_read_timeout {PATIENCE}s; \
location / {{ proxy_pass http://127.0.0.1:{agent.api_port}; }} }}
""")]
    query = "SELECT id, payload FROM rows"
    requests = {
        "a subscription": request("/v1/subscriptions", query),
        "a page": request("/v1/subscriptions?query=SELECT%20id%20FROM%20rows", method="GET"),
        "updates": request("/v1/updates/rows"), "changes": request("/v1/changes", method="GET"),
    }
    loop, heard, ended, streams = Loop(), {}, [], []
    try:
        for name, port in ports.items():
            wait_until(lambda port=port: reached(port), 10, f"{name} listens")
            for kind, data in requests.items():
                place = f"{kind} behind {name}"
                heard[place] = []
                streams.append(Stream(loop, port, data, lambda _, lines, place=place: heard[place].extend(lines),
                                      lambda _, place=place: ended.append(place)))
        loop.run(10, lambda: all(stream.status == 200 for stream in streams))
        check_equal([stream.status for stream in streams], [200] * len(streams), "the streams have begun")

        def change(row: int, silence: float) -> None:
            loop.run(silence)
            check(not ended, f"streams that ended within {silence} s of silence: {ended}")
            agent.client().execute(["INSERT INTO rows (id, payload) VALUES (?, 'x')", [row]])
            wanted = str(row).encode()
            loop.run(5, lambda: all(any(wanted in line for line in lines) for lines in heard.values()))
            late = [place for place, lines in heard.items() if not any(wanted in line for line in lines)]
            check(not late, f"row {row} did not come; these did: { {place: heard[place] for place in late} }; ended: {ended}")

        change(7001, 1)
        change(7002, PATIENCE + 3)
        for place, lines in heard.items():
            if "page" not in place:
                check(all(isinstance(json.loads(line), dict) for line in lines), f"{place}: a line that is no event: {lines}")
        # Clients have to see that there would have been more, or they do not come back.
        readers = {name: subprocess.Popen(["curl", "-sN", "-H", "content-type: application/json", "-d", json.dumps(query),
                                           f"http://127.0.0.1:{port}/v1/subscriptions"], stdout=subprocess.PIPE)
                   for name, port in ports.items()}
        for reader in readers.values():
            check(b"columns" in reader.stdout.readline(), "a reader has begun")
        agent.terminate()
        for name, reader in readers.items():
            check(reader.wait(10) != 0, f"behind {name} a stream that was broken off looks whole")
    finally:
        # nginx ends with its last client.
        for stream in streams:
            stream.close()
        for proxy in proxies:
            proxy.close()


@nightly
def test_a_page_that_slept(workspace: Workspace) -> None:
    """The agent has forgotten a page's subscription, as after a day: the page goes on by itself, and its rows come anew."""
    agent = Agent(workspace, "node").start()
    agent.client().execute("INSERT INTO rows (id, payload) VALUES (1, 'first')")
    page = Page(workspace, f"http://127.0.0.1:{agent.api_port}/v1/health")

    def evaluate(expression: str) -> str | int | None:
        return page.call("Runtime.evaluate", expression=expression)["result"].get("value")

    def heard() -> list[dict[str, Any]]:
        return json.loads(evaluate("JSON.stringify(window.heard ?? [])"))

    try:
        wait_until(lambda: "response" in page.text(), 20, "the page is there")
        evaluate("""
            window.heard = [];
            window.events = new EventSource("/v1/subscriptions?query=" + encodeURIComponent("SELECT id, payload FROM rows"));
            events.onmessage = (event) => heard.push(JSON.parse(event.data));
        """)
        wait_until(lambda: any("eoq" in line for line in heard()), 10, "the page has the rows")
        agent.client().execute("INSERT INTO rows (id, payload) VALUES (2, 'second')")
        wait_until(lambda: "change" in heard()[-1], 10, "the page hears of a change")
        agent.kill()
        for file in agent.directory.glob(f"{agent.database.name}-subscriptions*"):
            file.unlink()
        evaluate("heard.length = 0")
        agent.start()
        wait_until(lambda: any("eoq" in line for line in heard()), 20, f"the page begins anew (state {evaluate('events.readyState')})")
        lines = heard()
        check_equal(lines[0], {"columns": ["id", "payload"]}, "what comes first")
        check_equal([line["row"][1] for line in lines if "row" in line], [[1, "first"], [2, "second"]], "the rows")
        agent.client().execute("INSERT INTO rows (id, payload) VALUES (3, 'third')")
        wait_until(lambda: "change" in heard()[-1], 10, "the page hears of changes again")
    finally:
        page.close()
