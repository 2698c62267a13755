"""Uncloud: the agent runs in a container without a shell, and a machine joins by getting another configuration."""

import base64
import datetime
import json
import re
import time
import uuid

from harness import check, check_equal
from namespaces import PATIENCE, Host
from play import Container, Play, Value, becomes, check_gone, demand, toml, within
from wire import GoClient, admin, is_number, socket_address

DATA, RUN = "/var/lib/uncloud/corrosion", "/run/uncloud/corrosion"
SCHEMA = """
CREATE TABLE cluster (key TEXT NOT NULL PRIMARY KEY, value ANY, updated_at TIMESTAMP NOT NULL DEFAULT '1970-01-01 00:00:00');
CREATE TABLE machines (
    id TEXT NOT NULL PRIMARY KEY, name TEXT AS (json_extract(info, '$.name')), info TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(info)));
CREATE TABLE containers (
    id TEXT NOT NULL PRIMARY KEY, container TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(container)), machine_id TEXT NOT NULL DEFAULT '',
    service_name TEXT AS (json_extract(container, '$.Labels."service.name"')),
    updated_at TIMESTAMP NOT NULL DEFAULT '1970-01-01 00:00:00');
CREATE INDEX machines_name ON machines (name);
CREATE INDEX containers_service_name ON containers (service_name);
"""
PUT = "INSERT OR REPLACE INTO cluster (key, value, updated_at) VALUES (?, ?, datetime('now', 'subsec'))"
CONTAINERS = "SELECT c.id, c.service_name FROM containers c JOIN machines m ON m.id = c.machine_id"


class Machine:
    def __init__(self, play: Play, host: Host) -> None:
        self.host = host
        self.token = uuid.uuid4().hex
        self.store = GoClient(host, "127.0.0.1:51002", self.token)
        self.gossip = f"[{host.address6}]:51001"
        host.shell(f"useradd --system uncloud; install -d -m 700 -o uncloud -g uncloud {DATA} {RUN}")
        host.write(f"{DATA}/schema.sql", SCHEMA, owner="uncloud")
        self.container = Container(play, host, "uncloud", [DATA, RUN])
        self.container.create()
        self.configure("127.0.0.1:51001", [])
        self.start()

    def configure(self, address: str, bootstrap: list[str]) -> None:
        keys = {
            "db.path": f"{DATA}/store.db", "db.schema_paths": [f"{DATA}/schema.sql"], "gossip.addr": address, "gossip.max_mtu": 1232,
            "gossip.plaintext": True, "api.addr": "127.0.0.1:51002", "api.authz.bearer-token": self.token,
            "admin.path": f"{RUN}/admin.sock"}
        self.host.write(f"{DATA}/config.toml", toml(keys | ({"gossip.bootstrap": bootstrap} if bootstrap else {})), "600", "uncloud")

    def start(self) -> None:
        self.container.start("corrosion", "agent", "-c", f"{DATA}/config.toml")
        within(15, lambda: self.store.query("SELECT 1 FROM cluster LIMIT 1"), pause=0.05)

    def enter(self, members: list["Machine"]) -> None:
        self.configure(self.gossip, [member.gossip for member in members])
        self.container.stop()
        self.start()

    def versions(self) -> dict[bytes, int]:
        found = {bytes(actor): version for actor, version in self.store.query("SELECT site_id, db_version FROM crsql_db_versions")}
        demand(all(len(actor) == 16 and type(version) is int for actor, version in found.items()), f"versions: {found}")
        return found

    def behind(self, wanted: dict[bytes, int]) -> list[bytes]:
        versions = self.versions()
        return [actor for actor, version in wanted.items() if versions.get(actor, 0) < version]

    def reached(self, wanted: dict[bytes, int]) -> list[list[Value]]:
        """The one query of newer versions."""
        return self.store.query(f"""
            WITH wanted(actor_id, version) AS (VALUES {", ".join(["(?, ?)"] * len(wanted))})
            SELECT NOT EXISTS (SELECT 1 FROM wanted w LEFT JOIN crsql_db_versions AS current ON current.site_id = w.actor_id
                WHERE COALESCE(current.db_version, 0) < w.version
                OR EXISTS (SELECT 1 FROM __corro_bookkeeping_gaps WHERE actor_id = w.actor_id AND start <= w.version)
                OR EXISTS (SELECT 1 FROM __corro_seq_bookkeeping WHERE site_id = w.actor_id AND db_version <= w.version))""",
            *(value for actor, version in wanted.items() for value in (list(actor), version)))

    def ask(self, command: str) -> list[Value]:
        frames = admin(self.host, f"{RUN}/admin.sock", {"Cluster": command})
        return [frame["Json"] for frame in frames if isinstance(frame, dict) and "Json" in frame]

    def alive(self) -> list[str]:
        """The addresses of members whose newest state is Alive."""
        newest: dict[str, Value] = {}
        for entry in self.ask("MembershipStates"):
            identity = entry["id"]
            demand(entry["state"] in ("Alive", "Suspect", "Down") and is_number(identity["ts"]), f"a member's state: {entry}")
            demand(abs((int(identity["ts"]) >> 32) - time.time()) < 3600, f"`ts` is no time of today: {entry}")
            known = newest.setdefault(str(uuid.UUID(identity["id"])), entry)
            if known["id"]["ts"] < identity["ts"]:
                known.update(entry)
        return sorted(socket_address(entry["id"]["addr"]) for entry in newest.values() if entry["state"] == "Alive")

    def measured(self) -> list[str]:
        """The addresses of members with round-trip times."""
        members = self.ask("Members")
        demand(all(is_number(rtt) for member in members for rtt in member["rtts"] or []), f"members: {members}")
        return sorted(socket_address(member["state"]["addr"]) for member in members if member["rtts"])

    def report(self, container: str, service: str) -> int:
        return self.store.execute(
            """INSERT INTO containers (id, container, machine_id, updated_at) VALUES (?, ?, ?, datetime('now')) ON CONFLICT (id) DO UPDATE
            SET container = excluded.container, updated_at = excluded.updated_at WHERE containers.container != excluded.container""",
            container, json.dumps({"Labels": {"service.name": service}}), self.host.name)


