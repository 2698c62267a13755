"""A dead instance is not served, and a live one does not disappear, while hosts cannot write, restart, reboot or are cut off."""

import contextlib
import http.server
import signal
import socket
import sqlite3
import threading
import time
from collections.abc import Callable, Iterator

import recorded
from availability import SERVICE_TEMPLATE, DiscoveryAgent
from path import Path
from registrars import put, register
from services import Finder
from support import Answer, Client, Failure, Workspace, check, check_equal, run, wait_until

# The sorted hosts of a service's healthy instances, or ERROR.
Hosts = list[str] | str
ERROR = "error"
LASTING_TTL = {"TTL": "1h", "Status": "passing"}
# Generous, because several tests share each core.
PATIENCE = 60


class Backend(http.server.ThreadingHTTPServer):
    """Responds with `status`. After `shutdown` it hangs, and after `close` it refuses connections."""

    status = 200

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), BackendHandler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"http://{self.address}/"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def __exit__(self, *_: object) -> None:
        self.close()


class BackendHandler(http.server.BaseHTTPRequestHandler):
    server: Backend

    def do_GET(self) -> None:
        self.send_response(self.server.status)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def always(verify: Callable[[], None], pause: float = 0.1) -> Iterator[None]:
    """Calls `verify` again and again while the block runs, and once after it. Its first error is raised at the end."""
    done, errors = threading.Event(), list[Exception]()

    def repeat() -> None:
        try:
            while not done.wait(pause):
                verify()
        except Exception as error:
            errors.append(error)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    if errors:
        raise errors[0]
    verify()


def get(agent: Finder, path: str) -> Answer:
    with contextlib.closing(Client(agent.consul_port)) as client:
        return client.request("GET", f"/v1/{path}")


def from_api(agent: Finder, service: str) -> Hosts:
    answer = get(agent, f"health/service/{service}?passing")
    return ERROR if answer.status == 500 else sorted(entry["Node"]["Node"] for entry in answer.json)


def from_dns(agent: Finder, service: str) -> Hosts:
    query = recorded.dns_query({"name": f"{service}.service.consul", "type": "SRV"})
    answer = recorded.dns_answer(recorded.ask_dns(agent.dns_port, query, over_tcp=True))
    return ERROR if answer["rcode"] == "SERVFAIL" else sorted(record.split()[-1].partition(".")[0] for record in answer["answer"])


def from_sql(agent: Finder, service: str) -> Hosts:
    """Templates read the same table."""
    statement = f'"SELECT node FROM __patina_services WHERE name = \'{service}\' AND healthy"'
    with contextlib.closing(agent.client()) as client:
        answer = client.request("POST", "/v1/queries", statement)
    if answer.status != 200 or "error" in answer.lines[-1]:
        return ERROR
    return sorted(line["row"][1][0] for line in answer.lines if "row" in line)


def from_checks(agent: Finder, service: str, path: str = "health/state/any") -> Hosts:
    """The instances that a proxy derives from a list of checks: those whose own checks and whose host's checks all pass."""
    answer = get(agent, path)
    if answer.status == 500:
        return ERROR
    relevant = [each for each in answer.json if each["ServiceName"] in ("", service)]
    failing = {each["Node"] for each in relevant if each["Status"] != "passing"}
    return sorted({each["Node"] for each in relevant if each["ServiceName"]} - failing)


def answers(agent: Finder, service: str) -> dict[str, Hosts]:
    return {"API": from_api(agent, service), "DNS": from_dns(agent, service), "SQL": from_sql(agent, service)}


def check_serves(agent: Finder, service: str, *allowed: Hosts) -> None:
    found = answers(agent, service)
    if any(hosts not in allowed for hosts in found.values()):
        raise Failure(f"{agent.name} has {service} as {found}, not as {' or '.join(map(str, allowed))}\n{agent.log_end()}")


def wait_for(agent: Finder, service: str, expected: Hosts) -> None:
    # If the wait fails, the check reports what the agent answers.
    with contextlib.suppress(Failure):
        wait_until(lambda: all(hosts == expected for hosts in answers(agent, service).values()), PATIENCE, service, pause=0.1)
    check_serves(agent, service, expected)


def has_leader(agent: Finder) -> bool:
    return {name.lower(): value for name, value in get(agent, "catalog/nodes").headers.items()}["x-consul-knownleader"] == "true"


