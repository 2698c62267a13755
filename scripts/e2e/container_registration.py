"""An agent registers the containers of a stand-in for Docker."""

import contextlib
import json
import re
import socket
import sqlite3
import struct
import threading
import time

from docker_stand_in import Docker
from support import CatalogAgent, Client, Failure, Workspace, check, check_equal, run, wait_until

WEB = {"SERVICE_NAME": "web"}
PROBED = WEB | {"SERVICE_CHECK_TCP": "true", "SERVICE_CHECK_INTERVAL": "1s"}
CRITICAL_AFTER = 20


class Listener:
    """Accepts connections, and treats each as `conduct` says: hold, greet, close or reset."""

    def __init__(self, address: str) -> None:
        self.conduct = "hold"
        self.socket = socket.create_server((address, 0))
        self.port: int = self.socket.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            with self.socket.accept()[0] as connection, contextlib.suppress(ConnectionError):
                if self.conduct == "hold":
                    connection.recv(1)
                elif self.conduct == "greet":
                    connection.sendall(b"hello")
                elif self.conduct == "reset":
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class DockerHost(CatalogAgent):
    def __init__(self, workspace: Workspace, uses_tcp: bool = False) -> None:
        super().__init__(workspace, "hub", lines='host_name = "hub"')
        self.docker = Docker(workspace.directory / "engine.sock")
        engine = self.docker.url if uses_tcp else self.docker.socket
        self.configure("containers", f'socket = "{engine}"', f"critical_after_secs = {CRITICAL_AFTER}")
        self.metrics_port = self.add_listener("telemetry.prometheus", "bind_addr")
        self.start()
        wait_until(lambda: self.docker.streams, 30, "the agent follows the events")

    def health(self) -> dict[int, bool] | None:
        """Whether each instance of `web` passes, by port."""
        answer = Client(self.consul_port).request("GET", "/v1/health/service/web")
        if answer.status != 200:
            return None
        return {each["Service"]["Port"]: all(one["Status"] == "passing" for one in each["Checks"]) for each in answer.json}

    def expect(self, health: dict[int, bool], when: str) -> None:
        try:
            wait_until(lambda: self.health() == health, 45, when)
        except Failure:
            raise Failure(f"{when}: expected {health}, got {self.health()}\n{self.log_end()}") from None

    def expect_problems(self, *texts: str) -> None:
        def are_reported() -> bool:
            status = " ".join(self.cli("status", expect=None).stdout.split())
            return all(text in status for text in texts)

        wait_until(are_reported, 45, f"the status says {texts}")

    def metric(self, name: str) -> float:
        text = Client(self.metrics_port).request("GET", "/metrics").body.decode()
        return float(re.findall(rf"(?m)^patina_containers_{name} (\S+)", text)[0])

    def wait_for_read(self, name: str, action: str, signal: str = "") -> None:
        """Sends an event that changes nothing. The second read begins only after the first has had its effect."""
        before = self.docker.reads(name)
        self.docker.change(name, action, signal)
        wait_until(lambda: self.docker.reads(name) >= before + 2, 45, f"{name} is read again")


