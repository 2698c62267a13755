"""Calls everything that py-consul has: what is offered works, and of the rest each call fails and says why.

Run with the port of an agent.
"""

import inspect
import sys
from collections.abc import Callable, Iterator

import consul

c = consul.Consul(port=int(sys.argv[1]))


def registered() -> bool:
    ttl = consul.Check.ttl("1h")
    arguments = {"service_id": "web-1", "port": 80, "tags": ["blue"], "meta": {"version": "2"}, "check": ttl}
    shown = {"enable_tag_override": True, "weights": {"Passing": 5, "Warning": 1},
             "tagged_addresses": {"lan": {"address": "10.0.0.7", "port": 81}}}
    for _ in range(2):
        assert c.agent.service.register("web", **arguments, **shown)
        assert c.agent.check.ttl_pass("service:web-1", "fine") or c.agent.checks()["service:web-1"]["Status"] == "passing"
    definition = c.agent.service_definition("web-1")
    assert definition["EnableTagOverride"] is True, definition
    assert definition["Weights"] == {"Passing": 5, "Warning": 1}, definition
    assert definition["TaggedAddresses"] == {"lan": {"Address": "10.0.0.7", "Port": 81}}, definition
    assert c.agent.services()["web-1"]["EnableTagOverride"] is True
    return True


# Each is called as programs call it; what it gives has to be true.
def unknown_node_is_refused() -> bool:
    try:
        c.agent.force_leave("absent")
    except consul.ConsulException as error:
        return "No node found with name 'absent'" in str(error)
    return False


OFFERED = {
    "agent.force_leave": unknown_node_is_refused,
    "agent.self": lambda: c.agent.self()["Config"]["Datacenter"] == "dc1",
    "agent.members": lambda: c.agent.members() and c.agent.members(wan=True),
    "agent.service.register": registered,
    "agent.services": lambda: "web-1" in c.agent.services(),
    "agent.service_definition": lambda: c.agent.service_definition("web-1")["Port"] == 80,
    "agent.service.maintenance": lambda: (
        c.agent.service.maintenance("web-1", "true", "disk") and c.agent.service.maintenance("web-1", "false")),
    "agent.maintenance": lambda: c.agent.maintenance("true", "disk") and c.agent.maintenance("false"),
    "agent.check.register": lambda: c.agent.check.register(
        "room", consul.Check.ttl("1h"), check_id="r", notes="of the disk", service_id="web-1"),
    "agent.checks": lambda: c.agent.checks()["r"]["Notes"] == "of the disk" and c.agent.checks()["r"]["Type"] == "ttl",
    "agent.check.ttl_warn": lambda: c.agent.check.ttl_warn("r", "little"),
    "agent.check.ttl_fail": lambda: c.agent.check.ttl_fail("r", "none"),
    "agent.check.ttl_pass": lambda: c.agent.check.ttl_pass("r", "much"),
    "health.service": lambda: c.health.service("web", passing=True)[1][0]["Service"]["ID"] == "web-1",
    "health.checks": lambda: len(c.health.checks("web")[1]) == 2,
    "health.node": lambda: c.health.node("hub")[1],
    "health.state": lambda: c.health.state("passing")[1],
    "health.connect": lambda: c.health.connect("web")[1] == [],
    "health.ingress": lambda: c.health.ingress("web")[1] == [],
    "catalog.datacenters": lambda: c.catalog.datacenters() == ["dc1"],
    "catalog.nodes": lambda: c.catalog.nodes()[1][0]["Node"] == "hub",
    "catalog.node": lambda: c.catalog.node("hub")[1]["Services"]["web-1"]["Service"] == "web",
    "catalog.services": lambda: c.catalog.services()[1]["web"] == ["blue"],
    "catalog.service": lambda: c.catalog.service("web", tag="blue")[1][0]["ServicePort"] == 80,
    "catalog.connect": lambda: c.catalog.connect("web")[1] == [],
    "catalog.register": lambda: c.catalog.register(
        "db1", "10.0.0.9", service={"service": "db", "id": "db-1", "port": 5432},
        check={"name": "up", "status": "passing", "service_id": "db-1"}),
    "catalog.deregister": lambda: c.catalog.deregister("db1"),
    "status.leader": lambda: c.status.leader(),
    "status.peers": lambda: c.status.peers(),
    "kv.put": lambda: c.kv.put("colour", "blue", flags=3),
    "kv.get": lambda: c.kv.get("colour")[1]["Value"] == b"blue",
    "kv.delete": lambda: c.kv.delete("colour") and c.kv.get("colour")[1] is None,
    "txn.put": lambda: c.txn.put([{"KV": {"Verb": "set", "Key": "size", "Value": "MQ=="}}])["Results"][0]["KV"]["Key"] == "size",
    "query.create": lambda: c.query.create("web", name="nearest")["ID"],
    "query.list": lambda: [query["Name"] for query in c.query.list()] == ["nearest"],
    "query.update": lambda: c.query.update(c.query.list()[0]["ID"], service="web", name="nearest", tags=["blue"]),
    "query.get": lambda: c.query.get(c.query.list()[0]["ID"])[0]["Service"]["Tags"] == ["blue"],
    "query.explain": lambda: c.query.explain("nearest")["Query"]["Service"]["Service"] == "web",
    "query.execute": lambda: c.query.execute("nearest")["Nodes"][0]["Service"]["ID"] == "web-1",
    "query.delete": lambda: c.query.delete(c.query.list()[0]["ID"]) and c.query.list() == [],
    # What is never there.
    "event.list": lambda: c.event.list()[1] == [],
    "session.list": lambda: c.session.list()[1] == [],
    "coordinate.nodes": lambda: c.coordinate.nodes()[1] == [],
    "agent.check.deregister": lambda: c.agent.check.deregister("r"),
    "agent.service.deregister": lambda: c.agent.service.deregister("web-1") and "web-1" not in c.agent.services(),
}