def problems(agent: Finder) -> str:
    return str(agent.client().request("GET", "/v1/status").json["problems"])


def wait_until_ready(agent: Finder) -> None:
    wait_until(lambda: agent.client().request("GET", "/v1/ready").status == 200, PATIENCE, f"{agent.name} is ready\n{agent.log_end()}")


def wait_for_state(agent: Finder, host: Finder, *states: str) -> None:
    query = f"SELECT state FROM __patina_members WHERE host = '{host.name}'"
    expected = [[state] for state in states]
    wait_until(lambda: agent.client().query(query) == expected, PATIENCE, f"{agent.name} lists {host.name} as {states}", pause=0.2)


def hosts(workspace: Workspace, **gossip: str) -> list[Finder]:
    """Agents that are not started yet, with their names and further settings of `[gossip]`."""
    agents: list[Finder] = []
    for name, lines in gossip.items():
        agents.append(Finder(workspace, name, agents[:1]))
        agents[-1].configure("gossip", lines)
    return agents


def start(workspace: Workspace, agents: list[Finder]) -> None:
    for agent in agents:
        wait_until_ready(agent.start())
    workspace.wait_for_members(agents)


def check_unwritable_host(workspace: Workspace, agents: list[Finder], fault: contextlib.AbstractContextManager[object]) -> None:
    """The third agent cannot write during the fault."""
    one, two, three = agents
    start(workspace, agents)
    backend = Backend()
    register(two, {"Name": "web", "Check": LASTING_TTL})
    register(three, {"Name": "web", "Check": {"TCP": backend.address, "Interval": "1s"}})
    for name in ("db", "job"):
        register(three, {"Name": name, "Check": LASTING_TTL})
    for agent in agents:
        for service, expected in (("web", ["three", "two"]), ("db", ["three"]), ("job", ["three"])):
            wait_for(agent, service, expected)

    with always(lambda: check_serves(one, "db", ["three"])), fault:
        backend.close()
        for agent in agents:
            wait_for(agent, "web", ["two"])
        check_equal(from_checks(one, "web"), ["two"], "the healthy instances in the list of checks")
        check_equal(from_checks(one, "db"), ["three"], "the instance whose check passes")
        check_serves(two, "db", ["three"])
        check_equal(three.ask("agent/checks")[0]["service:web"]["Status"], "critical", "the check at its own agent")
        check_equal(get(three, "agent/health/service/name/web").status, 503, "the instance at its own agent")
        check_equal(put(three, "agent/check/fail/service:job")[0], 500, "a status that was not stored")
        wait_until(lambda: from_api(three, "job") in ([], ERROR), PATIENCE, "three drops the instance whose status it could not store")
        wait_for(one, "job", [])

        register(one, {"Name": "late"})
        check_equal(put(one, "kv/late", "value")[0], 200, "a key")
        wait_until(lambda: not has_leader(three), PATIENCE, f"three reports that its copy is out of date\n{three.log_end()}")
        check_serves(three, "late", ERROR)
        wait_until(lambda: "change of health on one has not arrived" in problems(three), PATIENCE, "three names the host that it misses")
        check_equal(get(three, "kv/late").status, 500, "a key that three could not store")
        check_serves(three, "db", ["three"])
        two.kill()
        wait_for(three, "web", ERROR)

    for agent in (one, three):
        for service, expected in (("late", ["one"]), ("job", []), ("web", []), ("db", ["three"])):
            wait_for(agent, service, expected)
    register(one, {"Name": "db"})
    wait_for(one, "db", ["one", "three"])


def test_full_disk(workspace: Workspace) -> None:
    """Peers drop only the instances whose failures a host cannot store. It answers from memory, or with an error if it may be behind."""
    agents = hosts(workspace, one="", two="", three="")
    refused = agents[2].refusing()

    @contextlib.contextmanager
    def full_disk() -> Iterator[None]:
        refused.write_text("d")
        yield
        refused.write_text("")

    check_unwritable_host(workspace, agents, full_disk())


