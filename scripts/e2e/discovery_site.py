"""A cluster on isolated hosts, with the real programs that use Consul. No program can reach anything but these hosts."""

import collections
import contextlib
import json
import os
import pathlib
import shutil

from harness import Failure, check, wait_until
from namespaces import Network

PROGRAMS = "/.shared"
GOSSIP_PORT = 4001
PROXY_PORTS = (8000, 8001)
# No host has this link-layer address, so packets that are routed to it vanish without an error, as at a firewall.
NOWHERE = "10.0.0.250"

CATALOGUE = 'consulCatalog: {watch: true, exposedByDefault: false, endpoint: {address: "127.0.0.1:8500"}}'
TRAEFIK = """
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints: {web: {address: "127.0.0.1:8000"}}
providers:
  providersThrottleDuration: 100ms
  %s
"""


class Site:
    """Hosts with agents whose bootstrap lists name the first hosts."""

    def __init__(self, workspace, network):
        self.network, self.hosts, self.agents = network, network.hosts, {}
        installed = pathlib.Path(os.environ.get("PATINA_TEST_PROGRAMS", workspace.root / ".venv/programs"))
        programs = {name: installed / name / "bin" / name for name in ("consul", "nomad", "traefik")}
        programs |= {"patina": workspace.patina, "probe.py": pathlib.Path(__file__).with_name("discovery_probe.py")}
        for name, path in programs.items():
            check(path.exists(), f"{path} is missing: run `make test-consul-programs`")
            try:
                os.link(path, network.shared / name)
            except OSError:
                shutil.copy(path, network.shared / name)

    def configure(self, host, extra="", listen="127.0.0.1", known=2, schema=None):
        """`listen` is the address of the Consul API and DNS, and `known` the number of hosts in the bootstrap list."""
        bootstrap = [f"10.0.0.{number + 1}:{GOSSIP_PORT}" for number in range(known)]
        host.write("/etc/patina/config.toml", f"""
[db]
path = "/var/lib/patina/state.db"
schema_paths = {json.dumps([schema] if schema else [])}
[admin]
uds_path = "/run/patina.sock"
[api]
bind_addr = "127.0.0.1:8080"
[api.consul]
addr = "{listen}:8500"
[api.dns]
addr = "{listen}:8600"
[gossip]
bind_addr = "{host.address}:{GOSSIP_PORT}"
bootstrap = {json.dumps(bootstrap)}
plaintext = true
{extra}""")
        host.shell("mkdir -p /var/lib/patina")

    def launch(self, host):
        self.agents[host] = host.daemon(f"{PROGRAMS}/patina", "--config", "/etc/patina/config.toml", "agent")

    def start(self, *hosts):
        """Starts agents and waits for /v1/ready, as a rolling restart does."""
        for host in hosts:
            self.launch(host)
        for host in hosts:
            wait_until(lambda host=host: self.get(host, 8080, "/v1/ready"), 30, f"{host.name} is ready")

    def get(self, host, port, path="/"):
        """The body of a successful response, or None."""
        name = "web.test" if port in PROXY_PORTS else "127.0.0.1"
        done = host.run("curl", "-sf", "-m", "5", "-H", f"Host: {name}", f"http://127.0.0.1:{port}{path}", expect=None)
        return done.stdout if done.returncode == 0 else None

    def consul(self, host, *arguments, **options):
        return host.run("env", "CHECKPOINT_DISABLE=1", f"{PROGRAMS}/consul", *arguments, **options)

    def register(self, host, **service):
        host.run("curl", "-sSf", "-X", "PUT", "-d", json.dumps(service), "http://127.0.0.1:8500/v1/agent/service/register")

    def nginx(self, host, name, http):
        host.write(f"/etc/{name}.conf", f"pid /run/{name}.pid;\nerror_log stderr;\nevents {{}}\nhttp {{ access_log off; {http} }}\n")
        return host.daemon("nginx", "-c", f"/etc/{name}.conf", "-e", "stderr", "-g", "daemon off;")

    def backend(self, host, **fields):
        """Starts a web server that answers with its host's name, and registers it as `web` with an HTTP check."""
        self.nginx(host, "backend", f"server {{ listen 9000; return 200 {host.name}; }}")
        wait_until(lambda: self.get(host, 9000), 10, f"the backend at {host.name} answers")
        self.register(host, Name="web", Port=9000, Check={"HTTP": "http://127.0.0.1:9000/", "Interval": "2s"}, **fields)

    def traefik(self, host, provider):
        host.write("/etc/traefik.yml", TRAEFIK % provider)
        return host.daemon(f"{PROGRAMS}/traefik", "--configfile", "/etc/traefik.yml")

    def backends_reached(self, host, port, requests):
        """How many of some requests through a proxy each backend answered."""
        urls = [f"http://127.0.0.1:{port}/"] * requests
        return collections.Counter(host.run("curl", "-s", "-H", "Host: web.test", "-w", "\n", *urls, expect=None).stdout.splitlines())

    def probe(self, host, name, *arguments):
        """Starts discovery_probe.py, and returns the file of its outcomes."""
        path = self.network.shared / f"{name}-at-{host.name}.outcomes"
        path.touch()
        host.daemon("python3", f"{PROGRAMS}/probe.py", f"{PROGRAMS}/{path.name}", *arguments)
        return path

    @contextlib.contextmanager
    def gossip_blocked(self, *blocked, among=None):
        """Drops the gossip between some hosts and all others, or the others `among` a list, and nothing else."""
        hosts = among or self.hosts

        def rules(verb, host):
            across = [other for other in hosts if (other in blocked) != (host in blocked)]
            return "\n".join(f"ip rule {verb} ipproto udp dport {GOSSIP_PORT} to {other.address} table 100" for other in across)

        for host in hosts:
            host.shell(f"""
                ip neighbour replace {NOWHERE} lladdr 02:00:00:00:00:fa dev eth0
                ip route replace default via {NOWHERE} table 100
                {rules("add", host)}""")
        yield
        for host in hosts:
            host.shell(rules("del", host))

    def limit_gossip(self, host, rate):
        """Limits the rate of the UDP packets that a host receives."""
        self.network.at_switch(f"""set -e
            tc qdisc add dev {host.name} root handle 1: htb
            tc class add dev {host.name} parent 1: classid 1:1 htb rate {rate}
            tc qdisc add dev {host.name} parent 1:1 tbf rate {rate} burst 16k latency 200ms
            tc filter add dev {host.name} parent 1: protocol ip u32 match ip protocol 17 0xff flowid 1:1""")


@contextlib.contextmanager
def site(workspace, count):
    check(os.geteuid() == 0, "only root can make isolated hosts")
    network = Network(workspace.directory / "hosts", count)
    try:
        yield Site(workspace, network)
    except Failure as failure:
        raise Failure(f"{failure}\n{network.logs()}") from None
    finally:
        network.close()
