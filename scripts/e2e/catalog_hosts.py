"""A host's configured entry in the catalog, forgetting a host, and what commands and templates say on a host that is out of date."""

import json
import pathlib
import signal
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until
from key_values import call
from services import Finder

NODE = '[consul]\nnode_address = "192.0.2.7"\nnode_meta = { rack = "r1", zone = "" }\n'
ROW = ["two", "192.0.2.7", '{"rack":"r1","zone":""}']


def state(agent: Agent) -> dict[str, bool]:
    return agent.client().request("GET", "/v1/ready?details=true").json


def wait_until_ready(agent: Agent) -> None:
    wait_until(lambda: state(agent)["ready"], 60, f"{agent.name} is ready\n{agent.log_end()}")


def start(*agents: Agent) -> None:
    for agent in agents:
        wait_until_ready(agent.start())


def wait_for_rows(agent: Agent, query: str, expected: list[list[Any]]) -> None:
    wait_until(lambda: agent.client().query(query) == expected, 60, f"`{query}` returns {expected} at {agent.name}\n{agent.log_end()}")


def wait_for_health(agent: Agent, expected: list[tuple[str, str]]) -> None:
    def listed() -> list[tuple[str, ...]]:
        return [tuple(line.split("\t")[:2]) for line in agent.cli("service", "list", expect=None).stdout.splitlines()]

    wait_until(lambda: listed() == expected, 60, f"{agent.name} lists {expected}", pause=0.3)


def test_configured_node(workspace: Workspace) -> None:
    """An agent writes and restores its address and metadata. Without the keys, it deletes its own row, but not an operator's."""
    one = Finder(workspace, "one")
    two = Agent(workspace, "two", [one], schema="", lines=f'host_name = "two"\n{NODE}')
    nodes = "SELECT node, address, meta FROM consul_nodes"
    for old, new, reason in (
        ("192.0.2.7", "192.0.2.7:80", "without a port"), ("192.0.2.7", "192.0.2.700", "without a port"),
        ("rack", "consul-rack", "reserved"), ("rack", '"a b"', "invalid characters"), ("r1", "x" * 513, "too long"),
    ):
        two.edit(old, new)
        refusal = two.cli("config", "check", expect=1).stderr
        check(reason in refusal and "consul.node_" in refusal, f"the error for {new}: {refusal}")
        two.edit(new, old)

    start(one, two)
    check("unknown key" not in two.log_text(), two.log_end())
    wait_for_rows(one, nodes, [ROW])
    check_equal(two.client().query("SELECT node FROM consul_details WHERE kind = 'agent'"), [["two"]], "the names of agents")
    two.cli("service", "register", "web", "--port", 80)
    wait_until(lambda: one.dig("web.service.consul") == ["192.0.2.7"], 30, "DNS returns the configured address")
    check_equal([node["Node"] for node in one.ask("catalog/nodes?node-meta=rack:r1")[0]], ["two"], "the hosts in the rack")

    two.client().execute("UPDATE consul_nodes SET meta = '{}'")
    wait_for_rows(two, nodes, [ROW])

    two.kill()
    two.edit(NODE, "[consul]\n")
    start(two)
    check_equal(two.client().query(nodes), [], "the rows without the keys")
    wait_for_rows(one, nodes, [])

    two.terminate()
    two.edit("[consul]\n", NODE)
    start(two)
    wait_for_rows(one, nodes, [ROW])
    two.terminate()
    one.client().execute("UPDATE consul_nodes SET address = '192.0.2.8'")
    two.edit(NODE, "")
    start(two)
    check_equal(two.client().query("SELECT address FROM consul_nodes"), [["192.0.2.8"]], "the operator's row")


