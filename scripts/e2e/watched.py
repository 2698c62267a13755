"""Three hosts with an agent each, and Debian's Prometheus at their switch with the rules of the package."""

import concurrent.futures
import contextlib
import ctypes
import http.client
import os
import re
import shutil
import socket
import subprocess
import urllib.parse
from collections.abc import Iterator
from typing import Any

from harness import SCHEMA, Client, Failure, Workspace, check, check_equal, run, wait_until
from namespaces import Daemon, Host, Network
from support import nightly_dependency

DATABASE = "/var/lib/patina/state.db"
# For each thing that is waited for; it bounds a test that hangs.
PATIENCE = 60
CLONE_NEWNET = 0x4000_0000

CONFIGURATION = """
[db]
path = "{database}"
schema_paths = ["{folder}/schema.sql"]
[api]
bind_addr = "127.0.0.1:8080"
cluster_page = true
[admin]
uds_path = "/run/admin.sock"
[log]
colors = false
[telemetry.prometheus]
bind_addr = "{address}:9090"
[gossip]
bind_addr = "{address}:4001"
bootstrap = ["10.0.0.1:4001", "10.0.0.2:4001"]
region = "{region}"
[gossip.tls]
cert_file = "{folder}/server_cert.pem"
key_file = "{folder}/server_key.pem"
ca_file = "/.shared/ca_cert.pem"
[troubles]
{troubles}
"""

PROMETHEUS = """
global: {{scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}}
rule_files: [alerts.yml]
scrape_configs: [{{job_name: patina, static_configs: [{{targets: {targets}}}]}}]
"""


def socket_beside(process: int) -> socket.socket:
    """A socket in the network of a process. A thread of its own goes there, so that this one stays where it is."""

    def make() -> socket.socket:
        with open(f"/proc/{process}/ns/net") as network:
            check_equal(ctypes.CDLL(None).setns(network.fileno(), CLONE_NEWNET), 0, "entering the network of a host")
        return socket.socket()

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(make).result()


@contextlib.contextmanager
def client_beside(process: int, port: int) -> Iterator[Client]:
    """A client of a port at loopback in the network of a process."""
    with contextlib.closing(Client(port)) as client:
        client.connection.sock = socket_beside(process)
        client.connection.sock.settimeout(PATIENCE)
        client.connection.sock.connect(("127.0.0.1", port))
        # Another connection would be made in this machine's network.
        client.connection.auto_open = 0
        yield client


class Member:
    """An agent at its host. Its files are in `folder`, which the host has as `inside`."""

    def __init__(self, cluster: "Watched", host: Host) -> None:
        self.cluster, self.host, self.name = cluster, host, host.name
        self.folder, self.inside = cluster.network.shared / host.name, f"/.shared/{host.name}"
        self.instance = f"{host.address}:9090"
        self.folder.mkdir()
        (self.folder / "schema.sql").write_text(SCHEMA)
        self.certify(host.address)
        host.shell("mkdir /var/lib/patina; mount -t tmpfs -o size=1g tmpfs /var/lib/patina")
        self.daemon: Daemon | None = None

    def certify(self, address: str, before: tuple[str, ...] = ()) -> None:
        """Gives it a new certificate and key. `before`: words before the command."""
        for name in ("server_cert.pem", "server_key.pem"):
            (self.folder / name).unlink(missing_ok=True)
        authority = ["--ca-key", "../ca_key.pem", "--ca-cert", "../ca_cert.pem"]
        run([*before, self.cluster.workspace.patina, "tls", "server", "generate", address, *authority], cwd=self.folder)

    def start(self, troubles: str = "", before: tuple[str, ...] = ()) -> None:
        region = "west" if self.host.number < 3 else "east"
        text = CONFIGURATION.format(database=DATABASE, folder=self.inside, address=self.host.address, region=region, troubles=troubles)
        (self.folder / "config.toml").write_text(text)
        script = f'exec "$@" /.shared/patina --config {self.inside}/config.toml agent >>{self.inside}/log 2>&1'
        self.daemon = Daemon(self.host.spawn("sh", "-c", script, "sh", *before))

    def cli(self, *arguments: str) -> str:
        return self.host.run("/.shared/patina", "--config", f"{self.inside}/config.toml", *arguments).stdout

    def get(self, path: str) -> dict[str, Any]:
        with client_beside(self.host.process, 8080) as client:
            answer = client.request("GET", path)
        check_equal(answer.status, 200, f"{path} at {self.name}")
        return answer.json

    def execute(self, statement: str) -> None:
        with client_beside(self.host.process, 8080) as client:
            client.execute(statement)

    def scalar(self, statement: str) -> object:
        with client_beside(self.host.process, 8080) as client:
            return client.scalar(statement)

    def is_among_all(self) -> bool:
        with contextlib.suppress(ConnectionError):
            status = self.get("/v1/status")
            return status["members"] == 3 and status["caught_up"]
        return False

    def log(self) -> str:
        return (self.folder / "log").read_text(errors="replace") if (self.folder / "log").exists() else ""

    def logged(self, beginning: str, kind: str = r"\w+") -> list[str]:
        """The lines of the log about troubles of a kind whose message begins so."""
        return [line for line in self.log().splitlines() if f": {beginning}" in line and re.search(rf"\bkind={kind}\b", line)]


