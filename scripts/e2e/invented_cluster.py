"""An answer of `GET /v1/cluster` for a cluster of any size with troubles of several kinds, and a server that shows the page with it."""

import http.server
import json
import random
import threading
from typing import Any

from harness import Answer

NOW = 1_800_000_000_000
REGIONS = "ams arn atl bog bom bos cdg den dfw ewr fra gru hkg iad jnb lax lhr nrt sin syd".split()
QUERIES = ["SELECT s.*, c.status FROM services s JOIN checks c ON c.service = s.id", "SELECT id FROM apps"]
# What a member may say of itself.
MARKUP = "<img src=x onerror=alert(1)>\u202e"
Document = dict[str, Any]


def hosts(count: int, regions: list[str], chance: random.Random) -> list[Document]:
    found = []
    for number in range(count):
        place = number * len(regions) // count
        found.append({
            "id": f"{number:08x}-0000-4000-8000-000000000000", "name": f"{regions[place]}-{number + 1}", "region": regions[place],
            "address": f"10.{place}.{number // 250}.{number % 250 + 1}:4001", "state": "alive",
            "since": NOW - chance.randrange(3, 40) * 86_400_000, "rtt_ms": 0.4 + 11 * place + chance.random(), "self": number == 0,
            "health": "ok", "last_heard": NOW - 900, "told_at": NOW - 4_000, "build": "0.1.0", "caught_up": True, "behind_seconds": 0.0,
            "missing_versions": 0, "p99_lag": chance.uniform(0.1, 0.4), "disk_free_bytes": chance.randrange(20, 400) << 30, "problems": [],
            "ephemeral": False, "schema": None})
    return found


def concern(kind: str, title: str, troubled: list[Document], since: int, text: str | None = None, advice: str | None = None) -> Document:
    health = "critical" if kind == "down" else "warning"
    for host in troubled:
        host["health"] = health
        host["problems"] += [{"kind": kind, "text": text, "since": since}] if text else []
    items = [{"host": host["id"], "name": host["name"], "since": since, "text": text} for host in troubled[:20]]
    return {"kind": kind, "title": title, "health": health, "count": len(troubled), "advice": advice, "items": items}


def cluster(count: int) -> Document:
    """Of at least 10 hosts."""
    chance = random.Random(count)
    regions = REGIONS[:max(3, count // 50)]
    members = hosts(count, regions, chance)
    down, behind, full, strange = members[count // 2:count // 2 + 1 + count // 40], members[-1], members[2], members[3]
    for host in down:
        host.update(state="down", since=NOW - 260_000, last_heard=NOW - 270_000)
    behind.update(behind_seconds=312.0, missing_versions=48_211, p99_lag=14.2)
    full.update(disk_free_bytes=410 << 20)
    strange.update(build=MARKUP)
    attention = [
        concern("down", "Down", down, NOW - 260_000, advice="Look whether the machine and its agent run (`systemctl status patina`)."),
        concern("behind", "Behind", [behind], NOW - 312_000, advice="Its answers are old: keep readers away until it has caught up."),
        concern("disk", "Disks", [full], NOW - 7_500_000, "the disk of the database has 410 MiB left: make room on it"),
        concern("other", "Other problems", [strange], NOW - 60_000, MARKUP)]
    places = [(host["name"], regions.index(host["region"])) for host in members if host["state"] == "alive"]
    places = places if count <= 50 else [(region, place) for place, region in enumerate(regions)]
    medians = [[None if source == target and count <= 50 else 3.1 if target == places[-1] and source != target
                else 0.002 + 0.013 * abs(source[1] - target[1]) * chance.uniform(0.9, 1.2) for target in places] for source in places]
    tables = [{"name": name, "rows": 2_400_000 >> 2 * place, "bytes": 900_000_000 >> place, "changes": 1,
               "changes_per_second": 410 / 9**place, "last_writer": chance.choice(members)["id"], "last_written": NOW - 1_000 * 7**place}
              for place, name in enumerate(["machines", "services", "checks", "apps", "volumes"])]
    subscriptions = [{"id": str(place), "sql": sql, "listeners": 12 >> place, "rows": 31_000 >> 3 * place, "cost_seconds": 8.4 / 5**place,
                      "backlog": 900 * place, "stalled_seconds": 42.0 * place}
                     for place, sql in enumerate(QUERIES)]
    return {
        "time": NOW, "self": members[0]["id"], "health": "critical", "attention": attention, "hosts": members,
        "lag": {"by": "host" if count <= 50 else "region", "places": [name for name, _ in places], "p50": medians,
                "p99": [[median and median * 2.5 for median in row] for row in medians]},
        "problems": [],
        "database": {"bytes": 1_800_000_000, "log_bytes": 12 << 20, "table_count": 5, "tables": tables, "subscription_count": 2,
                     "subscriptions": subscriptions},
        "unapplied": {"waiting_versions": 0, "refused": 17, "groups": [
            {"table": "machines", "column": "cpus", "reason": "CHECK constraint failed: cpus > 0", "count": 17, "bytes": 340,
             "first_key": "7"}]},
        "audit": {"rows": 91_200_000, "passes": 38, "last_pass": NOW - 200_000, "mended": 2, "not_mended": 0, "mended_elsewhere": 0,
                  "left": 0, "open": [{"table": "apps", "key": "shop", "cause": "differs"}]},
        "certificates": [{"key": "gossip.tls.cert_file", "path": "/etc/patina/server_cert.pem", "ends": NOW + 212 * 86_400_000}],
        "copy": None, "services": None,
        "schema": {"shared": False, "configured": "files", "complete": True, "pending_count": 0, "changes": []}}


class Stage(http.server.ThreadingHTTPServer):
    """Serves the page as an agent gave it, and `document` for its data."""

    def __init__(self, page: Answer, document: Document) -> None:
        super().__init__(("127.0.0.1", 0), Usher)
        self.page, self.document = page, document
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class Usher(http.server.BaseHTTPRequestHandler):
    server: Stage

    def do_GET(self) -> None:
        is_data = self.path == "/v1/cluster"
        self.send_response(200)
        for name in () if is_data else ("content-type", "content-security-policy"):
            self.send_header(name, self.server.page.headers[name])
        self.end_headers()
        self.wfile.write(json.dumps(self.server.document).encode() if is_data else self.server.page.body)

    def log_message(self, *_: object) -> None:
        pass
