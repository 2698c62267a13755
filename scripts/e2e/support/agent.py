"""Agents as child processes."""

import contextlib
import hashlib
import http.client
import json
import os
import pathlib
import signal
import sqlite3
import subprocess
import time
import tomllib
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, Self

from .checks import Failure, check, check_equal, run, wait_until
from .client import Client
from .machine import free_ports, listening_ports

if TYPE_CHECKING:
    from .workspace import Workspace

SCHEMA = """
CREATE TABLE rows (
    id INTEGER NOT NULL PRIMARY KEY,
    node TEXT NOT NULL DEFAULT '',
    number INTEGER NOT NULL DEFAULT 0,
    payload TEXT NOT NULL DEFAULT ''
);
CREATE TABLE shared (
    name TEXT NOT NULL PRIMARY KEY,
    value INTEGER,
    ratio REAL,
    data BLOB
);
CREATE INDEX rows_node ON rows (node);
"""
# Generous, because several tests share each core.
START_SECONDS = 60
FURTHER_LISTENERS = (("api", "consul"), ("api", "dns"), ("api", "pg"), ("telemetry", "prometheus"))
CRASH_SIGNALS = {signal.SIGILL, signal.SIGSEGV, signal.SIGABRT, signal.SIGTRAP, signal.SIGBUS}


def build_refusing_library(path: pathlib.Path) -> None:
    run(["clang", "-shared", "-fPIC", "-O1", "-o", path, pathlib.Path(__file__).parents[1] / "refusing.c"])


class Authority:
    """A certificate authority made with the command line under test."""

    def __init__(self, patina: pathlib.Path, directory: pathlib.Path) -> None:
        self.patina = patina
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        run([patina, "tls", "ca", "generate"], cwd=self.directory)

    def issue(self, directory: pathlib.Path) -> None:
        """Writes a server and a client certificate for 127.0.0.1 into the directory."""
        authority = ["--ca-key", str(self.directory / "ca_key.pem"), "--ca-cert", str(self.directory / "ca_cert.pem")]
        run([self.patina, "tls", "server", "generate", "127.0.0.1", *authority], cwd=directory)
        run([self.patina, "tls", "client", "generate", *authority], cwd=directory)