def test_restart_keeps_doubt(workspace: Workspace) -> None:
    """An agent that restarts, and hears nothing from a host with a full disk, does not serve that host's dead instance again."""
    one, two = agents = hosts(workspace, one="", two="")
    refused = two.refusing()
    start(workspace, agents)
    with Backend() as backend:
        register(one, {"Name": "web", "Check": LASTING_TTL})
        register(two, {"Name": "web", "Check": {"TCP": backend.address, "Interval": "1s"}})
        wait_for(one, "web", ["one", "two"])
        refused.write_text("d")
    wait_for(one, "web", ["one"])
    # This write is queued behind that of the doubt.
    check_equal(put(one, "kv/key", "value")[0], 200, "a key")
    one.kill()
    two.kill()
    one.start()
    wait_until(lambda: "one" in from_api(one, "web"), PATIENCE, "one serves its own instance")
    check_serves(one, "web", ["one"])


def test_held_write_lock(workspace: Workspace) -> None:
    """The same holds while another program has the write lock of the database."""
    agents = hosts(workspace, one="", two="", three="")

    @contextlib.contextmanager
    def held_lock() -> Iterator[None]:
        with contextlib.closing(sqlite3.connect(agents[2].database, timeout=PATIENCE, isolation_level=None)) as connection:
            connection.execute("BEGIN IMMEDIATE")
            yield

    check_unwritable_host(workspace, agents, held_lock())


def test_template_on_full_disk(workspace: Workspace) -> None:
    """A template follows the instances while the disk of the database is full, and afterwards."""
    agent = DiscoveryAgent(workspace, "one", template=SERVICE_TEMPLATE)
    refused = agent.refusing()
    start(workspace, [agent])
    for port, name in enumerate("abc", 8000):
        register(agent, {"Name": "web", "ID": name, "Port": port, "Check": LASTING_TTL})
    agent.wait_for([3, 3, 3])
    refused.write_text("d")
    # The first change ends the subscription, whose log is on that disk.
    for name, remaining in (("a", 2), ("b", 1)):
        check_equal(put(agent, f"agent/check/fail/service:{name}")[0], 500, "a status that was not stored")
        agent.wait_for([remaining] * 3)
    refused.write_text("")
    wait_until(lambda: put(agent, "agent/check/pass/service:a")[0] == 200, PATIENCE, "a status is stored")
    agent.wait_for([2, 2, 2])


def test_graceful_restart(workspace: Workspace) -> None:
    """An instance is served throughout a restart of its agent, whatever selects it. If the agent stays away, it drops out."""
    agents = patient, impatient, host = hosts(workspace, patient="restart_secs = 600", impatient="restart_secs = 1", host="")
    start(workspace, agents)
    with Backend() as backend:
        register(host, {"Name": "db", "Check": {"HTTP": backend.url, "Interval": "1s"}})
        for agent in (patient, host):
            register(agent, {"Name": "web", "Tags": [agent.name]})
        register(patient, {"Name": "app", "Check": {"AliasNode": "host", "AliasService": "db"}})
        wait_for(patient, "app", ["patient"])
        for agent in agents:
            wait_for(agent, "db", ["host"])
            wait_for(agent, "web", ["host", "patient"])

        def serves_db() -> None:
            check_serves(patient, "db", ["host"])
            check_equal(from_checks(patient, "db"), ["host"], "the instance in the list of checks")
            check_serves(patient, "web", ["host", "patient"])
            check_serves(patient, "app", ["patient"])
            check_equal(len(get(patient, "health/service/web?passing&filter=host+in+Service.Tags").json), 1, "the filtered instances")

        with always(serves_db):
            host.terminate()
            wait_for_state(patient, host, "left")
            wait_for(impatient, "db", [])
            check_equal(impatient.ask("catalog/service/db")[0], [], "the catalog after gossip.restart_secs")
            host.start()
            with always(lambda: check_serves(host, "db", ["host"], ERROR)):
                wait_for(patient, "web", ["host", "patient"])
                for agent in agents:
                    wait_for(agent, "db", ["host"])


def test_leave(workspace: Workspace) -> None:
    """The instances of an agent that was told to leave, or whose own restart_secs is 0, drop out when it stops. They return with it."""
    agents = observer, command, brief = hosts(workspace, observer="restart_secs = 600", command="", brief="restart_secs = 0")
    start(workspace, agents)
    for agent in agents[1:]:
        register(agent, {"Name": "web"})
    wait_for(observer, "web", ["brief", "command"])
    command.cli("leave")
    wait_for(observer, "web", ["brief"])
    brief.terminate()
    wait_for(observer, "web", [])
    check_equal(command.started_process.wait(PATIENCE), 0, "the exit code")
    command.start()
    wait_for(observer, "web", ["command"])


