#!/usr/bin/env python3
"""What it costs to find services: DNS and HTTP answers from 190,000 rows, waiting calls, and the way from one host's Consul to another's DNS.

The exit code is 1 when a goal is missed.
"""

import json
import os
import pathlib
import re
import socket
import subprocess
import sys
import time

import beside_consul
from common import Workspace, arguments, machine, milliseconds, percentile, print_fragment

import consul
import recorded
from harness import Agent, run, wait_until
from services import Finder

HOSTS, SERVICES, INSTANCES = 500, 2_000, 85
# Instances of one service more, whose answers must not cost more for it.
LARGE = 20_000


def fill(agent):
    """170,000 instances, each with a check that passes, and those of the large service."""
    client, number = agent.client(), 0
    client.execute(*([["INSERT INTO consul_nodes (node, address) VALUES (?, ?)", [f"host-{host}", f"10.1.{host // 250}.{host % 250 + 1}"]]
                      for host in range(HOSTS)]))
    while number < SERVICES * INSTANCES:
        last = min(number + 5_000, SERVICES * INSTANCES)
        # Rows are made by SQLite: to send them would take most of the time.
        client.execute(
            ["""INSERT INTO consul_services (node, id, name, tags, port) SELECT 'host-' || (value % ?), 'task-' || value || '-3f2a8c1e',
                'service-' || (value / ?), '["v1","blue"]', 8000 + value % 1000 FROM generate_series(?, ?)""",
             [HOSTS, INSTANCES, number, last - 1]],
            ["""INSERT INTO consul_checks (node, id, service_id, service_name, name, status, output)
                SELECT 'host-' || (value % ?), 'check-' || value, 'task-' || value || '-3f2a8c1e', 'service-' || (value / ?), 'alive', 'passing',
                'HTTP GET http://127.0.0.1:8000/health: 200 OK Output: fine' FROM generate_series(?, ?)""",
             [HOSTS, INSTANCES, number, last - 1]])
        number = last
    for first in range(0, LARGE, 5_000):
        client.execute(["""INSERT INTO consul_services (node, id, name, port) SELECT 'host-' || (value % ?), 'large-' || value, 'large', 8000 + value % 1000
            FROM generate_series(?, ?)""", [HOSTS, first, first + 4_999]])


def thread_seconds(pid, name):
    """Processor time of a thread so far."""
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        if (task / "comm").read_text().strip() == name:
            fields = (task / "stat").read_text().rsplit(") ", 1)[1].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    raise ValueError(f"there is no thread {name}")


def dnsperf(agent, names, seconds, *options):
    done = subprocess.run(
        ["dnsperf", "-s", "127.0.0.1", "-p", str(agent.dns_port), "-d", str(names), "-l", str(seconds), *options], capture_output=True, text=True,
        check=True)
    lost = int(re.search(r"Queries lost: +(\d+)", done.stdout)[1])
    return float(re.search(r"Queries per second: +([\d.]+)", done.stdout)[1]), lost, done.stdout


def dns(agent, directory, seconds):
    names = directory / "names"
    names.write_text("".join(f"service-{number}.service.consul {'SRV' if number % 4 == 0 else 'A'}\n" for number in range(SERVICES)))
    dnsperf(agent, names, 2)
    most, lost, _ = dnsperf(agent, names, seconds, "-q", "200")
    yield "DNS answers a second, as many as there are", f"{most:,.0f} ({lost} lost)", "≥ 50,000"
    half = 25_000
    rate, lost, text = dnsperf(agent, names, seconds, "-Q", str(half), "-v")
    times = [float(line.rsplit(" ", 1)[-1]) for line in text.split("\n") if line.startswith("> NOERROR")]
    yield f"the same at {rate:,.0f} a second, p99", f"{milliseconds(percentile(times, 99))} ({lost} lost)", "≤ 1 ms"
    names.write_text("large.service.consul SRV\n")
    # With EDNS, and no more at a time than the client has room for.
    options = ["-e", "-q", "20"]
    dnsperf(agent, names, 1, *options)
    before = thread_seconds(agent.process.pid, "patina-dns")
    rate, _, _ = dnsperf(agent, names, seconds, *options)
    cost = (thread_seconds(agent.process.pid, "patina-dns") - before) / (rate * seconds)
    yield f"processor time of an SRV answer out of {LARGE:,} instances", f"{cost * 1000:.3f} ms", "≤ 0.1 ms"


def http(agent, seconds):
    path = f"http://127.0.0.1:{agent.consul_port}/v1/health/service/service-7"
    done = run(["wrk", "-t", "1", "-c", "32", "-d", f"{seconds}s", "--latency", path], timeout=seconds + 30).stdout
    rate = float(re.search(r"Requests/sec: +([\d.]+)", done)[1])
    yield "`/v1/health/service/NAME` with 85 instances, at 32 connections", f"{rate:,.0f}/s", ""
    agent.client().execute(*([["INSERT INTO consul_services (node, id, name, port) VALUES (?, 'small', 'small', 80)", [f"host-{host}"]]
                              for host in range(3)]))
    time.sleep(0.5)
    done = run(["wrk", "-t", "1", "-c", "32", "-d", f"{seconds}s", "--latency", path.replace("service-7", "small")], timeout=seconds + 30).stdout
    yield "the same with 3 instances", f"{float(re.search(r'Requests/sec: +([0-9.]+)', done)[1]):,.0f}/s", "≥ 15,000/s"


