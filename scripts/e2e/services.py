"""Programs that know Consul find services at an agent: over HTTP, over DNS, and with the clients that people have."""

import collections
import contextlib
import http.server
import json
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
import urllib.parse

import recorded
from browser import Page
from harness import Agent, check, check_equal, free_ports, run, wait_until
from support import nightly

# What Consul answers otherwise, and why (docs/reference/compatibility.md). Everything else is as recorded.
DIFFERENCES = {
    "these set-ups are loaded with SQL, without weights and tagged addresses; details.py registers them": {
        "fancy-weights", "fancy-tagged-addresses", "fancy-nodes", "fancy-escapes", "dns-fancy-weights"},
    "there is no mesh": {"fancy-connect-native", "fancy-proxy", "dns-fancy-connect", "dns-fancy-connect-srv", "refuse-proxy-no-target"},
    "the recorded data lacks the definition of its prepared query": {"fancy-query", "dns-fancy-query", "dns-fancy-query-srv"},
    "these set-ups are loaded with SQL, without the type, times and notes of checks, and hashes are our own": {
        "agent-services", "agent-checks", "agent-checks-filter", "agent-service-hash-same", "agent-services-index", "agent-health-id",
        "agent-health-id-warning", "agent-health-id-critical", "agent-health-name", "agent-maintenance", "local-health-node", "local-health-web"},
    "one token opens everything, or none is needed": {
        "token-none-services", "token-web-services", "token-none-service", "token-manager-service", "token-none-nodes", "token-none-agent-services",
        "token-none-agent-checks", "token-web-agent-checks", "token-none-self", "token-none-members", "token-manager-members", "token-web-members",
        "token-basic", "token-query-first", "token-register", "dns-token-service", "dns-token-node"},
    "a port that is none is refused": {"refuse-port-negative"},
    "mistakes in JSON have words of their own": {"refuse-rubbish"},
}
# Where resolvers rely on the standards and Consul does not keep to them.
STANDARD = {
    "an operation, or a version of EDNS, that is not known is said to be so": {"dns-opcode", "dns-edns-version"},
    "who speaks EDNS is answered in it, also when not all fits": {"dns-crowd-srv-edns", "dns-crowd-a-edns-512", "dns-crowd-a-edns-513"},
    "a name that others end with is there": {"dns-apex-a", "dns-apex-any", "dns-node-alone", "dns-rfc2782-name-only"},
}


class Finder(Agent):
    """An agent at which services are found. It makes the tables for them."""

    def __init__(self, workspace, name, bootstrap=(), dns="", schema=""):
        super().__init__(workspace, name, bootstrap, schema=schema)
        taken = {self.gossip_port, self.api_port}
        while taken & {*(ports := free_ports(2))}:
            pass
        self.consul_port, self.dns_port = ports
        self.write_configuration(bootstrap, None, f'''host_name = "{name}"
[api.consul]
addr = "127.0.0.1:{self.consul_port}"
[api.dns]
addr = "127.0.0.1:{self.dns_port}"
{dns}''')

    def ask(self, path):
        """What Consul's API answers, and the index of it."""
        status, headers, content, _ = recorded.ask(self.consul_port, {"path": f"/v1/{path}"}, {})
        check_equal(status, 200, f"{path}: {content[:300]}")
        return json.loads(content), headers.get("x-consul-index")

    def dig(self, *words):
        return run(["dig", "@127.0.0.1", "-p", self.dns_port, "+tries=1", "+short", *words]).stdout.split("\n")[:-1]

    def find(self):
        """Waits until the tables were read."""
        def answers():
            # This door is opened after the one of the database.
            with contextlib.suppress(ConnectionRefusedError):
                return recorded.ask(self.consul_port, {"path": "/v1/catalog/services"}, {})[0] == 200

        wait_until(answers, 20, f"services are found\n{self.log_end()}")
        return self

    def find_all(self, setup):
        """Waits until every instance of a set-up is found."""
        counts = collections.Counter(row["name"] for row in recorded.SETUPS[setup]["rows"]["services"])
        for name, count in counts.items():
            wait_until(lambda name=name, count=count: len(self.ask(f"catalog/service/{name}")[0]) == count, 10, f"{count} instances of {name} are there")


def report(found, expected=()):
    unknown = {case: lines for case, lines in found.items() if case not in expected}
    text = "".join(f"\n  {case}\n" + "".join(f"    {line}\n" for line in lines[:5]) for case, lines in unknown.items())
    check(not unknown, f"{len(unknown)} cases differ from Consul{text}")
    agreed = set(expected) - set(found)
    check(not agreed, f"these agree now: take them out of DIFFERENCES: {sorted(agreed)}")