def test_life_cycle(workspace: Workspace) -> None:
    """The catalog follows a container's health, crash, restart and stop, and misleading events change nothing."""
    host = DockerHost(workspace)
    docker = host.docker
    docker.run("plain", 9000, {})
    docker.add("brief", 9000, WEB)
    docker.change("brief", "destroy")
    docker.send(b"not JSON\n")
    docker.run("one", 9001, WEB)
    host.expect({9001: True}, "after the start")
    for health, passes in (("starting", False), ("healthy", True), ("unhealthy", False), ("healthy", True)):
        docker.change("one", f"health_status: {health}", Health={"Status": health})
        host.expect({9001: passes}, health)
        # A result is served before it is stored.
        stored = f"SELECT min(status = 'passing') = {int(passes)} FROM consul_checks"
        wait_until(lambda stored=stored: host.client().scalar(stored), 30, f"{health} is stored")
    rows = "SELECT (SELECT max(updated_at) FROM consul_services) || (SELECT max(updated_at) FROM consul_checks)"
    written = host.client().scalar(rows)
    for action, signal in (("kill", "1"), ("pause", ""), ("die", ""), ("health_status: unhealthy", "")):
        host.wait_for_read("one", action, signal)
    check_equal((host.health(), host.client().scalar(rows)), ({9001: True}, written), "after misleading events")

    docker.change("one", "died", Status="exited", ExitCode=137)
    host.expect({9001: False}, "after a crash")
    refusal = Client(host.consul_port).request("PUT", "/v1/agent/check/deregister/container:hub:one:80")
    check_equal((refusal.status, host.health()), (400, {9001: False}), "after an attempt to deregister the failing check")
    docker.containers["one"]["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"] = "9002"
    docker.change("one", "start", Status="running", StartedAt="second")
    host.expect({9002: True}, "after a restart with another port")
    docker.change("one", "kill", "3")
    host.expect({9002: False}, "while the container stops")
    wait_until(lambda: host.client().scalar("SELECT status = 'critical' FROM consul_checks"), 30, "the stop is stored")
    host.kill()
    host.start()
    wait_until(lambda: len(docker.streams) > 1, 30, "the new process follows the events")
    host.wait_for_read("one", "health_status: healthy")
    host.expect({9002: False}, "after a restart of the agent, although it still runs")
    docker.change("one", "start", StartedAt="third")
    host.expect({9002: True}, "after the next start")
    docker.change("one", "die", Status="exited", ExitCode=0)
    host.expect({}, "after a clean exit")
    check_equal(docker.reads("plain"), 2, "the reads of a container without labels by two processes")

    docker.run("sidecar", 0, WEB | {"SERVICE_CHECK_DEREGISTER_AFTER": "1ms"}, f"container:{docker.containers['plain']['Id']}")
    host.expect({9000: True}, "in another container's network")
    docker.change("plain", "die", Status="exited")
    docker.change("sidecar", "health_status: healthy")
    host.expect({}, "without that network, after SERVICE_CHECK_DEREGISTER_AFTER")

    docker.run("slow", 9003, WEB | {"SERVICE_CHECK_TTL": "1h"})
    host.expect({9003: False}, "before its own check has passed")
    report = "/v1/agent/check/pass/service:hub:slow:80"
    wait_until(lambda: Client(host.consul_port).request("PUT", report).status == 200, 30, "the check takes a result")
    host.expect({9003: True}, "after its own check has passed")
    docker.change("slow", "start", StartedAt="second")
    states = "SELECT group_concat(status) FROM (SELECT status FROM consul_checks ORDER BY id)"
    wait_until(lambda: host.client().scalar(states) == "passing,critical", 45, "a new run does not inherit that result")
    docker.change("slow", "destroy")
    check_equal([line for line in docker.requests if not line.startswith(("GET /containers/", "GET /events?"))], [], "other requests")
    wait_until(lambda: (host.metric("services"), host.metric("failed")) == (0, 0), 30, "nothing is left")


def test_outages(workspace: Workspace) -> None:
    """Changes are found although the listing fails, or there is no event or no agent."""
    host = DockerHost(workspace, uses_tcp=True)
    docker = host.docker
    for port in (9001, 9002, 9003):
        docker.run(f"web-{port}", port, WEB)
    host.expect({9001: True, 9002: True, 9003: True}, "after the start")
    docker.failures["/"] = (404, b"<html>Not found</html>")
    docker.change("web-9001", "die")
    docker.send(b"")
    host.expect_problems("cannot list the containers: HTTP status 404")
    check_equal(host.metric("engine_up"), 0, "the metric")
    host.expect({9001: False, 9002: True, 9003: True}, "when only an event says that one has ended")
    del docker.containers["web-9001"]
    docker.failures = {"/events": (403, b"Forbidden"), "/containers/json": (500, b"Stuck")}
    host.expect({9002: True, 9003: True}, "when only inspections work")
    del docker.failures["/containers/json"]
    host.expect_problems("cannot follow the container engine's events")

    host.kill()
    docker.failures = {}
    del docker.containers["web-9002"]
    docker.add("web-9003", 9004, WEB)
    host.start()
    host.expect({9004: True}, "after a removal and a replacement without the agent")
    host.cli("service", "register", "web", "--port", 9005)
    check_equal(host.terminate(30)[0], 0, "the exit code")
    host.edit(f'socket = "{docker.url}"', "")
    host.start()
    host.expect({9005: True}, "without containers.socket")


