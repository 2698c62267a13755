"""Programs and people who register services as they do with Consul: again and again, in files of every kind, with the libraries that they
have."""

import codecs
import json
from collections.abc import Mapping

import recorded
from harness import Agent, Workspace, check, check_equal, run, wait_until
from services import Finder

# Services or checks, by their ids.
Documents = Mapping[str, Mapping[str, object]]


def put(agent: Finder, path: str, body: dict[str, object] | str | None = None) -> tuple[int, str]:
    status, _, content, _ = recorded.ask(agent.consul_port, {"method": "PUT", "path": f"/v1/{path}", "body": body}, {})
    return status, content


def register(agent: Finder, definition: dict[str, object], query: str = "") -> None:
    check_equal(put(agent, f"agent/service/register{query}", definition), (200, ""), f"registered {definition}")


def test_py_consul(workspace: Workspace) -> None:
    """Every call of py-consul works, or fails with an error that says what Patina does not have."""
    agent = Finder(workspace, "hub").start().find()
    print("    " + run([workspace.root / ".venv" / "bin" / "python3", "-P",
                        workspace.root / "scripts" / "e2e" / "py_consul.py", agent.consul_port]).stdout.strip())
    for method, path in (("PUT", "kv/x?cas=0"), ("PUT", "kv/x?acquire=s"), ("PUT", "session/create")):
        status, _, content, _ = recorded.ask(agent.consul_port, {"method": method, "path": f"/v1/{path}"}, {})
        check(status == 501 and "Patina has no" in content, f"{method} {path}: {status} {content}")
    # A key that is not there is waited for, or consul-template would ask again and again.
    # Its `ls` and `tree` ask for all below a name, which may be empty.
    memory: dict[str, str] = {}
    for query, least in (("a/key", 0), ("a/key?index={index}&wait=500ms", 480), ("a/key?recurse=", 0), ("a?keys&separator=/", 0)):
        status, headers, content, milliseconds = recorded.ask(agent.consul_port, {"path": f"/v1/kv/{query}"}, memory)
        check_equal((status, "x-consul-index" in headers, content), (404, True, ""), query)
        check(milliseconds >= least, f"a missing key is waited for: {milliseconds} ms")


def test_again(workspace: Workspace) -> None:
    """A service that is registered again stays as healthy as it is, on every host, and nothing is written."""
    here = Finder(workspace, "here").start().find()
    there = Finder(workspace, "there", [here]).start().find()
    workspace.wait_for_members([here, there])
    definition = {"Name": "web", "Port": "80", "Check": {"TTL": "1h"}}
    register(here, definition)
    check_equal(put(here, "agent/check/pass/service:web?note=fine")[0], 200, "reported")
    wait_until(lambda: there.ask("health/service/web?passing")[0], 10, "it is healthy at another host")
    check_equal(there.ask("catalog/service/web")[0][0]["ServicePort"], 80, "its port, which was a text")
    rows = here.client().query("SELECT * FROM consul_services JOIN consul_checks USING (node)")
    versions = here.client().query("SELECT db_version FROM crsql_db_versions")
    for _ in range(20):
        register(here, definition)
        check(there.ask("health/service/web?passing")[0], "it is still healthy")
    register(here, {"Name": "web", "Port": 80})
    check_equal(here.client().query("SELECT * FROM consul_services JOIN consul_checks USING (node)"), rows, "rows")
    check_equal(here.client().query("SELECT db_version FROM crsql_db_versions"), versions, "versions")
    register(here, {"Name": "web", "Port": 80}, "?replace-existing-checks=true")
    check_equal(here.client().query("SELECT id FROM consul_checks"), [], "checks that were replaced by none")


def own(documents: Documents) -> Documents:
    """Without what the catalogue adds."""
    return {key: {name: value for name, value in document.items() if name not in ("CreateIndex", "ModifyIndex", "Node", "ServiceTags")}
            for key, document in documents.items()}


def compare(found: Documents, wanted: Documents, when: str) -> None:
    differences = [f"\n  {name}: {found.get(name)}\n  instead of {wanted.get(name)}"
                   for name in sorted({*found, *wanted}) if found.get(name) != wanted.get(name)]
    check(not differences, f"{when}:{''.join(differences)}")