def test_forget(workspace: Workspace) -> None:
    """`patina cluster forget` refuses a live host, makes all hosts forget a dead one, and lets it return."""
    one = Finder(workspace, "one")
    two, three = Finder(workspace, "two", [one]), Finder(workspace, "three", [one])
    start(one, two, three)
    workspace.wait_for_members([one, two, three])
    three.cli("service", "register", "web", "--port", 80)
    wait_for_health(one, [("web", "passing")])
    for name, reason in (("three", "so it was not forgotten"), ("one", "is this host"), ("thre", "did you mean 'three'?")):
        refusal = one.cli("cluster", "forget", name, expect=1).stderr
        check(reason in refusal, f"the error for {name}: {refusal}")

    three.kill()
    member = "SELECT state FROM __patina_members WHERE host = 'three'"
    wait_for_rows(one, member, [["down"]])
    output = one.cli("cluster", "forget", "three").stdout
    check(output.startswith(f"Forgot three (127.0.0.1:{three.gossip_port}, actor "), output)
    for agent in (one, two):
        wait_for_rows(agent, member, [])
    wait_for_health(two, [("web", "critical")])
    check_equal(two.cli("cluster", "forget", "three").stdout, "Already forgotten: three.\n", "the repeated command")
    answer = json.loads(two.cli("cluster", "forget", "three", "--prune", "--json").stdout)
    check_equal(answer, {"host": "three", "forgotten": [], "name_in_use": False, "pruned": True}, "the result of pruning")
    wait_for_rows(one, "SELECT id FROM consul_services", [])
    start(three)
    wait_for_health(one, [("web", "passing")])


def test_external_host_right_after_force_leave(workspace: Workspace) -> None:
    """`__patina_members` lists a forgotten host for a moment longer. A registration in that moment takes over its name too."""
    one = Finder(workspace, "one")
    two = Finder(workspace, "two", [one])
    start(one, two)
    workspace.wait_for_members([one, two])
    two.cli("service", "register", "web", "--port", 80)
    wait_for_rows(one, "SELECT node FROM consul_details WHERE kind = 'agent'", [["two"]])
    two.terminate()
    wait_for_rows(one, "SELECT state FROM __patina_members WHERE host = 'two'", [["left"]])
    external = json.dumps({"Node": "two", "Address": "10.0.0.2", "Service": {"Service": "database"}}).encode()
    # Each force-leave claims the names of all members.
    for path, body in (("agent/force-leave/two", None), ("catalog/register", external), ("agent/force-leave/two", None)):
        check_equal(call(one.find(), "PUT", path, body, root="/v1/").status, 200, f"the status of {path}")
    wait_for_health(one, [("database", "passing")])
    check_equal(one.client().query("SELECT node FROM consul_details WHERE kind = 'agent'"), [], "the claimed names")


def add_template(agent: Agent, name: str, text: str) -> pathlib.Path:
    source, destination = agent.directory / f"{name}.rhai", agent.directory / name
    source.write_text(text)
    with agent.configuration.open("a") as file:
        file.write(f'\n[[template]]\nsource = "{source}"\ndestination = "{destination}"\n')
    return destination