def test_recorded_answers(workspace):
    """What was recorded of a real Consul agent with services on five hosts is answered alike: HTTP with waiting calls, and DNS."""
    agent = Finder(workspace, "hub").start().find()
    client = agent.client()
    recorded.load(client, recorded.SETUPS["shop"])
    wait_until(lambda: len(agent.ask("catalog/service/web")[0]) == 6, 10, "the services are there")
    found = {**recorded.play_http(client, agent.consul_port, "shop"), **recorded.play_dns(agent.dns_port, "shop")}
    standard = ("an operation, or a version of EDNS, that is not known is said to be so", "a name that others end with is there")
    report(found, set().union(*(STANDARD[reason] for reason in standard)))


test_recorded_answers.seconds = 360


def test_recorded_sizes(workspace):
    """60 instances: an answer has as many of them as its client can take."""
    agent = Finder(workspace, "hub").start().find()
    recorded.load(agent.client(), recorded.SETUPS["crowd"])
    agent.find_all("crowd")
    report(recorded.play_dns(agent.dns_port, "crowd"), STANDARD["who speaks EDNS is answered in it, also when not all fits"])


def test_recorded_settings(workspace):
    """The settings that people change: times, limits, another domain, a resolver that does not answer."""
    silent = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    silent.bind(("127.0.0.1", 0))
    agent = Finder(workspace, "hub", dns=f"""
service_ttl = {{ "*" = 30, web = 5, "d*" = 7 }}
node_ttl = 11
soa = {{ min_ttl = 60, refresh = 1800, retry = 300, expire = 43200 }}
only_passing = true
udp_answer_limit = 2
a_record_limit = 3
enable_truncate = true
alt_domain = "corp.example"
recursors = ["127.0.0.1:{silent.getsockname()[1]}"]
recursor_timeout_ms = 300
""").start().find()
    recorded.load(agent.client(), recorded.SETUPS["tuned"])
    agent.find_all("tuned")
    report(recorded.play_dns(agent.dns_port, "tuned"))
    silent.close()


def test_recorded_differences(workspace):
    """What services and tables here cannot say: just those recorded answers differ of which docs/reference/compatibility.md tells."""
    found, known = {}, set().union(*DIFFERENCES.values())
    for setup in ("fancy", "empty", "local", "tokens"):
        agent = Finder(workspace, "hub").start().find()
        recorded.load(agent.client(), recorded.SETUPS[setup])
        time.sleep(0.5)
        found.update(recorded.play_http(agent.client(), agent.consul_port, setup))
        found.update(recorded.play_dns(agent.dns_port, setup))
        agent.terminate()
        shutil.rmtree(agent.directory)
    report(found, known)


def test_dead_host(workspace):
    """When a host dies its services are found no longer, without any write; a waiting call is told at once."""
    agents = []
    for name in ("one", "two", "three"):
        agents.append(Finder(workspace, name, agents[:1]).start())
    workspace.wait_for_members(agents)
    here, there = agents[0].find(), agents[2]
    for agent in agents[1:]:
        agent.client().execute(["INSERT INTO consul_services (node, id, name, port) VALUES (?, 'web', 'web', 80)", [agent.name]])

    def healthy():
        return [entry["Node"]["Node"] for entry in here.ask("health/service/web?passing")[0]]

    wait_until(lambda: healthy() == ["three", "two"], 10, f"both are healthy: {healthy()}")
    check_equal(len(here.dig("web.service.consul", "SRV")), 2, "service records")
    _, index = here.ask("health/service/web?passing")
    answers = []
    waiting = threading.Thread(target=lambda: answers.append(here.ask(f"health/service/web?passing&index={index}&wait=60s")[0]))
    waiting.start()
    there.kill()
    waiting.join(40)
    check(answers, "a waiting call was not told that a host died")
    check_equal([entry["Node"]["Node"] for entry in answers[0]], ["two"], "what it was told")
    check_equal(here.dig("web.service.consul", "SRV"), ["1 1 80 two.node.dc1.consul."], "service records")
    there.start()
    wait_until(lambda: healthy() == ["three", "two"], 30, f"both are healthy again: {healthy()}")