def test_stop_while_observer_is_away(workspace: Workspace) -> None:
    """The restart time counts from the stop, and not from when a host learns of it."""
    agents = witness, observer, host = hosts(workspace, witness="restart_secs = 10", observer="restart_secs = 10", host="")
    start(workspace, agents)
    register(host, {"Name": "web"})
    wait_for(observer, "web", ["host"])
    observer.terminate()
    host.terminate()
    wait_for(witness, "web", [])
    wait_for_state(observer.start(), host, "left")
    wait_until(lambda: from_api(observer, "web") == [], 7, "the instance drops out")


def test_start_loop(workspace: Workspace) -> None:
    """An agent that keeps failing to start does not keep its instances served."""
    agents = observer, host = hosts(workspace, observer="restart_secs = 5", host="")
    start(workspace, agents)
    register(host, {"Name": "db", "Check": LASTING_TTL})
    wait_for(observer, "db", ["host"])
    host.terminate()

    def has_dropped_out() -> bool:
        run([workspace.patina, "agent", "--config", host.configuration], expect=1)
        return from_api(observer, "db") == []

    with socket.create_server(("127.0.0.1", host.consul_port)):
        wait_until(has_dropped_out, PATIENCE, "the instance drops out", pause=0.5)
        check(has_dropped_out(), "another attempt brings the instance back")


def test_alias_of_dead_host(workspace: Workspace) -> None:
    """An alias fails with its target's host, although that has a row in consul_nodes."""
    agents = one, two = hosts(workspace, one="", two="")
    two.configure("consul", 'node_meta = { rack = "r1" }')
    start(workspace, agents)
    register(two, {"Name": "db"})
    register(one, {"Name": "app", "Check": {"AliasNode": "two", "AliasService": "db"}})
    wait_for(one, "app", ["one"])
    two.kill()
    wait_for(one, "app", [])


def test_isolation_from_ephemeral_host(workspace: Workspace) -> None:
    """An isolated host keeps the instance of an ephemeral host on every route, also once it has forgotten that member."""
    agents = observer, *others = hosts(workspace, observer="", two="", three="", worker="ephemeral = true")
    worker = others[-1]
    start(workspace, agents)
    register(worker, {"Name": "web", "Check": LASTING_TTL})
    wait_for(observer, "web", ["worker"])

    def serves_web() -> None:
        check_serves(observer, "web", ["worker"])
        for path in ("health/state/any", "health/node/worker"):
            check_equal(from_checks(observer, "web", path), ["worker"], f"the healthy instances in {path}")
        check("web" in observer.ask("catalog/services")[0], "catalog/services omits the service")

    with always(serves_web):
        for agent in others:
            agent.started_process.send_signal(signal.SIGSTOP)
        wait_for_state(observer, worker, "down")
        wait_for_state(observer, worker)
        check(observer.client().request("GET", "/v1/ready?details=true").json["isolated"], "the host is not isolated")
        for agent in others:
            agent.started_process.send_signal(signal.SIGCONT)
        wait_for_state(observer, worker, "alive")
        wait_until(lambda: has_leader(observer), PATIENCE, f"the isolation ends\n{observer.log_end()}")


def test_reboot(workspace: Workspace) -> None:
    """Instances that died with their host are at no moment served when only its agent returns. Those that survived are served again."""
    agents = observer, host = hosts(workspace, observer="", host="")
    start(workspace, agents)
    ttl_seconds = 6
    with Backend() as refusing, Backend() as hanging, Backend() as surviving:
        # With these settings, the checks would take a quarter of an hour to fail.
        dead = {
            "refusing": {"TCP": refusing.address, "Interval": "1s", "FailuresBeforeCritical": 900},
            "hanging": {"HTTP": hanging.url, "Interval": "1s", "Timeout": "15m"},
            "expired": {"TTL": f"{ttl_seconds}s"},
        }
        alive = {"probed": {"HTTP": surviving.url, "Interval": "1s"}, "lasting": LASTING_TTL}
        for name, definition in (alive | dead).items():
            register(host, {"Name": name, "Check": definition})

        def all_pass() -> bool:
            check_equal(put(host, "agent/check/pass/service:expired")[0], 200, "a heartbeat")
            return all(from_api(observer, name) == ["host"] for name in alive | dead)

        wait_until(all_pass, PATIENCE, "all instances pass")
        host.kill()
        # After a crash, a TTL gets the 5 seconds for which the agent may not have saved its time.
        stale_at = time.monotonic() + ttl_seconds + 5
        refusing.close()
        hanging.shutdown()
        wait_for(observer, "lasting", [])
        time.sleep(max(0, stale_at - time.monotonic()))

        def serves_no_dead(agent: Finder) -> None:
            for name in dead:
                check_serves(agent, name, [], ERROR)

        with always(lambda: serves_no_dead(observer)):
            host.start()
            with always(lambda: serves_no_dead(host)):
                for agent in agents:
                    for name in alive | dead:
                        wait_for(agent, name, ["host"] if name in alive else [])