def calls(part: object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Callable[..., object]]]:
    for name in sorted(dir(part)):
        value = getattr(part, name)
        if name.startswith("_") or name in ("http", "agent") and path:
            continue
        if inspect.ismethod(value) and path:
            yield ".".join((*path, name)), value
        elif type(value).__module__.startswith("consul.api"):
            yield from calls(value, (*path, name))


def needed(call: Callable[..., object]) -> dict[str, object]:
    """Something for each argument that has to be there."""
    kinds = {"dict": {}, "dict[str, Any]": {}, "bytes": b"x", "bool": True}
    return {name: kinds.get(parameter.annotation, "x") for name, parameter in inspect.signature(call).parameters.items()
            if parameter.default is parameter.empty and parameter.kind is parameter.POSITIONAL_OR_KEYWORD}


everything = dict(calls(c))
unknown = set(OFFERED) - set(everything)
assert not unknown, f"py-consul has no {unknown}"
wrong = []
for name, call in OFFERED.items():
    try:
        if not call():
            wrong.append(f"{name}: what it gives is not right")
    except Exception as error:
        wrong.append(f"{name}: {type(error).__name__} {error}")
refused = 0
for name, call in everything.items():
    if name in OFFERED:
        continue
    more = {"peer_id": "x"} if name.startswith("operator.raft_") and "peer_id" in inspect.signature(call).parameters else {}
    more |= {"agent.token.set": {"token_type": "default"}, "connect.intentions.match": {"by": "source"}}.get(name, {})
    try:
        wrong.append(f"{name}: no error, but {call(**{**needed(call), **more})!r}")
    except consul.ConsulException as error:
        refused += 1
        if "Patina" not in str(error):
            wrong.append(f"{name}: {error}")
    except Exception as error:
        wrong.append(f"{name}: {type(error).__name__} {error}")
print(f"{len(OFFERED)} calls are offered, {refused} are refused")
if wrong:
    sys.exit("\n".join(wrong))
