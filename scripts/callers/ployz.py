"""Ployz: its successor runs the agent in a container and refuses every field that it does not know; the first one has it as a child."""

import json
import secrets
import signal
import time

from harness import check, check_equal
from namespaces import PATIENCE, Daemon, Host
from play import ARCHIVE, RELEASES, Container, Play, Value, becomes, check_gone, demand, documents, toml, within
from wire import API, Stream, admin, is_number, socket_address

DATA, RUN = "/var/lib/ployz/corrosion", "/run/ployz/corrosion"
SCHEMA = """
CREATE TABLE IF NOT EXISTS cluster (key TEXT NOT NULL PRIMARY KEY, value ANY, updated_at TIMESTAMP NOT NULL DEFAULT '1970-01-01 00:00:00');
CREATE TABLE IF NOT EXISTS machines (
    id TEXT NOT NULL PRIMARY KEY, name TEXT AS (json_extract(info, '$.name')), info TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(info)));
CREATE INDEX IF NOT EXISTS machines_name ON machines (name);
"""
CLAIM = "INSERT INTO cluster (key, value, updated_at) VALUES ('allocator', ?, datetime('now', '-5 seconds')) ON CONFLICT (key) DO NOTHING"
PUBLISH = "INSERT INTO machines (id, info) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET info = excluded.info"


def is_count(value: Value) -> bool:
    return type(value) is int and 0 <= value < 2**64


def has_fields(value: Value, required: set[str], optional: frozenset[str] = frozenset()) -> bool:
    return isinstance(value, dict) and required <= value.keys() <= required | optional


def event(value: Value) -> tuple[str, Value]:
    """The kind and content of a line of a query's answer."""
    demand(isinstance(value, dict) and len(value) == 1, f"no event: {value}")
    ((kind, content),) = value.items()
    match kind:
        case "columns":
            is_right = isinstance(content, list) and all(isinstance(name, str) for name in content)
        case "row":
            is_right = len(content) == 2 and is_count(content[0]) and isinstance(content[1], list)
        case "eoq":
            is_right = has_fields(content, {"time"}, frozenset({"change_id"})) and is_number(content["time"])
            is_right = is_right and (content.get("change_id") is None or is_count(content["change_id"]))
        case _:
            is_right = kind == "change"
    demand(is_right, f"an event that is not taken: {value}")
    return kind, content


class Store:
    def __init__(self, host: Host, address: str, token: str | None) -> None:
        self.api = API(host, address, token, http2=True)

    def execute(self, sql: str, *params: Value) -> list[str]:
        """Returns the errors of the statement."""
        status, text = self.api.request("/v1/transactions", [{"query": sql, "params": params}])
        answer = json.loads(text)
        demand(has_fields(answer, {"results", "time"}, frozenset({"version", "actor_id"})) and is_number(answer["time"]), text)
        demand(answer.get("version") is None or is_count(answer["version"]), text)
        demand(isinstance(answer.get("actor_id"), str | None), text)
        for result in answer["results"]:
            is_done = has_fields(result, {"rows_affected", "time"}) and is_count(result["rows_affected"]) and is_number(result["time"])
            demand(is_done or (has_fields(result, {"error"}) and isinstance(result["error"], str)), text)
        errors = [result["error"] for result in answer["results"] if "error" in result]
        demand(status == 200 or errors, f"{status} {text}")
        return errors

    def query(self, sql: str, *columns: str) -> list[list[Value]]:
        status, text = self.api.request("/v1/queries", {"query": sql, "params": []})
        check(status == 200, f"{sql}: {status} {text}")
        first, *rows, last = (event(value) for value in documents(text))
        demand(first == ("columns", list(columns)) and last[0] == "eoq", f"{sql}: {text}")
        demand(all(kind == "row" and len(row[1]) == len(columns) for kind, row in rows), f"{sql}: {text}")
        return [row[1] for _, row in rows]

    def subscribe(self, sql: str) -> Stream:
        stream = self.api.stream("/v1/subscriptions", {"query": sql, "params": []})
        check_equal(stream.status, 200, "status of a subscription")
        demand(event(stream.event())[0] == "columns", "a subscription does not begin with its columns")
        while (kind := event(stream.event())[0]) != "eoq":
            demand(kind == "row", f"{kind} before the end of the rows")
        return stream

    def publish(self, name: str) -> None:
        check_equal(self.execute(PUBLISH, self.api.host.name, json.dumps({"name": name})), [], "errors")

    def names(self) -> list[str]:
        return [json.loads(info)["name"] for _, info in self.query("SELECT id, info FROM machines ORDER BY name", "id", "info")]

    def versions(self) -> dict[bytes, int]:
        return {bytes(actor): n for actor, n in self.query("SELECT site_id, db_version FROM crsql_db_versions", "site_id", "db_version")}