def test_clients(workspace):
    """dig, py-consul and HAProxy find what they look for."""
    agent = Finder(workspace, "hub").start().find()
    recorded.load(agent.client(), recorded.SETUPS["shop"])
    wait_until(lambda: len(agent.ask("catalog/service/web")[0]) == 6, 10, "the services are there")
    check_equal(sorted(agent.dig("web.service.consul")), ["10.0.0.1", "10.0.0.2"], "dig")
    check_equal(agent.dig("+tcp", "web.service.consul", "AAAA"), ["fd00::4"], "dig over TCP")
    check_equal(agent.dig("-x", "10.0.0.1"), ["alpha.node.dc1.consul."], "dig -x")
    check_equal(agent.dig("www.example.com"), [], "a name of others")

    python = workspace.root / ".venv" / "bin" / "python3"
    program = f"""
import consul
c = consul.Consul(port={agent.consul_port})
index, services = c.catalog.services()
assert "web" in services, services
index, nodes = c.health.service("web", passing=True)
assert [n["Service"]["ID"] for n in nodes] == ["web-1", "web-2", "web-6"], nodes
assert c.health.service("web", index=index, wait="300ms")[0] == index
assert c.catalog.service("db", tag="master")[1][0]["ServiceAddress"] == "192.168.7.20"
assert c.catalog.node("alpha")[1]["Node"]["Address"] == "10.0.0.1"
assert len(c.catalog.nodes()[1]) == 6
assert c.health.state("critical")[1] and c.health.node("alpha")[1] and c.health.checks("web")[1]
assert c.agent.members() and c.agent.self()["Config"]["Datacenter"] == "dc1" and c.status.leader()
print("found")
"""
    check_equal(run([python, "-c", program]).stdout, "found\n", "py-consul")

    proxy = HAProxy(workspace.directory, agent.dns_port)
    try:
        wanted = {"10.0.0.1", "10.0.0.2", "fd00::4"}
        wait_until(lambda: set(proxy.servers("srv")) == wanted, 20, f"HAProxy finds the servers: {proxy.servers('srv')}")
        wait_until(lambda: set(proxy.servers("plain")) == {"10.0.0.1", "10.0.0.2"}, 20, f"by A: {proxy.servers('plain')}")
        agent.client().execute("UPDATE consul_checks SET status = 'critical' WHERE node = 'beta' AND id = 'web-1:1'")
        wait_until(lambda: set(proxy.servers("srv")) == wanted - {"10.0.0.2"}, 30, f"one fails: {proxy.servers('srv')}")
    finally:
        proxy.close()