def uncloud(play: Play) -> None:
    with play.step("each machine is installed, and is ready alone"):
        first, second, third = machines = [Machine(play, host) for host in play.hosts]
    with play.step("the first begins the cluster"):
        first.enter([])
        first.store.execute(PUT, "network", "10.210.0.0/16")
    for index, machine in enumerate(machines):
        with play.step(f"{machine.host.name} is added"):
            first.store.execute("INSERT INTO machines (id, info) VALUES (?, ?)", machine.host.name, json.dumps({"name": f"m{index}"}))
            wanted = first.versions()
            check(any(wanted.values()), f"the first machine has no versions: {wanted}")
            if index:
                machine.enter(machines[:index])
            becomes(lambda machine=machine, wanted=wanted: machine.behind(wanted), [], "actors that are behind")
            becomes(lambda machine=machine: machine.store.query("SELECT actor_id, start, end FROM __corro_bookkeeping_gaps"), [], "gaps")
            becomes(lambda machine=machine, wanted=wanted: machine.reached(wanted), [[1]], "whether the versions are reached")
            # It goes to work now, and does not ask again.
            check_equal(machine.store.query("SELECT name FROM machines ORDER BY name"), [[f"m{n}"] for n in range(index + 1)], "machines")
    with play.look("a version that nobody has is not reached"):
        check_equal(third.reached({actor: version + 1000 for actor, version in wanted.items()}), [[0]], "whether it is reached")
    with play.look("bytes come back as text, by ranges of keys"):
        secret = base64.b64encode(bytes(range(256))).decode()
        for key in ("secrets/a", "secrets/\U0001f511", "secrets0"):
            second.store.execute(PUT, key, secret)
        between = ("SELECT key, value FROM cluster WHERE key >= ? AND key < ? ORDER BY key", "secrets/", "secrets/\U0010ffff")
        becomes(lambda: third.store.query(*between), [["secrets/a", secret], ["secrets/\U0001f511", secret]], "secrets")
    with play.look("a row says when it was written"):
        ((text,),) = third.store.query("SELECT updated_at FROM cluster WHERE key = 'network'")
        demand(re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?", text), f"{text!r} is no time")
        check(abs(datetime.datetime.fromisoformat(f"{text}Z").timestamp() - time.time()) < 3600, f"it was written at {text}")
    with play.step("containers are followed"):
        check_equal([first.report("c1", "web"), first.report("c1", "web")], [1, 0], "rows changed by the same upsert twice")
        becomes(lambda: second.store.query(CONTAINERS), [["c1", "web"]], "containers")
        following = second.store.subscribe(CONTAINERS)
        third.report("c3", "db")
        following.follow(lambda rows: sorted(rows) == [["c1", "web"], ["c3", "db"]])
    with play.step("the image is upgraded, and the subscription goes on"):
        second.container.stop()
        second.container.remove()
        first.store.execute("DELETE FROM containers WHERE id = ?", "c1")
        third.report("c3", "cache")
        tables = second.host.run("sqlite3", "-readonly", f"{DATA}/store.db", "SELECT name FROM sqlite_master", user="uncloud").stdout
        check("__corro_bookkeeping" not in tables.split(), "the file would be taken for one of Corrosion 0.x")
        second.container.create()
        second.start()
        within(PATIENCE, following.resume)
        following.follow(lambda rows: rows == [["c3", "cache"]])
    for name, read in (("are alive", Machine.alive), ("have round-trip times", Machine.measured)):
        with play.look(f"the other machines {name}"):
            for machine in machines:
                others = [other.gossip for other in machines if other is not machine]
                becomes(lambda machine=machine, read=read: read(machine), others, f"members at {machine.host.name}")
    with play.step("it is removed"):
        for machine in machines:
            machine.container.remove()
            machine.host.shell("rm -r /var/lib/uncloud /run/uncloud")
            check_gone(machine.host)