def test_out_of_date(workspace: Workspace) -> None:
    """After a restart and on a full disk, commands give errors instead of empty answers, and templates keep their files and recover."""
    one = Finder(workspace, "one")
    two = Finder(workspace, "two", [one])
    refused = two.refusing()
    keys = add_template(two, "keys", '<%= key("mode", "none") %> <%= keys("late/").len() %>')
    servers = add_template(two, "servers", '<% try { for s in service("late") { %><%= s.id %> <% } } catch { %>error<% } %>end')

    def wait_for_files(*expected: str) -> None:
        def texts() -> tuple[str, ...]:
            return tuple(file.read_text() if file.exists() else "" for file in (keys, servers))

        wait_until(lambda: texts() == expected, 60, f"the files are {expected}\n{two.log_end()}")

    def check_uncertain(*commands: str) -> None:
        for command in commands:
            result = two.cli(*command.split(), expect=1)
            check("out of date" in result.stderr and not result.stdout, f"`patina {command}` printed {result.stdout}{result.stderr}")

    def has_failing_template() -> bool:
        return "servers.rhai" in str(two.client().request("GET", "/v1/status").json["problems"])

    start(one, two)
    one.cli("kv", "put", "mode", "old")
    two.cli("service", "register", "web", "--port", 80)
    wait_for_files("old 0", "end")
    check_equal(state(two)["out_of_date"], False, "the state of a host that has caught up")
    check("does not exist" in two.cli("kv", "get", "late/a", expect=1).stderr, "a current host does not deny a missing key")

    two.terminate()
    one.cli("kv", "put", "late/a", "1")
    one.cli("service", "register", "late", "--id", "a", "--port", 80)
    one.started_process.send_signal(signal.SIGSTOP)
    two.start()
    check_equal(state(two)["out_of_date"], True, "the state of a restarted host without a peer")
    two.cli("kv", "put", "mode", "new")
    check_equal(two.cli("kv", "get", "mode").stdout, "new", "a key that the host has")
    check_uncertain("kv get late/a", "kv list late/", "kv export late/", "service list late")
    for verb, key, status in (("get-or-empty", "mode", 200), ("get-or-empty", "late/a", 500), ("get-tree", "late/", 500)):
        body = json.dumps([{"KV": {"Verb": "get", "Key": "mode"}}, {"KV": {"Verb": verb, "Key": key}}]).encode()
        check_equal(call(two, "PUT", "txn", body, root="/v1/").status, status, f"a transaction with {verb} {key}")
    wait_for_health(two, [("web", "passing")])
    wait_until(lambda: f"so {keys} is left alone" in two.log_text(), 30, f"the template of the keys is held\n{two.log_end()}")
    wait_until(has_failing_template, 30, "the template of the service fails")
    check_equal([keys.read_text(), servers.read_text()], ["old 0", "end"], "the files of a restarted host")
    one.started_process.send_signal(signal.SIGCONT)
    wait_for_files("new 1", "a end")

    one.cli("service", "deregister", "a")
    wait_for_files("new 1", "end")
    refused.write_text("q")
    one.cli("kv", "put", "late/b", "2")
    one.cli("service", "register", "late", "--id", "b", "--port", 80)
    wait_until(lambda: state(two)["out_of_date"], 30, "the host with the full disk is out of date")
    check_uncertain("kv get late/b", "service list late")
    # A reload renders all templates.
    two.cli("reload", expect=None)
    wait_until(has_failing_template, 30, "the template of the service fails on a full disk")
    check_equal([keys.read_text(), servers.read_text()], ["new 1", "end"], "the files on a full disk")
    refused.write_text("")
    wait_for_files("new 2", "b end")
    wait_until(lambda: not has_failing_template(), 30, "the health problem ends")


def test_listed_health(workspace: Workspace) -> None:
    """`patina service list` agrees with DNS about a host that is restarting, and about one that cannot store a failed check."""
    one = Finder(workspace, "one")
    one.configure("gossip", "restart_secs = 3600")
    two, three = Finder(workspace, "two", [one]), Finder(workspace, "three", [one])
    refused = three.refusing()
    start(one, two, three)
    two.cli("service", "register", "api", "--port", 80)
    three.cli("service", "register", "web", "--port", 80, "--ttl", "1h")
    three.cli("service", "register", "other", "--port", 80)
    three.cli("service", "report", "web", "passing")
    wait_for_health(one, [("api", "passing"), ("other", "passing"), ("web", "passing")])
    two.terminate()
    wait_for_rows(one, "SELECT state FROM __patina_members WHERE host = 'two'", [["left"]])
    refused.write_text("q")
    three.cli("service", "report", "web", "critical", expect=1)
    wait_for_health(one, [("api", "passing"), ("other", "passing"), ("web", "critical")])
    check_equal([one.dig(f"{name}.service.consul") for name in ("api", "other", "web")], [["127.0.0.1"]] * 2 + [[]], "the answers of DNS")
    refused.write_text("")