class HAProxy:
    """Debian's, with servers that it looks for over DNS."""

    def __init__(self, directory, port):
        self.socket = pathlib.Path(directory) / "haproxy.sock"
        configuration = pathlib.Path(directory) / "haproxy.cfg"
        configuration.write_text(f"""
global
    stats socket {self.socket}
defaults
    mode tcp
    timeout connect 1s
    timeout client 1s
    timeout server 1s
resolvers patina
    nameserver one 127.0.0.1:{port}
    accepted_payload_size 8192
    hold valid 1s
    hold obsolete 1s
    timeout resolve 1s
backend srv
    server-template srv 6 _web._tcp.service.consul resolvers patina init-addr none
backend plain
    server-template plain 6 web.service.consul:8001 resolvers patina resolve-prefer ipv4 init-addr none
""")
        self.process = subprocess.Popen(["haproxy", "-db", "-f", configuration], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def servers(self, backend):
        """The addresses that it has found."""
        try:
            with socket.socket(socket.AF_UNIX) as stream:
                stream.connect(str(self.socket))
                stream.sendall(f"show servers state {backend}\n".encode())
                text = stream.makefile().read()
        except OSError:
            return []
        lines = [line.split() for line in text.split("\n")[2:]]
        return [line[4] for line in lines if len(line) > 4 and line[4] not in ("-", "0.0.0.0")]

    def close(self):
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(10)


@nightly
def test_page(workspace):
    """A browser shows the services, and how the instances of one of them are."""
    agent = Finder(workspace, "hub").start().find()
    recorded.load(agent.client(), recorded.SETUPS["shop"])
    page = Page(workspace, f"http://127.0.0.1:{agent.consul_port}/ui/#web")
    try:
        wait_until(lambda: ">10.0.0.3:8001<" in page.text(), 60, "the page has the instances")

        def tally():
            entries = json.loads(recorded.ask(agent.consul_port, {"path": "/v1/health/service/web"}, {})[2])
            healthy = sum(all(each["Status"] == "passing" for each in entry["Checks"]) for entry in entries)
            return f"web{healthy} of {len(entries)} healthy"

        def is_shown():
            return page.value("document.querySelector('nav [aria-current]')?.textContent") == tally()

        before = tally()
        wait_until(is_shown, 60, f"the page says {before}")
        agent.cli("service", "register", "web")
        wait_until(lambda: tally() != before and is_shown(), 60, "the page counts an instance without checks that came later")
    finally:
        page.close()


def test_refusals(workspace):
    """Rubbish costs nothing and ends nothing; a token is demanded where one is set; what is missing is said."""
    agent = Finder(workspace, "hub").start().find()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as datagrams:
        for number in range(2_000):
            datagrams.sendto(workspace.random.randbytes(number % 80), ("127.0.0.1", agent.dns_port))
    check_equal(agent.dig("hub.node.consul"), ["127.0.0.1"], "the host itself, after rubbish")
    query = urllib.parse.quote('ServiceName matches "(((a{1000}){1000}){1000})"')
    status, _, content, _ = recorded.ask(agent.consul_port, {"path": f"/v1/health/state/any?filter={query}"}, {})
    check(status == 500 and "too many steps" in content, f"a pattern without bounds: {status} {content}")
    agent.check_alive("after rubbish")

    plain = Agent(workspace, "plain", lines=f'[api.consul]\naddr = "127.0.0.1:{free_ports(1)[0]}"\ntoken = "secret"').start()
    port = int(plain.configuration.read_text().split('addr = "127.0.0.1:')[-1].split('"')[0])
    check_equal(recorded.ask(port, {"path": "/v1/catalog/services"}, {})[0], 403, "without the token")
    began = time.monotonic()
    plain.terminate()
    check(time.monotonic() - began < 5, "the agent ends in time")


def test_registration(workspace):
    """Without any Consul: the agent keeps services of its host, checks them in four ways, and every host sees how they are."""
    here = Finder(workspace, "here").start()
    there = Finder(workspace, "there", [here]).start().find()
    workspace.wait_for_members([here, there])
    web, flag = Website(), workspace.directory / "flag"
    flag.touch()

    def health(name):
        return [entry["Checks"] and max((check["Status"] != "passing", check["Status"], check["Output"]) for check in entry["Checks"])
                for entry in there.ask(f"health/service/{name}")[0]]

    def seen(name, status, text=""):
        wait_until(lambda: health(name) and health(name)[0][1] == status and text in health(name)[0][2], 15,
                   f"{name} is {status}: {health(name)}\n{here.log_end()}")

    here.cli("service", "register", "web", "--port", web.port, "--tag", "blue", "--meta", "version=2", "--http", f"http://127.0.0.1:{web.port}/?a=b",
             "--interval", "1s")
    here.cli("service", "register", "port", "--tcp", f"127.0.0.1:{web.port}", "--interval", "1s", "--id", "port-1")
    here.cli("service", "register", "script", "--script", f"echo looked; test -e {flag}", "--interval", "1s")
    here.cli("service", "register", "beats", "--ttl", "3s")
    for name in ("web", "port", "script"):
        seen(name, "passing")
    seen("beats", "critical")
    here.cli("service", "report", "beats", "passing")
    seen("beats", "passing")
    check_equal(web.asked, "/?a=b", "what the check asked for")
    lines = there.cli("service", "list").stdout.splitlines()
    check_equal([line.split("\t")[:3] for line in lines], [[name, "passing", "here"] for name in ("beats", "port", "script", "web")], "the list")
    check_equal(json.loads(there.cli("service", "list", "WEB", "--json").stdout),
                {"name": "web", "health": "passing", "host": "here", "address": "127.0.0.1", "port": web.port, "tags": ["blue"]}, "as JSON")

    seen("beats", "critical", "TTL expired")
    web.status = 500
    flag.unlink()
    seen("web", "critical", "500 Output: a page")
    seen("script", "warning", "looked")
    # After a restart the agent goes on with all of them.
    here.terminate()
    web.status = 200
    flag.touch()
    here.start()
    seen("web", "passing")
    seen("script", "passing")
    here.cli("service", "deregister", "script")
    wait_until(lambda: there.ask("catalog/service/script")[0] == [], 10, "a service is gone")
    failed = here.cli("service", "deregister", "script", expect=1)
    check("Unknown service ID" in failed.stderr, failed.stderr)

    # Programs register themselves as with Consul, but for scripts.
    program = f"""
import consul
c = consul.Consul(port={here.consul_port})
assert c.agent.service.register("own", port=7, check=consul.Check.ttl("60s"))
assert c.agent.check.ttl_pass("service:own", "fine")
try:
    c.agent.service.register("bad", check=consul.Check.script(["/bin/true"], "10s"))
    raise SystemExit("a script was taken over HTTP")
except consul.ConsulException as refusal:
    assert "Scripts are disabled" in str(refusal), refusal
assert c.agent.service.maintenance("own", "true", "new disk")
"""
    run([workspace.root / ".venv" / "bin" / "python3", "-c", program])
    seen("own", "critical", "new disk")
    web.close()


def test_odd_parent(workspace):
    """An agent whose parent had signals ignored and blocked, and its outputs closed, knows how scripts end, and ends when it is told to."""
    agent = Finder(workspace, "hub")
    program = """
import os, signal, sys
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
for descriptor in range(3):
    os.close(descriptor)
os.execv(sys.argv[1], sys.argv[1:])
"""
    agent.process = subprocess.Popen(
        [sys.executable, "-c", program, str(agent.patina), "--config", str(agent.configuration), "agent"], cwd=agent.directory, start_new_session=True)
    wait_until(agent.answers, 20, "the agent answers")
    agent.find()
    for code, status in ((0, "passing"), (1, "warning"), (2, "critical")):
        agent.cli("service", "register", f"ends-{code}", "--script", f"exit {code}", "--interval", "1s")
        wait_until(lambda code=code, status=status: [entry["Checks"][-1]["Status"] for entry in agent.ask(f"health/service/ends-{code}")[0]] == [status],
                   15, f"a script that ends with {code} is {status}")
    check_equal(agent.terminate()[0], 0, "its exit code")


class Website:
    """Answers everything with one page."""

    def __init__(self):
        self.status, self.asked = 200, None
        site = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                site.asked = self.path
                self.send_response(site.status)
                self.end_headers()
                self.wfile.write(b"a page")

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.port = self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def test_resolver(workspace):
    """Names of others are passed on, over UDP and TCP, and complete the answers that lead to them."""
    resolver = Resolver()
    agent = Finder(workspace, "hub", dns=f'recursors = ["127.0.0.1:{resolver.port}"]').start().find()
    recorded.load(agent.client(), recorded.SETUPS["recursor"])
    wait_until(lambda: len(agent.ask("catalog/services")[0]) == 3, 10, "the services are there")
    report(recorded.play_dns(agent.dns_port, "recursor"))
    check_equal(agent.dig("+tcp", "www.example.org"), ["203.0.113.7"], "over TCP")
    resolver.close()


class Resolver:
    """Knows names of example.org, and says of all others that there are none; or refuses to say anything."""

    def __init__(self, refuses=False):
        self.refuses = refuses
        (self.port,) = free_ports(1)
        self.datagrams = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.datagrams.bind(("127.0.0.1", self.port))
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.serve_datagrams, daemon=True).start()
        threading.Thread(target=self.serve_streams, daemon=True).start()

    def serve_datagrams(self):
        while True:
            try:
                packet, sender = self.datagrams.recvfrom(4096)
            except OSError:
                return
            self.datagrams.sendto(self.answer(packet), sender)

    def serve_streams(self):
        while True:
            try:
                stream, _ = self.listener.accept()
            except OSError:
                return
            with stream:
                answer = self.answer(stream.recv(4096)[2:])
                stream.sendall(struct.pack("!H", len(answer)) + answer)

    def answer(self, packet):
        name, end = recorded.dns_name(packet, 12)
        question = packet[12:end + 4]

        def record(owner, kind, data):
            return owner + struct.pack("!2HIH", kind, 1, 300, len(data)) + data

        def encoded(text):
            return b"".join(bytes([len(label)]) + label.encode() for label in text.split(".")) + b"\0"

        records = []
        if name == "alias.example.org.":
            records = [record(b"\xc0\x0c", 5, encoded("real.example.org")), record(encoded("real.example.org"), 1, socket.inet_aton("203.0.113.8"))]
        elif name.endswith(".example.org."):
            records = [record(b"\xc0\x0c", 1, socket.inet_aton("203.0.113.7"))]
        flags = 0x8180 if records else 0x8183
        if self.refuses:
            records, flags = [], 0x8185
        return packet[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + question + b"".join(records)

    def close(self):
        self.datagrams.close()
        self.listener.close()