class Watched:
    """Prometheus starts first, because it takes some seconds to begin; the agents are started by `start`."""

    def __init__(self, workspace: Workspace, network: Network) -> None:
        self.workspace, self.network = workspace, network
        folder = workspace.directory / "prometheus"
        folder.mkdir()
        rules = (workspace.root / "packaging/monitoring/alerts.yml").read_text()
        (folder / "alerts.yml").write_text(re.sub(r"(?m)^( +for:) \w+$", r"\1 500ms", rules))
        (folder / "prometheus.yml").write_text(PROMETHEUS.format(targets=[f"10.0.0.{number}:9090" for number in (1, 2, 3)]))
        options = [f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data", "--web.listen-address=127.0.0.1:9090"]
        network.at_switch("ip link set lo up")
        network.spawn(["nsenter", f"--target={network.switch}", "--net", "prometheus", *options], stdout=subprocess.DEVNULL)
        try:
            os.link(workspace.patina, network.shared / "patina")
        except OSError:
            shutil.copy(workspace.patina, network.shared / "patina")
        # Old enough to have issued a certificate that is about to expire.
        run(["faketime", "-f", "-400d", workspace.patina, "tls", "ca", "generate"], cwd=network.shared)
        self.members = [Member(self, network.add()) for _ in range(3)]
        # Troubles are caused at the last, and looked at from the first.
        self.first, self.last = self.members[0], self.members[-1]

    def start(self, troubles: str = "", before: tuple[str, ...] = ()) -> None:
        """Both are for the last agent: keys, and words before its command. Returns when all have met, none with a trouble."""
        for member in self.members:
            member.start(*((troubles, before) if member is self.last else ()))
        for member in self.members:
            wait_until(member.is_among_all, PATIENCE, f"{member.name} has met the others", pause=0.1)
        for member in self.members:
            check_equal(member.get("/v1/status")["problems"], [], f"problems of {member.name} after its start")
            check_equal(member.logged("health problem: "), [], f"troubles of {member.name} at its start")
            check("transport error" not in member.log(), f"{member.name} logs an error although all is well")

    def query(self, expression: str) -> list[dict[str, Any]]:
        """What Prometheus has; nothing while it starts."""
        with contextlib.suppress(ConnectionError, http.client.HTTPException), client_beside(self.network.switch, 9090) as client:
            answer = client.request("GET", f"/api/v1/query?{urllib.parse.urlencode({'query': expression})}")
            check(answer.status in (200, 503), f"Prometheus refuses {expression}: {answer.text}")
            return answer.json["data"]["result"] if answer.status == 200 else []
        return []

    def wait_for_alert(self, name: str, member: Member | None) -> None:
        """`member`: whom it names; None for an alert about the whole cluster."""
        firing = f'ALERTS{{alertname="{name}", alertstate="firing", instance="{member.instance if member else ""}"}}'
        wait_until(lambda: self.query(firing), PATIENCE, f"{name} fires", pause=0.2)

    def alerts_so_far(self) -> set[str]:
        return {each["metric"]["alertname"] for each in self.query("count_over_time(ALERTS[1h])")}


@contextlib.contextmanager
def watched(workspace: Workspace) -> Iterator[Watched]:
    nightly_dependency("prometheus")
    with contextlib.closing(Network(workspace.directory / "hosts", 0)) as network:
        cluster = Watched(workspace, network)
        try:
            yield cluster
        except Failure as failure:
            logs = "".join(f"\n--- end of the log of {member.name}\n{member.log()[-2000:]}" for member in cluster.members)
            raise Failure(f"{failure}{logs}") from None