class Agent:
    """One agent, as a child process with a directory, configuration and log of its own."""

    # For tests that cause crashes on purpose.
    may_crash = False
    # For tests that make a subscription miss a change on purpose.
    may_repair_results = False

    def __init__(
        self, workspace: "Workspace", name: str, bootstrap: Iterable["Agent"] = (), authority: Authority | None = None,
        schema: str = SCHEMA, lines: str = "", options: Iterable[str] = (),
    ) -> None:
        self._register(workspace, name, workspace.directory / name)
        self.options += options
        self.directory.mkdir()
        (self.directory / "schema.sql").write_text(schema)
        self.write_configuration(bootstrap, authority, lines)

    def _register(self, workspace: "Workspace", name: str, directory: pathlib.Path) -> None:
        """Chooses paths and ports, and makes the workspace responsible for the process."""
        self.patina = workspace.patina
        self.name = name
        self.directory = directory
        self.gossip_port, self.api_port = free_ports(2)
        self.database = directory / "patina.db"
        self.log = directory / "agent.log"
        self.admin = directory / "admin.sock"
        self.configuration = directory / "config.toml"
        self.process: subprocess.Popen[bytes] | None = None
        self._earlier_processes: list[subprocess.Popen[bytes]] = []
        self._killed_processes: list[subprocess.Popen[bytes]] = []
        # The options of the command `agent`.
        self.options: list[str] = []
        self.environment: dict[str, str] = {}
        # A command that runs the agent, such as `prlimit` with its options.
        self.prefix: list[str] = []
        # The configured ports that the agent will refuse to open. `start` waits for all others.
        self.closed_ports: set[int] = set()
        workspace.agents.append(self)

    @property
    def started_process(self) -> subprocess.Popen[bytes]:
        if self.process is None:
            raise Failure(f"{self.name} was never started")
        return self.process

    def refusing(self) -> pathlib.Path:
        """Returns a file whose letters select the system calls that fail for this agent; see refusing.c."""
        library, letters = self.directory / "refusing.so", self.directory / "refused"
        build_refusing_library(library)
        self.environment = {"LD_PRELOAD": str(library), "PATINA_REFUSALS": str(letters)}
        return letters

    def write_configuration(self, bootstrap: Iterable["Agent"], authority: Authority | None, lines: str = "") -> None:
        security = "plaintext = true"
        if authority:
            authority.issue(self.directory)
            security = f"""
[gossip.tls]
cert_file = "{self.directory}/server_cert.pem"
key_file = "{self.directory}/server_key.pem"
ca_file = "{authority.directory}/ca_cert.pem"
[gossip.tls.client]
cert_file = "{self.directory}/client_cert.pem"
key_file = "{self.directory}/client_key.pem"
"""
        known = ", ".join(f'"127.0.0.1:{agent.gossip_port}"' for agent in bootstrap)
        self.configuration.write_text(f"""
[db]
path = "{self.database}"
schema_paths = ["{self.directory}/schema.sql"]
[api]
bind_addr = "127.0.0.1:{self.api_port}"
[admin]
uds_path = "{self.admin}"
[log]
colors = false
[gossip]
bind_addr = "127.0.0.1:{self.gossip_port}"
bootstrap = [{known}]
{security}
{lines}
""")

    def edit(self, old: str, new: str) -> None:
        """Replaces text that the configuration must contain."""
        text = self.configuration.read_text()
        check(old in text, f"the configuration of {self.name} has no {old!r}")
        self.configuration.write_text(text.replace(old, new))

    def configure(self, table: str, *lines: str) -> None:
        """Adds lines to a table of the configuration, and adds the table if it is missing."""
        header, text = f"[{table}]\n", self.configuration.read_text()
        if header not in text:
            self.configuration.write_text(f"{text}\n{header}")
        self.edit(header, header + "".join(f"{line}\n" for line in lines))

    def add_listener(self, table: str, key: str) -> int:
        """Configures a further listener on a free port, and returns the port."""
        (port,) = free_ports(1)
        self.configure(table, f'{key} = "127.0.0.1:{port}"')
        return port

    def start(self, wait: bool = True) -> Self:
        command = [*self.prefix, str(self.patina), "--config", str(self.configuration), "agent", *self.options]
        if self.process:
            self._earlier_processes.append(self.process)
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory, start_new_session=True,
                env={**os.environ, **self.environment})
        if wait:
            wait_until(self.answers, START_SECONDS, f"{self.name} answers over HTTP\n{self.log_end()}")
        return self

    def answers(self) -> bool:
        """True once the HTTP API responds and the further listeners are open, whether or not the agent is healthy."""
        if self.started_process.poll() is not None:
            raise Failure(f"{self.name} exited {self.started_process.returncode}\n{self.log_end()}")
        try:
            self.client(timeout=2).request("GET", "/v1/health")
            return self._further_ports() - self.closed_ports <= listening_ports(self.started_process.pid)
        except (OSError, http.client.HTTPException):
            return False

    def _further_ports(self) -> set[int]:
        """The TCP ports of the listeners that open after the HTTP API."""
        try:
            settings = tomllib.loads(self.configuration.read_text())
        except (OSError, ValueError):
            # Some tests configure the agent through its environment, or with a file in another encoding.
            return set()
        tables: list[Any] = []
        for section, name in FURTHER_LISTENERS:
            value = settings.get(section, {}).get(name, [])
            tables += value if isinstance(value, list) else [value]
        addresses = (str(table.get("addr", table.get("bind_addr", ""))) for table in tables if isinstance(table, dict))
        return {int(port) for address in addresses if (port := address.rpartition(":")[2]).isdigit()} - {0}

    def client(self, timeout: float = 30) -> Client:
        return Client(self.api_port, timeout)

    def kill(self) -> None:
        """Ends the agent with SIGKILL. A SIGKILL that is sent in any other way counts as a crash."""
        if self.started_process.poll() is None:
            self._killed_processes.append(self.started_process)
        self.started_process.send_signal(signal.SIGKILL)
        self.started_process.wait(10)

    def terminate(self, seconds: float = 10) -> tuple[int, float]:
        """Asks the agent to leave, waits, and returns its exit code and how long it took."""
        began = time.monotonic()
        self.started_process.send_signal(signal.SIGTERM)
        try:
            code = self.started_process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.name} still runs {seconds} s after SIGTERM\n{self.log_end()}") from None
        return code, time.monotonic() - began

    def cli(self, *arguments: object, expect: int | None = 0, timeout: float = 60) -> subprocess.CompletedProcess[str]:
        return run([self.patina, "--config", self.configuration, *arguments], timeout=timeout, expect=expect)

    def members(self) -> list[Any]:
        """What `patina cluster members` prints: one JSON document per member."""
        text = self.cli("cluster", "members").stdout
        decoder, members = json.JSONDecoder(), []
        while text.strip():
            value, end = decoder.raw_decode(text.lstrip())
            members.append(value)
            text = text.lstrip()[end:]
        return members

    def dump(self) -> bytes:
        """The bytes of all user tables, sorted, as another process reads them from the file."""
        with contextlib.closing(self.open()) as connection:
            connection.execute("BEGIN")
            parts = []
            for table, key in (("rows", "id"), ("shared", "name")):
                for row in connection.execute(f"SELECT * FROM {table} ORDER BY {key}"):
                    parts.append(f"{table} {row!r}\n")
            return "".join(parts).encode()

    def open(self) -> sqlite3.Connection:
        """A read-only connection to the database file."""
        return sqlite3.connect(f"file:{self.database}?mode=ro", uri=True, timeout=10, isolation_level=None)

    def log_text(self) -> str:
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def log_end(self, characters: int = 2500) -> str:
        return f"--- end of the log of {self.name}\n{self.log_text()[-characters:]}"

    def resident_bytes(self, kind: str = "VmRSS") -> int:
        """The resident memory. `RssAnon` leaves out file pages, which the kernel can reclaim."""
        for line in pathlib.Path(f"/proc/{self.started_process.pid}/status").read_text().splitlines():
            if line.startswith(f"{kind}:"):
                return int(line.split()[1]) * 1024
        raise Failure(f"{self.name} has no resident size: it does not run")

    def check_no_crash(self) -> None:
        """Fails if a crash signal or an unexpected SIGKILL ended the agent, now or before a restart."""
        if self.may_crash:
            return
        for process in filter(None, [*self._earlier_processes, self.process]):
            if (number := -(process.poll() or 0)) in CRASH_SIGNALS:
                raise Failure(f"{self.name} crashed with {signal.Signals(number).name}\n{self.log_end()}")
            if number == signal.SIGKILL and process not in self._killed_processes:
                raise Failure(f"{self.name} got a SIGKILL that the test did not send, perhaps from the OOM killer\n{self.log_end()}")

    def check_no_repaired_result(self) -> None:
        """Fails if an audit found a wrong subscription result, which the repair would otherwise hide."""
        if self.may_repair_results or not self.log.is_file():
            return
        repairs = [line for line in self.log_text().splitlines() if "result differed from a full run" in line]
        check(not repairs, f"{self.name} had to repair a subscription: {repairs[:1]}")

    def check_alive(self, when: str) -> None:
        check(self.started_process.poll() is None, f"{self.name} died {when}\n{self.log_end()}")
        answer = self.client().request("GET", "/v1/health")
        check_equal(answer.status, 200, f"health of {self.name} {when}")


