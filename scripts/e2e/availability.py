"""Service discovery says "no instance" only when it knows: on a new, restarted or isolated host, and after a host was rebuilt or left."""

import collections
import json
import shutil
import signal
import socket
import struct
import threading
import time

import recorded
from consul import Consul
from harness import check, check_equal, wait_until
from services import Finder

# One template uses the catalog, and one joins the members table.
SERVICE_TEMPLATE = """<% for instance in service("web") { %><%= instance.node %> <% } %>"""
TEMPLATE = """<% for row in sql(`SELECT s.node FROM consul_services AS s JOIN __patina_members AS m ON m.host = s.node
    WHERE s.name = 'web' AND m.state = 'alive' ORDER BY 1`) { %><%= row.node %> <% } %>"""


class DiscoveryAgent(Finder):
    """An agent that is asked for the service `web` through DNS, the Consul API and a template."""

    def __init__(self, workspace, name, bootstrap=(), gossip="", schema="", template=TEMPLATE):
        super().__init__(workspace, name, bootstrap, schema=schema)
        self.output = self.directory / "upstream"
        (self.directory / "upstream.rhai").write_text(template)
        self.configure("gossip", gossip)
        self.edit("[api.dns]\n", f'[[template]]\nsource = "{self.directory}/upstream.rhai"\ndestination = "{self.output}"\n[api.dns]\n')

    def get(self, path):
        return recorded.ask(self.consul_port, {"path": f"/v1/{path}"}, {})[:3]

    def api(self):
        """The number of healthy instances, or "error"."""
        try:
            status, _, content = self.get("health/service/web?passing")
        except OSError:
            return "error"
        if status != 200:
            return "error"
        entries = json.loads(content)
        return len(entries) if all(entry["Node"]["Address"] for entry in entries) else "no address"

    def dns(self):
        """The number of SRV records, or "error"."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.settimeout(1)
            client.connect(("127.0.0.1", self.dns_port))
            try:
                client.send(struct.pack("!6H", 1, 0, 1, 0, 0, 0) + b"\3web\7service\6consul\0" + struct.pack("!2H", 33, 1))
                _, flags, _, answers = struct.unpack("!4H", client.recv(512)[:8])
            except OSError:
                return "error"
        return "error" if flags & 15 == 2 else answers

    def template(self):
        """The number of servers in the file, or "error" if there is no file."""
        return len(self.output.read_text().split()) if self.output.exists() else "error"

    def answers_now(self):
        return [self.api(), self.dns(), self.template()]

    def wait_for(self, expected, seconds=20):
        wait_until(lambda: self.answers_now() == expected, seconds, f"{self.name} answers {expected}\n{self.log_end()}")

    def is_ready(self):
        return self.client().request("GET", "/v1/ready").status == 200

    def wait_until_ready(self):
        wait_until(self.is_ready, 20, f"{self.name} is ready\n{self.log_end()}", pause=0.005)
        return self

    def register(self):
        self.cli("service", "register", "web", "--port", "80")


class Poller:
    """Collects all answers of some hosts while it is open."""

    def __init__(self, *hosts):
        self.hosts, self.seen, self.done = hosts, collections.defaultdict(set), threading.Event()
        self.thread = threading.Thread(target=self.poll, daemon=True)

    def poll(self):
        while not self.done.wait(0.02):
            for host in self.hosts:
                for way, answer in zip(("API", "DNS", "template"), host.answers_now(), strict=True):
                    self.seen[answer].add(f"{host.name} {way}")

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.done.set()
        self.thread.join()

    def check_only(self, *allowed):
        wrong = {answer: ways for answer, ways in self.seen.items() if answer not in allowed}
        check(self.seen and not wrong, f"answers other than {allowed}: {wrong}")


def cluster(workspace, count, **options):
    hosts = []
    for name in ("one", "two", "three", "four")[:count]:
        hosts.append(DiscoveryAgent(workspace, name, hosts[:1], **options).start().wait_until_ready())
    workspace.wait_for_members(hosts)
    return hosts


def send(hosts, number):
    for host in hosts:
        host.process.send_signal(number)


def test_new_and_restarted_host(workspace):
    """A host that has never synced gives errors, also after it served alone. A restarted one serves what it last knew, but is not ready."""
    (first,) = cluster(workspace, 1)
    first.register()
    second = DiscoveryAgent(workspace, "two").start().wait_until_ready()
    second.wait_for([0, 0, 0])
    second.terminate()
    second.output.unlink()
    second.edit("bootstrap = []", f'bootstrap = ["127.0.0.1:{first.gossip_port}"]')
    send([first], signal.SIGSTOP)
    with Poller(second) as poller:
        second.start()
        time.sleep(1.5)
        check_equal([*second.answers_now(), second.is_ready()], ["error"] * 3 + [False], "a host without a peer")
        status, headers, content = second.get("catalog/services")
        check_equal([status, headers.get("x-consul-knownleader"), content], [500, "false", "No cluster leader"], "its error")
        check("has not synced" in second.cli("service", "list", expect=1).stderr, "`patina service list` does not say why it fails")
        second.cli("service", "register", "local")
        check_equal(list(second.ask("agent/services")[0]), ["local"], "the routes of the local agent")
        send([first], signal.SIGCONT)
        second.wait_until_ready()
        check_equal([second.api(), second.dns()], [1, 1], "the answers as soon as it is ready")
        second.wait_for([1, 1, 1])
        second.kill()
        send([first], signal.SIGSTOP)
        second.start().wait_for([1, 1, 1])
        time.sleep(1)
        check_equal([*second.answers_now(), second.is_ready()], [1, 1, 1, False], "a restarted host without a peer")
        send([first], signal.SIGCONT)
        second.wait_until_ready()
    poller.check_only("error", 1)


def test_first_hosts(workspace):
    """A host whose bootstrap list names only itself serves at once. Empty hosts serve when they meet, and are ready with the schema."""
    alone = DiscoveryAgent(workspace, "alone", schema="CREATE TABLE flags (name TEXT NOT NULL PRIMARY KEY);")
    alone.edit("bootstrap = []", f'bootstrap = ["localhost:{alone.gossip_port}"]')
    alone.start().wait_for([0, 0, 0], 5)
    alone.client().execute("INSERT INTO flags VALUES ('a')")
    bare = DiscoveryAgent(workspace, "bare", [alone]).start()
    bare.wait_for([0, 0, 0])
    wait_until(lambda: bare.client().request("GET", "/v1/status").json["waiting_for_schema"], 10, "a row waits for its table")
    time.sleep(1)
    check(not bare.is_ready(), "a host is ready although its rows wait for a table")
    shutil.copy(alone.directory / "schema.sql", bare.directory)
    bare.cli("reload")
    check_equal(bare.wait_until_ready().client().query("SELECT name FROM flags"), [["a"]], "the rows of a host that is ready")
    left = DiscoveryAgent(workspace, "left")
    right = DiscoveryAgent(workspace, "right", [left])
    left.edit("bootstrap = []", f'bootstrap = ["127.0.0.1:{right.gossip_port}"]')
    for host in (left.start(), right.start()):
        host.wait_until_ready().wait_for([0, 0, 0])


def test_rolling_restart(workspace):
    """No host answers without instances while all restart in turn. A host that left vanishes from the catalog, also after a restart."""
    hosts = cluster(workspace, 3, gossip="restart_secs = 1", template=SERVICE_TEMPLATE)
    for host in hosts[1:]:
        host.register()
    for host in hosts:
        host.wait_for([2, 2, 2])
    with Poller(*hosts) as poller:
        for host in hosts:
            host.terminate()
            host.start().wait_until_ready()
            workspace.wait_for_members(hosts)
    poller.check_only("error", 1, 2)
    hosts[2].terminate()
    for is_restart in (False, True):
        if is_restart:
            hosts[0].terminate()
            hosts[0].start().wait_until_ready()
        for path in ("catalog/service/web", "health/service/web"):
            wait_until(lambda path=path: len(hosts[0].ask(path)[0]) == 1, 5, f"{path} omits the host that left")
        check_equal([hosts[0].dig("three.node.consul"), hosts[0].ask("health/node/three")[0]], [[], []], "the host that left")


def test_isolation(workspace):
    """A host that loses all peers serves the last known instances, then errors, and then accepts the loss. It recovers without a gap."""
    observer, *others = cluster(workspace, 3, gossip="isolation_last_known_secs = 25\nisolation_error_secs = 3")
    others[0].register()
    observer.wait_for([1, 1, 1])

    def contact():
        headers = observer.get("catalog/services")[1]
        return headers["x-consul-knownleader"], int(headers["x-consul-lastcontact"]) > 1_000

    def details():
        return observer.client().request("GET", "/v1/ready?details=true").json

    with Poller(observer) as poller:
        send(others, signal.SIGSTOP)
        wait_until(lambda: details()["isolated"], 24, f"it is isolated\n{observer.log_end()}")
        check_equal(contact(), ("false", True), "KnownLeader and LastContact")
        check("may be isolated" in str(observer.client().request("GET", "/v1/status").json["problems"]), "the status omits the isolation")
        wait_until(lambda: "may be isolated" in observer.cli("status").stdout, 5, "`patina status` shows the isolation")
        send(others, signal.SIGCONT)
        wait_until(lambda: not details()["members_in_doubt"], 30, f"it has recovered\n{observer.log_end()}")
        check_equal(contact(), ("true", False), "KnownLeader and LastContact after the recovery")
        send(others, signal.SIGSTOP)
        observer.wait_for(["error", "error", 1], 35)
    poller.check_only("error", 1)
    observer.wait_for([0, 0, 0])


def test_rebuilt_host(workspace):
    """A single dead host drops out. An empty host with its name and address does not bring its services back at any moment."""
    *observers, old = cluster(workspace, 3)
    old.register()
    observers[0].wait_for([1, 1, 1])
    old.kill()
    for observer in observers:
        observer.wait_for([0, 0, 0], 15)
    for path in [*old.directory.glob("patina.db*"), old.output]:
        path.unlink(missing_ok=True)
    with Poller(*observers, old) as poller:
        old.start().wait_until_ready()
        query = "SELECT count(*) FROM __patina_members WHERE host = 'three' AND state = 'alive'"
        wait_until(lambda: observers[0].client().scalar(query) == 1, 20, "the new host has its name")
        time.sleep(0.3)
    poller.check_only("error", 0)
    old.register()
    observers[0].wait_for([1, 1, 1])


def test_dead_consul_agent(workspace):
    """While the Consul agent behind the bridge cannot be read, its host has a health problem and its services are critical."""
    consul = Consul()
    consul.register("web")
    bridge = f'[consul]\nsync = true\ncritical_after_secs = 1\n[consul.client]\naddress = "127.0.0.1:{consul.port}"'
    agent = Finder(workspace, "hub", dns=bridge).start().find()

    def state():
        problems = agent.client().request("GET", "/v1/status").json["problems"]
        return len(agent.ask("health/service/web?passing")[0]), any("Consul agent cannot be read" in text for text in problems)

    for mode, expected in (("sound", (1, False)), ("broken", (0, True)), ("sound", (1, False))):
        consul.mode = mode
        wait_until(lambda expected=expected: state() == expected, 15, f"{expected} while Consul is {mode}\n{agent.log_end()}")
    consul.close()
