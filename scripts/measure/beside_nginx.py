#!/usr/bin/env python3
"""Requests per second of one agent beside nginx, which answers a constant of the same size: in turn, with the same client, on the same cores."""

import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import threading
import time
import urllib.request

from common import Workspace, arguments, cpu_seconds, machine, print_fragment
from harness import Agent, free_ports, wait_until
from nginx import Nginx

ROWS = 10_000
# Each request is made once, before the measurement, and sent again and again.
QUERIES = """
local requests, next = {}, 0
function init()
  for key = 1, 1000 do
    requests[key] = wrk.format("POST", "/v1/queries", { ["content-type"] = "application/json" },
      '["SELECT id, payload FROM rows WHERE id = ?", [' .. key .. ']]')
  end
end
function request()
  next = next % 1000 + 1
  return requests[next]
end
"""
INSERTS = """
local key, headers = %d, { ["content-type"] = "application/json" }
function request()
  key = key + 1
  return wrk.format("POST", "/v1/transactions", headers,
    '[["INSERT INTO rows (id, node, payload) VALUES (?, ?, ?)", [' .. key .. ', "node-1", "xxxxxxxxxxxxxxxxxxxx"]]]')
end
"""
LONG_QUERY = "SELECT sum(length(a.payload || b.payload)) FROM rows a, rows b"


def constants(folder, answers):
    """An nginx that answers each path with a text, and its port."""
    (port,) = free_ports(1)
    locations = "".join(f"location {path} {{ default_type application/json; return 200 '{body}'; }}\n" for path, body in answers.items())
    nginx = Nginx(folder, f"keepalive_requests 1000000000;\nserver {{\nlisten 127.0.0.1:{port};\n{locations}}}\n")
    wait_until(lambda: post(port, next(iter(answers)), b"[]"), 10, "nginx answers")
    return nginx, port


def post(port, path, body):
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", body, {"content-type": "application/json"})
    try:
        return urllib.request.urlopen(request, timeout=30).read()
    except urllib.error.URLError:
        return None


def wrk(port, script, connections, seconds):
    """Requests per second, and the latency in milliseconds that 99 of 100 did not exceed."""
    text = subprocess.run(
        ["wrk", "-t1", f"-c{connections}", f"-d{seconds}", "--latency", "-s", script, f"http://127.0.0.1:{port}"],
        check=True, capture_output=True, text=True).stdout
    failed = re.search(r"Non-2xx or 3xx responses: (\d+)", text) or re.search(r"Socket errors: .*", text)
    if failed:
        raise SystemExit(f"port {port}: {failed[0]}\n{text}")
    number, unit = re.search(r"99%\s+([\d.]+)(us|ms|s)\b", text).groups()
    return float(re.search(r"Requests/sec:\s+([\d.]+)", text)[1]), float(number) * {"us": 0.001, "ms": 1, "s": 1000}[unit]


def h2load(port, connections, seconds):
    """The same by HTTP/2 with prior knowledge, one stream a connection."""
    folder = pathlib.Path(os.environ.get("TMPDIR", "/tmp")) / f"patina-h2load-{os.getpid()}"
    folder.write_text('["SELECT id, payload FROM rows WHERE id = ?", [7]]')
    try:
        text = subprocess.run(
            ["h2load", f"-c{connections}", "-t1", "-m1", f"-D{seconds}", "-d", folder, "-H", "content-type: application/json",
             f"http://127.0.0.1:{port}/v1/queries"], check=True, capture_output=True, text=True).stdout
    finally:
        folder.unlink()
    if " 0 4xx, 0 5xx" not in text:
        raise SystemExit(text)
    return float(re.search(r"finished in .*?, ([\d.]+) req/s", text)[1])


def long_queries(port, count):
    """Clients that run a query of minutes, again and again, until the event is set."""
    stop = threading.Event()

    def one():
        while not stop.is_set():
            client = subprocess.Popen(
                ["curl", "-s", "-o", "/dev/null", "-H", "content-type: application/json", "-d", json.dumps(LONG_QUERY),
                 f"http://127.0.0.1:{port}/v1/queries?timeout=0"])
            while client.poll() is None and not stop.wait(0.05):
                pass
            client.kill()
            client.wait()

    threads = [threading.Thread(target=one) for _ in range(count)]
    for thread in threads:
        thread.start()

    def end():
        stop.set()
        for thread in threads:
            thread.join()

    return end