class CatalogAgent(Agent):
    """An agent that also serves the Consul API."""

    def __init__(
        self, workspace: "Workspace", name: str, bootstrap: Iterable[Agent] = (), authority: Authority | None = None, lines: str = ""
    ) -> None:
        super().__init__(workspace, name, bootstrap, authority, lines=lines)
        self.consul_port = self.add_listener("api.consul", "addr")

    def start(self, wait: bool = True) -> Self:
        """Also waits for the service tables, which an agent creates once it runs."""
        super().start(wait)
        if wait:
            tables = "SELECT count(*) FROM sqlite_schema WHERE name IN ('consul_services', 'consul_checks')"
            wait_until(lambda: self.client().scalar(tables) == 2, START_SECONDS, f"{self.name} has the service tables")
        return self

    def instances(self, service: str) -> list[str]:
        """The hosts of a service's instances, sorted. The list is empty while the catalog is not ready."""
        answer = Client(self.consul_port).request("GET", f"/v1/catalog/service/{service}")
        return sorted(each["Node"] for each in answer.json) if answer.status == 200 else []


class InitAgent(Agent):
    """An agent without files, for `patina init` to set up. Its directory does not exist yet."""

    def __init__(self, workspace: "Workspace", name: str, folder: str | None = None) -> None:
        self._register(workspace, name, workspace.directory / (folder or name))
        self.database = self.directory / "data" / "state.db"
        self.log = workspace.directory / f"{folder or name}.log"


def members_alive(agent: Agent) -> int:
    """Members that the agent counts as alive, itself included."""
    answer = agent.client().request("GET", "/v1/health")
    return int(answer.json.get("response", {}).get("members", 0)) if answer.status == 200 else 0


def wait_for_equal_dumps(agents: Sequence[Agent], seconds: float) -> bytes:
    """Waits until the user tables of all agents are byte-equal, and returns the dump."""
    found: dict[str, bytes] = {}

    def equal() -> bool:
        found.clear()
        found.update({agent.name: agent.dump() for agent in agents})
        return len(set(found.values())) == 1

    try:
        wait_until(equal, seconds, "equal dumps", pause=0.2)
    except Failure:
        sizes = {name: (dump.count(b"\n"), hashlib.sha256(dump).hexdigest()[:12]) for name, dump in found.items()}
        logs = "\n".join(agent.log_end() for agent in agents)
        raise Failure(f"the tables still differ after {seconds} s, as rows and hash: {sizes}\n{logs}") from None
    return next(iter(found.values()))