def test_recorded_registrations(workspace: Workspace) -> None:
    """What was registered at a real Consul agent is taken, and the agent says of it what that one said."""
    # The agent says no to what it would not do.
    states, refused = 0, set()
    for line in (recorded.VECTORS / "bridge.jsonl").read_text().splitlines():
        recording = json.loads(line)
        if recording["id"] not in ("bridge-life", "bridge-shapes"):
            continue
        agent = Finder(workspace, recording["id"]).start().find()
        for state in recording["states"]:
            for request in state.get("requests", []):
                status, content = put(agent, request["path"].removeprefix("/v1/"), request.get("body"))
                if "is not supported" in content:
                    refused.add(request["body"]["ID"])
                else:
                    check_equal(status, 200, f"{request}: {content}")
            if state.get("agent_services") is None:
                continue
            states += 1
            wanted, found = own(state["agent_services"]), own(agent.ask("agent/services")[0])
            wanted = {name: document for name, document in wanted.items() if name not in {"db-sidecar-proxy", *refused}}
            compare(found, wanted, f"{recording['id']}, {state['about']}")
            if recording["id"] == "bridge-life":
                compare(own(agent.ask("agent/checks")[0]), own(state["agent_checks"]), state["about"])
        agent.terminate()
    check(states > 10 and refused == {"db"}, f"{states} states, refused were {refused}")


def test_at_once(workspace: Workspace) -> None:
    """Whoever registers or reports something finds it, as soon as it has its answer."""
    agent = Finder(workspace, "hub").start().find()
    for number in range(30):
        register(agent, {"Name": f"s{number}", "Check": {"TTL": "1h"}})
        check_equal(agent.ask(f"agent/service/s{number}")[0]["Service"], f"s{number}", "the service")
        check_equal(put(agent, f"agent/check/pass/service:s{number}")[0], 200, "reported")
        check_equal(len(agent.ask(f"health/service/s{number}?passing")[0]), 1, "it is healthy")
        check_equal(put(agent, f"agent/service/deregister/s{number}")[0], 200, "deregistered")
        check_equal(agent.ask("agent/services")[0], {}, "services")
        check_equal(put(agent, "catalog/register", {"Node": "n", "Address": "10.0.0.1", "Service": {"Service": "db"}})[0], 200,
                    "registered for another host")
        check_equal(len(agent.ask("catalog/service/db")[0]), 1, "it is there")
        check_equal(put(agent, "catalog/deregister", {"Node": "n"})[0], 200, "the host is gone")
        check_equal(agent.ask("catalog/service/db")[0], [], "what was on it")