def ask(host: Host, command: str) -> list[Value]:
    values = []
    for frame in admin(host, f"{RUN}/admin.sock", {"Cluster": command})[:-1]:
        if has_fields(frame, {"Json"}):
            values.append(frame["Json"])
        else:
            demand(has_fields(frame, {"Log"}) and has_fields(frame["Log"], {"level", "msg", "ts"}), f"a frame that is not taken: {frame}")
            demand(isinstance(frame["Log"]["level"], str) and isinstance(frame["Log"]["msg"], str), f"a frame that is not taken: {frame}")
    return values


def gossip(host: Host) -> str:
    return f"[{host.address6}]:51001"


def configure(play: Play, host: Host, keys: dict[str, object], owner: str) -> None:
    common = {
        "db.path": f"{DATA}/store.db", "db.schema_paths": [f"{DATA}/schema.sql"], "gossip.addr": gossip(host), "gossip.plaintext": True,
        "gossip.bootstrap": [gossip(other) for other in play.hosts[:host.number - 1]], "admin.path": f"{RUN}/admin.sock"}
    host.shell(f"install -d -m 700 -o {owner} -g {owner} {DATA} {RUN}")
    host.write(f"{DATA}/config.toml", toml(common | keys), "600", owner)
    host.write(f"{DATA}/schema.sql", SCHEMA, owner=owner)


def ployz2(play: Play) -> None:
    stores: list[Store] = []
    containers = []
    for host in play.hosts:
        with play.step(f"{host.name} starts, catches up and publishes itself"):
            token, wanted = secrets.token_hex(32), stores[0].versions() if stores else {}
            host.shell("useradd --system ployz")
            configure(play, host, {"api.addr": "127.0.0.1:51002", "api.authz.bearer-token": token}, "ployz")
            host.write(f"{DATA}/.api-token", token, "600", "ployz")
            containers.append(Container(play, host, "ployz", [DATA, RUN]))
            containers[-1].create()
            containers[-1].start("corrosion", "agent", "-c", f"{DATA}/config.toml")
            stores.append(store := Store(host, "127.0.0.1:51002", token))
            within(270, lambda store=store: store.query("SELECT 1", "1"), pause=0.5)
            becomes(lambda s=store, w=wanted: [actor for actor in w if s.versions().get(actor, 0) < w[actor]], [], "actors that are behind")
            gaps = "SELECT EXISTS (SELECT 1 FROM __corro_bookkeeping_gaps) AS has_gaps"
            becomes(lambda store=store, gaps=gaps: store.query(gaps, "has_gaps"), [[0]], "gaps")
            check_equal(store.execute(CLAIM, host.name), [], "errors")
            store.publish(host.name)
    with play.look("the founder stays the allocator"):
        sql = "SELECT value AS allocator, updated_at <= datetime('now', '-5 seconds') AS quiet FROM cluster WHERE key = 'allocator'"
        check_equal([store.query(sql, "allocator", "quiet") for store in stores], [[["host-1", 1]]] * 3, "allocators")
    with play.look("a statement that fails is answered with its error"):
        check(stores[0].execute(PUBLISH, "nobody", "{}{"), "what is no JSON is stored")
    with play.look("a change elsewhere is noticed"):
        becomes(stores[0].names, ["host-1", "host-2", "host-3"], "machines")
        stream = stores[0].subscribe("SELECT id, info FROM machines")
        stores[2].publish("renamed")
        check_equal(event(stream.event())[0], "change", "the next event")
        check_equal(stores[0].names(), ["host-1", "host-2", "renamed"], "machines")
    first, others = play.hosts[0], [gossip(host) for host in play.hosts[1:]]
    with play.look("the other machines are up"):
        def alive() -> list[str]:
            return sorted(socket_address(entry["id"]["addr"]) for entry in ask(first, "MembershipStates") if entry["state"] == "Alive")

        becomes(alive, others, "members")
    with play.look("they have round-trip times"):
        def measured() -> list[str]:
            members = ask(first, "Members")
            demand(all(isinstance(m["id"], str) and all(map(is_number, m.get("rtts") or [])) for m in members), f"members: {members}")
            return sorted(socket_address(member["state"]["addr"]) for member in members if member.get("rtts"))

        becomes(measured, others, "members")
    with play.step("it is removed"):
        for container in containers:
            container.stop()
            container.remove()
            container.host.shell("rm -r /var/lib/ployz /run/ployz")
            check_gone(container.host)


