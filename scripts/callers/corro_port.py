"""corro-port: a page about a cluster on Fly.io, which reads the members from the command line."""

import json
import re
import signal
import time
import uuid

from harness import check, check_equal
from namespaces import PATIENCE, Daemon, Host
from play import ARCHIVE, RELEASES, Play, Value, becomes, check_gone, demand, toml, within
from wire import API, is_number

SCHEMA = """CREATE TABLE node_messages (
    pk TEXT PRIMARY KEY NOT NULL DEFAULT '', node_id TEXT NOT NULL DEFAULT 'no_id', sequence INTEGER NOT NULL DEFAULT 0,
    timestamp TEXT NOT NULL DEFAULT 0);
CREATE INDEX IF NOT EXISTS node_messages_sequence ON node_messages(sequence DESC);
"""


def query(host: Host, sql: str) -> list[dict[str, Value]]:
    """Rows by the names of their columns."""
    status, text = API(host, "127.0.0.1:8081").request("/v1/queries", sql)
    check(status == 200, f"{sql}: {status} {text}")
    first, *events = (json.loads(line) for line in text.splitlines())
    return [dict(zip(first["columns"], event["row"][1], strict=True)) for event in events if "row" in event]


def members(host: Host) -> list[Value]:
    text = host.run("/app/corrosion", "cluster", "members", "--config", "/app/corrosion.toml", user="corrosion", mixed=True).stdout.strip()
    try:
        found = [json.loads(piece) for piece in re.split(r"(?<=\})\s*(?=\{)", text)] if text else []
    except ValueError:
        found = None
    demand(found is not None, f"`cluster members` prints more than objects: {text}")
    for member in found:
        demand({"addr", "cluster_id", "ring", "last_sync_ts"} <= member["state"].keys(), f"a member: {member}")
        demand(all(map(is_number, member["rtts"] or [])), f"a member: {member}")
    return found


def active(host: Host) -> dict[str, str]:
    """Addresses by actors. It takes the time of the last sync for nanoseconds, and wants it within five minutes, or later."""
    synced = [member for member in members(host) if type(member["state"]["last_sync_ts"]) is int]
    return {member["id"]: member["state"]["addr"] for member in synced if member["state"]["last_sync_ts"] > time.time_ns() - 300 * 10**9}


def corro_port(play: Play) -> None:
    first, second, _ = play.hosts
    agents: dict[Host, Daemon] = {}
    actors: dict[Host, str] = {}

    def start(host: Host, seconds: float) -> None:
        agents[host] = host.daemon("/app/corrosion", "agent", "--config", "/app/corrosion.toml", user="corrosion")
        (row,) = within(seconds, lambda: query(host, "SELECT crsql_site_id()"))
        actor = str(uuid.UUID(bytes=bytes(row["crsql_site_id()"])))
        check_equal(actors.setdefault(host, actor), actor, "the actor")

    def see_each_other() -> None:
        for host in play.hosts:
            others = {actors[other]: f"[{other.address6}]:8787" for other in play.others(host)}
            becomes(lambda host=host: active(host), others, f"active members at {host.name}")

    for host in play.hosts:
        with play.step(f"{host.name} starts"):
            host.write("/app/schemas/messages.sql", SCHEMA)
            host.write("/app/corrosion.toml", toml({
                "db.path": "/opt/data/corrosion/state.db", "db.schema_paths": ["/app/schemas"], "gossip.addr": f"[{host.address6}]:8787",
                "gossip.bootstrap": ["corro-port.internal:8787"], "gossip.plaintext": True, "gossip.max_mtu": 1372,
                "gossip.disable_gso": True, "api.addr": "[::]:8081", "admin.path": "/app/admin.sock",
                "telemetry.prometheus.addr": "0.0.0.0:9090", "log.colors": False}))
            names = "".join(f"{each.address6} corro-port.internal\\n" for each in play.hosts)
            host.shell(f"""
                curl -fsSL {RELEASES}/{ARCHIVE} | tar -xz -C /app; mkdir -p /opt/data/corrosion; printf '{names}' >>/etc/hosts
                useradd corrosion; chown -R corrosion: /app /opt/data""")
            start(host, PATIENCE)
        if host is first:
            with play.look("alone it lists nobody"):
                check_equal(members(first), [], "members")
    with play.look("the others are active members"):
        see_each_other()
    with play.look("the agent's own tables are shown"):
        becomes(lambda: len(query(first, "SELECT * FROM __corro_members")), 2, "rows of __corro_members")
        states = [json.loads(row["foca_state"])["state"] for row in query(first, "SELECT * FROM __corro_members")]
        check_equal(states, ["Alive", "Alive"], "states")
        query(first, "SELECT * FROM crsql_tracked_peers")
    with play.step("an agent is restarted, and a message reaches it"):
        agents[second].stop(signal.SIGINT)
        start(second, 15)
        status, text = API(first, "127.0.0.1:8081").request("/v1/transactions", ["INSERT INTO node_messages VALUES ('a', 'one', 1, 'now')"])
        check(status == 200, f"{status} {text}")
        becomes(lambda: [row["pk"] for row in query(second, "SELECT * FROM node_messages ORDER BY sequence DESC LIMIT 10")], ["a"], "rows")
    with play.look("they are active members again"):
        see_each_other()
    with play.step("the machines are destroyed"):
        for host in play.hosts:
            agents[host].stop(signal.SIGINT)
            host.shell("rm -r /app /opt/data")
            check_gone(host)