def resident(pid):
    return int(re.search(r"RssAnon:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1]) / 1024


def stream(agent):
    """One answer of a million rows: MB/s, and how much the agent's memory grew meanwhile, in MiB."""
    sql = "SELECT a.id, a.node, a.payload FROM rows b, rows a WHERE a.id <= 10000 AND b.id <= 100"
    before, most = resident(agent.process.pid), 0
    client = subprocess.Popen(
        ["curl", "-s", "-o", "/dev/null", "-w", "%{speed_download} %{size_download}", "-H", "content-type: application/json",
         "-d", json.dumps(sql), f"http://127.0.0.1:{agent.api_port}/v1/queries"], stdout=subprocess.PIPE, text=True)
    while client.poll() is None:
        most = max(most, resident(agent.process.pid))
        time.sleep(0.01)
    speed, size = map(float, client.stdout.read().split())
    assert size > 5e7, f"only {size} bytes came"
    return speed / 1e6, most - before


def main():
    parsed = arguments(__doc__, seconds=(4, "seconds of each measurement"), rounds=(3, "how often each is made"))
    missing = [tool for tool in ("nginx", "wrk", "h2load") if not shutil.which(tool)]
    if missing:
        raise SystemExit(f"missing: {', '.join(missing)}. On Debian: apt-get install nginx-light wrk nghttp2-client")
    workspace = Workspace(parsed.patina)
    nginx = None
    seen = {}
    try:
        # Corrosion writes as the first of the two does.
        agent, durable = Agent(workspace, "normal"), Agent(workspace, "full")
        agent.configuration.write_text(agent.configuration.read_text().replace("[api]", 'synchronous = "normal"\n[api]'))
        for each in (agent, durable):
            each.start()
            for first in range(1, ROWS, 1000):
                rows = [["INSERT INTO rows (id, node, payload) VALUES (?, ?, ?)", [key, "node-1", "x" * 20]] for key in range(first, first + 1000)]
                post(each.api_port, "/v1/transactions", json.dumps(rows).encode())
        folder = pathlib.Path(workspace.directory)
        answer = post(agent.api_port, "/v1/queries", b'["SELECT id, payload FROM rows WHERE id = ?", [7]]')
        written = post(agent.api_port, "/v1/transactions", b'[["UPDATE rows SET number = 1 WHERE id = ?", [7]]]')
        nginx, nginx_port = constants(folder, {path: body.decode().replace("\n", "") for path, body in {"/v1/queries": answer, "/v1/transactions": written}.items()})
        (folder / "queries.lua").write_text(QUERIES)
        first_key = 1_000_000

        def measure(name, value):
            seen.setdefault(name, []).append(value)

        for _ in range(parsed.rounds):
            for connections in (1, 32):
                for port, who in ((nginx_port, "nginx"), (agent.api_port, "patina")):
                    used = cpu_seconds(agent.process.pid)
                    rate, p99 = wrk(port, folder / "queries.lua", connections, parsed.seconds)
                    measure((who, "query", connections), rate)
                    if who == "patina":
                        measure(("cpu", "query", connections), (cpu_seconds(agent.process.pid) - used) / rate / parsed.seconds * 1e6)
                for port, who in ((nginx_port, "nginx"), (agent.api_port, "patina"), (durable.api_port, "durable")):
                    first_key += 100_000_000
                    (folder / "inserts.lua").write_text(INSERTS % first_key)
                    measure((who, "insert", connections), wrk(port, folder / "inserts.lua", connections, parsed.seconds)[0])
            measure("h2c", h2load(agent.api_port, 32, parsed.seconds))
            end = long_queries(agent.api_port, 4)
            try:
                time.sleep(0.5)
                rate, p99 = wrk(agent.api_port, folder / "queries.lua", 32, parsed.seconds)
            finally:
                end()
            measure("crowded", rate)
            measure("crowded p99", p99)
            megabytes, growth = stream(agent)
            measure("stream", megabytes)
            measure("growth", growth)
    finally:
        if nginx:
            nginx.close()
        workspace.close()

    median = {name: statistics.median(values) for name, values in seen.items()}

    def row(title, kind, connections, goal, who="patina"):
        ratio = statistics.median(ours / theirs for ours, theirs in zip(seen[(who, kind, connections)], seen[("nginx", kind, connections)]))
        return [title, f"{median[('nginx', kind, connections)]:,.0f}", f"{median[(who, kind, connections)]:,.0f}", f"{ratio:.2f}", goal]

    usual = median[("patina", "query", 32)]
    print(f"Measured on {machine()}.\n")
    print_fragment(
        "HTTP beside nginx",
        f"Median of {parsed.rounds} rounds of {parsed.seconds} s; in each, every load runs once at nginx and once at the agent. Reads are `SELECT … WHERE id = ?` "
        f"over {ROWS:,} rows, writes single-row transactions. Ratios are medians of the rounds' ratios.",
        ["load", "nginx, requests/s", "Patina, requests/s", "ratio", "goal"],
        [row("point queries, 1 connection", "query", 1, "≥ 0.6"), row("point queries, 32 connections", "query", 32, "≥ 0.65"),
         row("single-row transactions, `normal`, 1 connection", "insert", 1, "≥ 0.3"),
         row("the same, 32 connections", "insert", 32, "≥ 0.45"),
         row("single-row transactions, `full`, 1 connection", "insert", 1, "", "durable"),
         row("the same, 32 connections", "insert", 32, "", "durable")])
    print_fragment(
        "Beside itself", "The same point queries at 32 connections, beside those by HTTP/1.1 above; and one long answer, read by curl.",
        ["load", "seen", "share of HTTP/1.1", "goal"],
        [["by HTTP/2 with prior knowledge", f"{median['h2c']:,.0f} requests/s", f"{median['h2c'] / usual:.2f}", "≥ 0.5"],
         ["while four clients run queries of minutes", f"{median['crowded']:,.0f} requests/s, p99 {median['crowded p99']:.1f} ms",
          f"{median['crowded'] / usual:.2f}", "≥ 0.33, p99 ≤ 10 ms"],
         ["a stream of 1,000,000 rows", f"{median['stream']:.0f} MB/s, {median['growth']:.0f} MiB more memory", "–", "≥ 250 MB/s, flat memory"],
         ["processor time of a query, 1 and 32 connections", f"{median[('cpu', 'query', 1)]:.0f} µs, {median[('cpu', 'query', 32)]:.0f} µs", "–", "–"]])


if __name__ == "__main__":
    main()
