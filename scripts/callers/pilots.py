"""Pilots: acts on missing rows only when the agent's own tables say that none are under way, and seeds a host anew when in doubt."""

import secrets
import time

from harness import check, check_equal
from namespaces import PATIENCE, Host
from play import ARCHIVE, RELEASES, Play, becomes, check_gone, documents, toml, unit, within
from wire import GoClient

DATA, RUN = "/var/lib/pilots/corrosion", "/run/pilots/corrosion"
UNIT = "/etc/systemd/system/corrosion.service"
SCHEMA = """
CREATE TABLE IF NOT EXISTS hosts (id TEXT NOT NULL PRIMARY KEY, last_seen INTEGER NOT NULL DEFAULT 0);
CREATE TABLE IF NOT EXISTS machines (id TEXT NOT NULL PRIMARY KEY, host_id TEXT NOT NULL DEFAULT '', state TEXT NOT NULL DEFAULT '');
CREATE INDEX IF NOT EXISTS machines_host ON machines (host_id);
"""
TOKEN = secrets.token_hex(32)


def install(play: Play, host: Host) -> None:
    host.shell(f"""
        cd $(mktemp -d); curl -fsSL {RELEASES}/{ARCHIVE} | tar -xz
        install -D -m 0755 "$(find . -name corrosion -type f | head -n 1)" /opt/pilots/bin/corrosion; rm -r "$PWD"
        ln -sf /opt/pilots/bin/corrosion /usr/local/bin/corrosion; echo v1.0.0 >/opt/pilots/bin/.corrosion-version; mkdir -p {RUN}""")
    host.write(f"{DATA}/schema.sql", SCHEMA)
    host.write(f"{DATA}/config.toml", mode="600", content=toml({
        "db.path": f"{DATA}/store.db", "db.schema_paths": [f"{DATA}/schema.sql"], "gossip.addr": f"[{host.address6}]:51001",
        "gossip.bootstrap": [f"[{other.address6}]:51001" for other in play.hosts[:host.number - 1]], "gossip.max_mtu": 1232,
        "gossip.plaintext": True, "api.addr": "127.0.0.1:51002", "api.authz.bearer-token": TOKEN, "admin.path": f"{RUN}/admin.sock"}))
    host.write(UNIT, unit(ExecStart=f"/opt/pilots/bin/corrosion agent --config {DATA}/config.toml", Restart="always", RestartSec="2"))
    host.shell("systemctl daemon-reload; systemctl enable --now corrosion")


def heartbeat(store: GoClient) -> None:
    within(PATIENCE, lambda: store.query("SELECT 1 FROM hosts LIMIT 1"))
    sql = "INSERT INTO hosts (id, last_seen) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET last_seen = excluded.last_seen"
    store.execute(sql, store.api.host.name, time.time_ns())


def versions(store: GoClient) -> dict[str, int]:
    return dict(store.query("SELECT hex(site_id), db_version FROM crsql_db_versions"))


def check_complete(store: GoClient, peers: list[GoClient]) -> None:
    check_equal(store.query("SELECT COUNT(*) FROM __corro_bookkeeping_gaps"), [[0]], "gaps")
    own, members = versions(store), [actor for (actor,) in store.query("SELECT hex(actor_id) FROM __corro_members")]
    check(len(members) >= len(peers) and set(members) <= own.keys(), f"the members {members} are not all among {own}")
    for peer in peers:
        theirs = versions(peer)
        check(all(own.get(actor, 0) >= version for actor, version in theirs.items()), f"{peer.api.host.name} is ahead: {theirs}, {own}")


def count_hosts(host: Host) -> int:
    options = ["-sf", "--http2-prior-knowledge", "-H", f"Authorization: Bearer {TOKEN}", "-H", "Content-Type: application/json"]
    text = host.run("curl", *options, "-d", '"SELECT count(*) FROM hosts"', "http://127.0.0.1:51002/v1/queries").stdout
    return next(event["row"][1][0] for event in documents(text) if "row" in event)


def pilots(play: Play) -> None:
    first, second, third = stores = [GoClient(host, "127.0.0.1:51002", TOKEN) for host in play.hosts]

    def pass_gates(machines: int) -> None:
        for store in stores:
            within(PATIENCE, lambda store=store: check_complete(store, [other for other in stores if other is not store]))
            # A row that is missing now counts as one that was never written.
            check_equal(store.query("SELECT COUNT(*) FROM machines"), [[machines]], f"machines at {store.api.host.name}")

    for store in stores:
        with play.step(f"{store.api.host.name} is bootstrapped"):
            install(play, store.api.host)
            heartbeat(store)
    with play.step("after a bulk write every host may act"):
        first.execute(
            """INSERT INTO machines (id, host_id, state) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?)
            SELECT 'm' || i, 'host-1', 'running' FROM n""", play.rows)
        pass_gates(play.rows)
    with play.look("the planner's statistics are refreshed"):
        first.execute("ANALYZE")
    with play.step("its cache follows the machines over a restart"):
        sql = "SELECT id, state FROM machines WHERE id = 'm1'"
        cache = second.subscribe(sql)
        first.execute("UPDATE machines SET state = 'suspended' WHERE id = 'm1'")
        cache.follow(lambda rows: rows == [["m1", "suspended"]])
        second.api.host.shell("systemctl restart corrosion")
        first.execute("UPDATE machines SET state = 'running' WHERE id = 'm1'")
        within(PATIENCE, cache.resume)
        if "columns" not in cache.stream.event():
            cache = second.subscribe(sql)
        cache.follow(lambda rows: rows == [["m1", "running"]])
    with play.step("a host is seeded anew"):
        host = third.api.host
        host.shell(f"""
            systemctl stop corrosion; cd {DATA}; mkdir former; mv store.db* former; [ ! -e subscriptions ] || mv subscriptions former
            systemctl start corrosion""")

        def is_steady() -> None:
            for pause in (0, 2, 2):
                time.sleep(pause)
                check_equal(count_hosts(host), count_hosts(first.api.host), "hosts")

        within(120, is_steady)
        heartbeat(third)
        pass_gates(play.rows)
        third.execute("UPDATE machines SET host_id = 'host-3' WHERE id = 'm1'")
        becomes(lambda: first.query("SELECT host_id FROM machines WHERE id = 'm1'"), [["host-3"]], "the machine's host")
    with play.step("it is removed"):
        for host in play.hosts:
            host.shell(f"systemctl disable --now corrosion; rm -r {UNIT} /opt/pilots /var/lib/pilots /run/pilots /usr/local/bin/corrosion")
            check_gone(host)