def test_end_without_inspection(workspace: Workspace) -> None:
    """The end of a container does not wait for an inspection that hangs, and the outdated response does not undo it."""
    host = DockerHost(workspace)
    host.docker.run("plain", 9001, WEB)
    host.expect({9001: True}, "after the start")
    answer, hangs, proceed = host.docker.answer, threading.Event(), threading.Semaphore(0)

    def answer_late(path: str) -> tuple[int, bytes]:
        response = answer(path)
        if host.docker.containers["plain"]["Id"] in path:
            hangs.set()
            proceed.acquire(timeout=60)
        return response

    host.docker.answer = answer_late
    hangs.wait(30)
    host.docker.change("plain", "die", Status="exited", ExitCode=1)
    wait_until(lambda: host.health() == {9001: False}, 10, "the container is critical")
    hangs.clear()
    proceed.release()
    hangs.wait(30)
    time.sleep(0.5)
    check_equal(host.health(), {9001: False}, "after the outdated response")


def test_engine_away(workspace: Workspace) -> None:
    """Without the engine, a container follows its probe or keeps its state, which outlives the agent only for a while."""
    host, listener = DockerHost(workspace), Listener("127.0.0.1")
    host.docker.run("probed", listener.port, PROBED)
    host.docker.run("plain", 9001, WEB)
    CatalogAgent(workspace, "other", [host]).start().cli("service", "register", "web", "--port", 9002)
    healthy = {listener.port: True, 9001: True, 9002: True}
    host.expect(healthy, "after the start")
    host.docker.failures["/"] = (500, b"Stuck")
    end = time.monotonic() + CRITICAL_AFTER + 2
    while time.monotonic() < end:
        check_equal(host.health(), healthy, "without the engine")
        time.sleep(0.5)
    check_equal(host.terminate(30)[0], 0, "the exit code")
    host.start()
    listener.conduct = "close"
    host.expect({**healthy, listener.port: False}, "after a restart of the agent and a failure of the application")
    listener.conduct = "hold"
    host.expect(healthy, "after its recovery")
    check_equal(host.terminate(30)[0], 0, "the exit code")
    time.sleep(CRITICAL_AFTER)
    host.start()
    host.expect({**healthy, 9001: False}, "after a long absence")
    host.docker.failures = {}
    host.expect(healthy, "with the engine")


def test_probes(workspace: Workspace) -> None:
    """A check probes the published address, and fails if a proxy accepts the connection only to end it."""
    host, local, published = DockerHost(workspace), Listener("127.0.0.1"), Listener("127.0.0.2")
    host.kill()
    host.edit(f'bind_addr = "127.0.0.1:{host.gossip_port}"', f'bind_addr = "0.0.0.0:{host.gossip_port}"')
    host.configure("gossip", f'external_addr = "127.0.0.2:{host.gossip_port}"')
    for name, listener in (("local", local), ("published", published)):
        host.docker.add(name, listener.port, PROBED)
    host.start()
    for conduct, passes in (("hold", True), ("close", False), ("greet", True), ("reset", False)):
        published.conduct = conduct
        host.expect({local.port: False, published.port: passes}, f"when the conduct is {conduct}")


def test_unreachable_ports(workspace: Workspace) -> None:
    """A container is not served after it has lost a shared network, or if its port lacks the IP version of the host's address."""
    host = DockerHost(workspace)
    docker = host.docker
    docker.add("owner", 9001, {})
    network = docker.containers["owner"]["NetworkSettings"]
    network["SandboxKey"] = "first"
    docker.run("sidecar", 0, WEB, f"container:{docker.containers['owner']['Id']}")
    host.expect({9001: True}, "after the start")
    check_equal(host.terminate(30)[0], 0, "the exit code")
    network["SandboxKey"] = "second"
    docker.add("ipv4", 9002, WEB)
    docker.containers["ipv4"]["NetworkSettings"]["Ports"]["80/tcp"].pop()
    host.configure("consul", 'node_address = "2001:db8::1"')
    host.start()
    host.expect_problems("ipv4: other hosts cannot reach its port: publish it for IPv6")
    host.wait_for_read("sidecar", "health_status: healthy")
    host.expect({9001: False}, "after the owner has got a new network")
    docker.change("sidecar", "start", StartedAt="second")
    host.expect({9001: True}, "after its own restart")