def waiting(agent, count):
    """Clients that block on one service, and how soon all of them hear of a change."""
    _, index = agent.ask("health/service/small")
    before = agent.resident_bytes("RssAnon")
    request = f"GET /v1/health/service/small?index={index}&wait=5m HTTP/1.1\r\nhost: x\r\n\r\n".encode()
    clients = []
    for _ in range(count):
        clients.append(socket.create_connection(("127.0.0.1", agent.consul_port)))
        clients[-1].sendall(request)
    time.sleep(1)
    grown = agent.resident_bytes("RssAnon") - before
    began = time.perf_counter()
    agent.client().execute("UPDATE consul_services SET port = port + 1 WHERE id = 'small' AND node = 'host-1'")
    for client in clients:
        assert client.recv(65536).startswith(b"HTTP/1.1 200")
    took = time.perf_counter() - began
    for client in clients:
        client.close()
    yield f"memory of {count:,} clients that wait for one service", f"{grown / 2**20:.1f} MiB", "≤ 20 MB"
    yield "until the last of them has its answer", milliseconds(took), ""


def bridge(workspace, moves):
    """From a new index of one host's Consul to the DNS of another host."""
    source = consul.Consul()
    schema = run([workspace.patina, "consul", "schema"]).stdout
    lines = f'host_name = "one"\n[consul]\nsync = true\n[consul.client]\naddress = "127.0.0.1:{source.port}"'
    here = Agent(workspace, "here", schema=schema, lines=lines).start()
    there = Finder(workspace, "there", [here]).start().find()
    workspace.wait_for_members([here, there])
    time.sleep(2)
    times = []
    for number in range(moves):
        packet = recorded.dns_query({"name": f"s{number}.service.consul", "type": "SRV"})
        began = time.perf_counter()
        source.register(f"s{number}")
        while recorded.dns_answer(recorded.ask_dns(there.dns_port, packet))["rcode"] != "NOERROR":
            time.sleep(0.0005)
        times.append(time.perf_counter() - began)
        time.sleep(0.05)
    source.close()
    yield "registered at one host's Consul until another host's DNS has it, p50", milliseconds(percentile(times, 50)), ""
    yield "the same, p99", milliseconds(percentile(times, 99)), "≤ 50 ms"


def is_missed(value, goal):
    """Whether the first number of a value is on the wrong side of that of its goal; both have the same unit."""
    if not goal:
        return False
    found, bound = (float(re.search(r"\d[\d,.]*", text)[0].replace(",", "")) for text in (value, goal))
    return found > bound if goal.startswith("≤") else found < bound


def side_by_side(parsed):
    """Prints the comparison with a real Consul. Its goals are aims, and do not affect the exit code."""
    workspace = Workspace(parsed.patina)
    try:
        rows = list(beside_consul.compare(workspace, parsed.consul, parsed.seconds, parsed.moves))
    finally:
        workspace.close()
    version = run([parsed.consul, "version"]).stdout.splitlines()[0]
    text = f"{machine()}. Three agents and three servers of {version}, with default durability. Consul's requests go to its leader."
    print_fragment("Side by side with Consul", text, ["Measurement", "Patina", "Consul", "Ratio", "Goal"], rows)


def main():
    parsed = arguments(__doc__, seconds=(10, "of each load"), moves=(200, "registrations"), only=("", "one of dns, http, waiting, bridge"),
                       consul=("", "a consul executable: measure side by side with it instead"))
    if parsed.consul:
        return side_by_side(parsed)
    rows = []
    workspace = Workspace(parsed.patina)
    try:
        if parsed.only in ("", "bridge"):
            rows += bridge(workspace, parsed.moves)
        if parsed.only != "bridge":
            agent = Finder(workspace, "hub").start().find()
            fill(agent)
            wait_until(lambda: len(agent.ask("catalog/service/large")[0]) == LARGE, 60, "the rows are there")
            began = time.perf_counter()
            agent.terminate()
            agent.start().find()
            wait_until(lambda: len(agent.ask("catalog/services")[0]) == SERVICES + 1, 60, "the rows are there again")
            rows.append(("start with the rows until all are found", milliseconds(time.perf_counter() - began), ""))
            rows.append(("memory of the agent", f"{agent.resident_bytes() / 2**20:.0f} MiB", ""))
            if parsed.only in ("", "dns"):
                rows += dns(agent, workspace.directory, parsed.seconds)
            if parsed.only in ("", "http", "waiting"):
                rows += http(agent, parsed.seconds)
                rows += waiting(agent, 1_000)
    finally:
        workspace.close()
    text = f"""{machine()}. {HOSTS} hosts with {SERVICES * INSTANCES:,} instances of {SERVICES:,} services, and {LARGE:,} of one more; load and agent
share the machine."""
    print_fragment("Finding services", text, ["", "seen", "goal"], rows)
    print(json.dumps({name: value for name, value, _ in rows}), flush=True)
    if missed := [name for name, value, goal in rows if is_missed(value, goal)]:
        sys.exit(f"missed: {'; '.join(missed)}")


if __name__ == "__main__":
    main()