def check_failure_in_partition(workspace: Workspace, restarts: bool) -> None:
    paths = [Path(), Path()]
    agents = observer, host = hosts(
        workspace, observer=f'external_addr = "127.0.0.1:{paths[0].port}"', host=f'external_addr = "127.0.0.1:{paths[1].port}"')
    for path, agent in zip(paths, agents, strict=True):
        path.target = ("127.0.0.1", agent.gossip_port)
    host.edit(f'bootstrap = ["127.0.0.1:{observer.gossip_port}"]', f'bootstrap = ["127.0.0.1:{paths[0].port}"]')
    start(workspace, agents)
    for name in ("dead", "alive"):
        register(host, {"Name": name, "Check": LASTING_TTL})
        wait_for(observer, name, ["host"])
    passable = paths[0].limit
    for path in paths:
        path.limit = 0
    wait_for_state(observer, host, "down")
    wait_for_state(host, observer, "down")
    check_equal(put(host, "agent/check/fail/service:dead")[0], 200, "a check result")
    if restarts:
        host.kill()
        host.start()
    wait_for(observer, "dead", [])
    with always(lambda: check_serves(observer, "dead", [], ERROR), pause=0.002):
        for path in paths:
            path.limit = passable
        wait_for(observer, "alive", ["host"])
        wait_until(lambda: observer.ask("health/checks/dead")[0][0]["Status"] == "critical", PATIENCE, "the result arrives")


def test_failure_in_partition(workspace: Workspace) -> None:
    """An instance that failed while its host was unreachable is at no moment served when the host returns."""
    check_failure_in_partition(workspace, restarts=False)


def test_failure_and_restart_in_partition(workspace: Workspace) -> None:
    """The same holds if an earlier process of the host stored the failure."""
    check_failure_in_partition(workspace, restarts=True)


def test_before_catching_up(workspace: Workspace) -> None:
    """A restarted host gives the answers that it has, and errors in place of empty ones, until it has caught up."""
    agents = one, two = hosts(workspace, one="", two="")
    start(workspace, agents)
    register(one, {"Name": "known"})
    check_equal(put(one, "kv/known", "value")[0], 200, "a key")
    one.terminate()
    register(two, {"Name": "missed"})
    check_equal(put(two, "kv/missed", "value")[0], 200, "a key")
    two.started_process.send_signal(signal.SIGSTOP)
    wait_for(one.start(), "known", ["one"])
    wait_until(lambda: get(one, "kv/known").status == 200, PATIENCE, "the key that the host has is served")
    check_equal((one.client().request("GET", "/v1/ready").status, has_leader(one)), (503, False), "its readiness and KnownLeader")
    check_serves(one, "missed", ERROR)
    paths = ("catalog/service/missed", "health/checks/missed", "kv/missed", "kv/missed?consistent", "kv/missed?recurse")
    check_equal({path: get(one, path).status for path in paths}, dict.fromkeys(paths, 500), "the routes that would be empty")

    def denies_nothing() -> None:
        check_serves(one, "missed", ["two"], ERROR)
        check(get(one, "kv/missed").status in (200, 500), "the host denies the key")

    with always(denies_nothing):
        two.started_process.send_signal(signal.SIGCONT)
        wait_until_ready(one)
        wait_for(one, "missed", ["two"])
    wait_for(one, "absent", [])
    check_equal((get(one, "kv/missed").status, get(one, "kv/absent").status, has_leader(one)), (200, 404, True), "after it has caught up")