def test_own_address(workspace: Workspace) -> None:
    """A port on the host's own address is registered, even if that is also the usual address of Podman's bridge."""
    host = DockerHost(workspace)
    host.kill()
    host.docker.add("one", 9001, WEB)
    host.docker.containers["one"]["NetworkSettings"]["Ports"]["80/tcp"] = [{"HostIp": "10.88.0.1", "HostPort": "9001"}]
    host.configure("consul", 'node_address = "10.88.0.1"')
    host.start()
    host.expect({9001: True}, "after the start")


def test_held_writer(workspace: Workspace) -> None:
    """A container that ends while the database is locked is no longer served, and the writes follow later."""
    host = DockerHost(workspace)
    host.docker.run("one", 9001, WEB)
    host.expect({9001: True}, "after the start")
    with contextlib.closing(sqlite3.connect(host.database, timeout=30)) as database:
        database.execute("BEGIN IMMEDIATE")
        host.docker.run("two", 9002, WEB)
        host.docker.change("one", "destroy")
        host.expect({9001: False}, "while the database is locked")
    host.expect({9002: True}, "afterwards")


def test_labels_and_owners(workspace: Workspace) -> None:
    """Hostile labels stay text, refused containers are reported, and the registrations of others are left alone."""
    host = DockerHost(workspace)
    docker, marker = host.docker, workspace.directory / "ran"
    hostile = f"'); DROP TABLE consul_services; --\"}}\r\n\0\x1b[2J$(touch {marker})<%= 1 %>e\u0301"
    host.cli("service", "register", "web", "--port", 9000)
    docker.run("text", 9001, WEB | {"SERVICE_ID": "shared", "SERVICE_TAGS": hostile, "SERVICE_NOTE": hostile})
    host.expect({9000: True, 9001: True}, "after the start")
    stored = [json.loads(host.client().scalar(f"SELECT {column} FROM consul_services WHERE port = 9001")) for column in ("tags", "meta")]
    check_equal(stored, [[hostile], {"note": hostile}], "the tags and metadata")
    docker.run("twin", 9002, WEB | {"SERVICE_ID": "shared"})
    docker.run("usurper", 9003, WEB | {"SERVICE_ID": "web"})
    docker.run("script", 9004, WEB | {"SERVICE_CHECK_SCRIPT": f"touch {marker}"})
    docker.run("large", 9005, WEB | {"SERVICE_TAGS": "x" * 2_000_000})
    host.expect_problems(
        "twin: another container", "usurper: another registration", "SERVICE_CHECK_SCRIPT is not supported", "longer than 4096 bytes")
    check_equal((host.health(), host.metric("failed")), ({9000: True, 9001: True}, 4), "with four refused containers")
    for name in ("text", "usurper", "script", "large"):
        docker.change(name, "destroy")
    host.expect({9000: True, 9002: True}, "after the ID has become free")
    host.cli("service", "register", "web", "--id", "shared", "--port", 9006)
    docker.change("twin", "destroy")
    wait_until(lambda: (host.metric("services"), host.metric("failed")) == (0, 0), 30, "the containers are forgotten")
    host.expect({9000: True, 9006: True}, "after an operator has taken over the ID")
    check_equal(host.client().scalar("SELECT count(*) FROM consul_checks"), 0, "the checks that are left")
    check(not marker.exists(), "a label was run")


def test_init_option(workspace: Workspace) -> None:
    """`init --containers` writes the key, and refuses what is not a socket's path."""
    file, socket = workspace.directory / "config.toml", f"unix://{workspace.directory}/engine.sock"
    command = [str(workspace.patina), "--config", str(file), "init", "cluster", "127.0.0.1", "--containers"]
    check("absolute path" in run([*command, "engine.sock"], expect=2).stderr, "the refusal")
    run([*command, socket])
    check(f'[containers]\nsocket = "{socket}"' in file.read_text(), file.read_text())