def ployz(play: Play) -> None:
    first, second, third = play.hosts
    stores = {host: Store(host, f"[{host.address6}]:51002", None) for host in play.hosts}
    children: dict[Host, Daemon] = {}

    def start(host: Host, network: int) -> None:
        configure(play, host, {"api.addr": stores[host].api.address, "gossip.member_id": network}, "root")
        children[host] = host.daemon("/usr/local/bin/corrosion", "agent", "-c", f"{DATA}/config.toml")
        within(PATIENCE, lambda: stores[host].query("SELECT 1", "1"))

    def stop(host: Host) -> None:
        check_equal(children[host].stop(signal.SIGINT, 10), 0, f"exit code at {host.name}")

    def gaps(host: Host) -> Value:
        status, text = stores[host].api.request("/v1/health?gaps=0")
        check(status == 200, f"health: {status} {text}")
        demand(is_count(count := json.loads(text)["response"]["gaps"]), text)
        return count

    with play.step("it is installed"):
        for host in play.hosts:
            host.shell(f"""
                cd $(mktemp -d); curl -fsSL -O {RELEASES}/{ARCHIVE} -O {RELEASES}/checksums.txt
                grep '  {ARCHIVE}$' checksums.txt | sha256sum -c -; tar -xzf {ARCHIVE}; install -m 0755 corrosion /usr/local/bin/corrosion
                echo v1.0.0 >/usr/local/bin/.corrosion-release-version; rm -r "$PWD" """, seconds=180)
    with play.step("two hosts are one network, and the third, which calls them, another"):
        for host, network in ((first, 40_000), (third, 7), (second, 40_000)):
            start(host, network)
            stores[host].publish(host.name)
        for host in (first, second):
            becomes(stores[host].names, ["host-1", "host-2"], f"machines at {host.name}")
        # What must not happen gets as long again as a call and a sync take.
        time.sleep(3)
        check_equal([stores[first].names(), stores[third].names()], [["host-1", "host-2"], ["host-3"]], "machines of both networks")
    with play.step("the third joins theirs"):
        stop(third)
        start(third, 40_000)
        for host in play.hosts:
            becomes(stores[host].names, ["host-1", "host-2", "host-3"], f"machines at {host.name}")
            becomes(lambda host=host: gaps(host), 0, f"gaps at {host.name}")
    with play.step("the machines are read from the file of a stopped agent"):
        stop(second)
        names = second.run("sqlite3", f"{DATA}/store.db", "SELECT name FROM machines ORDER BY name").stdout.split()
        check_equal(names, ["host-1", "host-2", "host-3"], "machines")
        stores[first].publish("renamed")
        start(second, 40_000)
        becomes(stores[second].names, ["host-2", "host-3", "renamed"], "machines")
    with play.step("it is removed"):
        for host in play.hosts:
            stop(host)
            host.shell("rm -r /var/lib/ployz /run/ployz /usr/local/bin/corrosion /usr/local/bin/.corrosion-release-version")
            check_gone(host)