def test_many(workspace: Workspace) -> None:
    """Registering one service more costs the disk no more when there are many."""
    agent = Finder(workspace, "hub").start().find()
    file = agent.database.with_name(agent.database.name + "-services")
    sizes = []
    for number in range(1_000):
        register(agent, {"Name": f"service-{number:04}", "Port": 80, "Tags": ["a" * 100], "Check": {"TTL": "1h"}})
        sizes.append(file.stat().st_size)
    # Now and then all of it is written anew.
    steps = [after - before for before, after in zip(sizes, sizes[1:], strict=False)]
    check(0 < sorted(steps)[len(steps) // 2] < 1_000, f"the file grows by {steps}")


def test_files(workspace: Workspace) -> None:
    """Definition files are taken as Consul's hosts have them, and what is wrong with one is said with its place."""
    agent = Finder(workspace, "hub").start().find()
    plain = {"name": "redis", "port": 6379}
    hcl = """
# As in Consul's documentation.
service {
  name = "web"
  port = 80
  tags = ["a", "b"]
  meta { version = "1" }
  check {
    id   = "up"
    tcp  = "127.0.0.1:1"
    deregister_critical_service_after = "90m"
    notes = <<-EOF
      several
      lines
      EOF
  }
}
check {
  name = "room"
  args = ["/bin/true"]
  interval = "1h"
}
"""
    files = {
        "plain.json": (json.dumps(plain).encode(), ["redis"]),
        "service.json": (json.dumps({"service": plain}).encode(), ["redis"]),
        "services.json": (json.dumps({"services": [plain, {"name": "b"}], "datacenter": "dc1"}).encode(), ["b", "redis"]),
        "windows.json": (codecs.BOM_UTF8 + json.dumps({"service": plain}, indent=2).replace("\n", "\r\n").encode(), ["redis"]),
        "notepad.json": (json.dumps({"service": plain}).encode("utf-16"), ["redis"]),
        "web.hcl": (hcl.encode(), ["web"]),
        "windows.hcl": (codecs.BOM_UTF8 + b'service {\r\n name = "redis"\r\n port = 6379\r\n}\r\n', ["redis"]),
    }
    for name, (content, wanted) in files.items():
        (workspace.directory / name).write_bytes(content)
        agent.cli("service", "register", "--file", workspace.directory / name)
        found = [row[0] for row in agent.client().query("SELECT id FROM consul_services ORDER BY id")]
        check_equal(found, wanted, name)
        if name == "web.hcl":
            wait_until(lambda: agent.client().query("SELECT status FROM consul_checks WHERE id = 'room'") == [["passing"]], 10,
                       "a check of the host")
            agent.terminate()
            agent.start().find()
            wait_until(lambda: agent.client().query("SELECT id FROM consul_checks ORDER BY id") == [["room"], ["up"]], 10,
                       "all is there after a restart")
        for service in wanted:
            agent.cli("service", "deregister", service)
    for content, reason in (("service {\n  name = web\n}", "line 2 column 10"), ('{"service": {"nam": "x"}}', "nam"),
                            ('service "web" {\n port = 80\n}', 'name = "web"'), ("{", "line 1"),
                            ('service {\n name = "x"\n port = "http"\n}', "Port must be a number")):
        (workspace.directory / "wrong").write_text(content)
        failed = agent.cli("service", "register", "--file", workspace.directory / "wrong", expect=1)
        check(reason in failed.stderr and "wrong" in failed.stderr, f"{content!r}: {failed.stderr}")
    for more in ([], ["--tcp", "127.0.0.1:1"]):
        failed = agent.cli("service", "register", "web", "--interval", "5x", *more, expect=1)
        check("--interval" in failed.stderr and "10s" in failed.stderr, failed.stderr)


def test_tables(workspace: Workspace) -> None:
    """Hosts need no schema file for services; those that have one go on with it, whichever is upgraded first."""
    schema = run([workspace.patina, "consul", "schema"]).stdout
    one = Finder(workspace, "one").start().find()
    two = Finder(workspace, "two", [one], schema=schema).start().find()
    three = Agent(workspace, "three", [one], lines='host_name = "three"').start()
    four = Agent(workspace, "four", [one]).start()
    workspace.wait_for_members([one, two, three, four])
    wait_until(lambda: four.client().request("GET", "/v1/ready").status == 200, 20, "the fourth has synced")
    check_equal(four.cli("service", "list").stdout, "", "the list on a host without the tables")
    for agent in (one, two, three):
        # The third has no door for services: its first service makes the tables.
        agent.cli("service", "register", agent.name, "--port", 80)
    # The fourth has nothing to do with services, but for what others write.
    wait_until(lambda: four.cli("service", "list").stdout, 15, "it lists the services")
    for agent in (one, two, three, four):
        wait_until(lambda agent=agent: agent.client().query("SELECT node FROM consul_services ORDER BY node")
                   == [["one"], ["three"], ["two"]], 15,
                   f"{agent.name} has the services of all: {agent.client().query('SELECT * FROM consul_services')}\n{agent.log_end()}")
    check("unknown table" not in four.log_text(), f"no version was deferred\n{four.log_end()}")
    # One that gets such a file later takes it as it is, and what is new in it.
    (three.directory / "schema.sql").write_text(schema.replace("source TEXT,", "source TEXT, mine TEXT NOT NULL DEFAULT 'x',", 1))
    three.cli("reload")
    check_equal(three.client().query("SELECT DISTINCT mine FROM consul_services"), [["x"]], "a column of its own")
    # One that would lose what the agent has made by itself is refused, and told what to declare.
    (four.directory / "schema.sql").write_text(schema.replace("    updated_at INTEGER NOT NULL DEFAULT 0,\n", ""))
    failed = four.cli("reload", expect=1)
    check("'updated_at'" in failed.stderr and "patina consul schema" in failed.stderr, failed.stderr)
    check_equal(four.client().query("SELECT node FROM consul_services ORDER BY node"), [["one"], ["three"], ["two"]], "the services of all")
