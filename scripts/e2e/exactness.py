"""Inputs that look alike, but must not be treated alike, in the PostgreSQL port and the Consul API.

vectors/postgres_exactness.txt has the format of postgres_dialogues.txt.
After adding lines, record PostgreSQL's responses: python3 scripts/e2e/exactness.py PORT USER EMPTY_DATABASE
"""

import json
import pathlib
import sys
import urllib.parse

from harness import Client, Workspace, check, check_equal, wait_until
from postgres_dialogues import converse
from postgres_frames import Connection
from postgres_server import Server, session
from support.agent import CatalogAgent

FILE = pathlib.Path(__file__).with_name("vectors") / "postgres_exactness.txt"
COMPOSED, DECOMPOSED = "\u00e9", "e\u0301"


def replayed(connection: Connection, line: str) -> str:
    """The line with the server's responses. The file has placeholders, because an editor could normalize the real characters."""
    if not line or line.startswith("#"):
        return line
    asked = line.partition(" => ")[0]
    sql = asked.replace("<1>", COMPOSED).replace("<2>", DECOMPOSED).replace("<Kelvin>", "\u212a")
    return f"{asked} => {converse(connection, sql)}"


def test_the_port_answers_as_postgres(workspace: Workspace) -> None:
    """Normalization forms, columns named like the row ID, volatile functions, ANY and ALL, moved keys and date templates."""
    server = Server(workspace, "ash", shared=True)
    connection, _ = session(server.start().port)
    wait_until(lambda: "ERROR" not in converse(connection, "CREATE TABLE ready (id int)"), 60, "the node accepts DDL")
    pairs = [(line, replayed(connection, line)) for line in FILE.read_text().splitlines()]
    differences = [f"expected {line}\n   found {found}" for line, found in pairs if line != found]
    check(not differences, "\n".join(differences))


def test_the_catalog_keeps_normalization_forms_apart(workspace: Workspace) -> None:
    """Hosts, IDs, names, tags and metadata are compared as bytes, as their rows are."""
    agent = CatalogAgent(workspace, "ash").start()

    def put(path: str, document: object = None) -> int:
        return Client(agent.consul_port).request("PUT", "/v1/" + urllib.parse.quote(path), json.dumps(document)).status

    def ports(service: str, wanted: list[int], query: dict[str, str] | None = None) -> None:
        path = f"/v1/catalog/service/{urllib.parse.quote(service)}?{urllib.parse.urlencode(query or {})}"

        def matches() -> bool:
            answer = Client(agent.consul_port).request("GET", path)
            return answer.status == 200 and sorted(each["ServicePort"] for each in answer.json) == wanted

        wait_until(matches, 30, f"{path} lists the ports {wanted}")

    ports("web", [])
    one, two = COMPOSED, DECOMPOSED
    instances = [(one, one, "web"), (one, two, "web"), (two, one, "web"), (one, "a", one), (one, "b", two)]
    for port, (node, key, name) in enumerate(instances, 1):
        service = {"ID": key, "Service": name, "Port": port, "Tags": [key]}
        check_equal(put("catalog/register", {"Node": node, "Address": "192.0.2.1", "NodeMeta": {"k": node}, "Service": service}), 200, key)
    ports("web", [1, 2, 3])
    # The second round may be answered from the response cache.
    for _ in range(2):
        ports(one, [4])
        ports(two, [5])
        ports("web", [1, 3], {"tag": one})
        ports("web", [2], {"tag": two})
    ports("web", [3], {"node-meta": f"k:{two}"})
    for condition in (f'ServiceID == "{two}"', f'"{two}" in ServiceTags', f'ServiceID contains "{two}"'):
        ports("web", [2], {"filter": condition})
    check_equal(put("catalog/deregister", {"Node": one, "ServiceID": two}), 200, "the deregistration")
    ports("web", [1, 3])

    check_equal(put("agent/service/register", {"ID": one, "Name": "own"}), 200, "a service")
    check_equal(put("agent/check/register", {"ID": one, "Name": "own", "TTL": "1h"}), 200, "a check")
    check_equal(put("agent/check/register", {"ID": two, "Name": "own", "TTL": "1h"}), 400, "a check with the other form of the ID")
    check(put("agent/check/register", {"Name": "other", "ServiceID": two, "TTL": "1h"}) >= 400, "a check for the other form is refused")
    for action in ("pass", "deregister"):
        check_equal(put(f"agent/check/{action}/{two}"), 404, f"{action} with the other form")


if __name__ == "__main__":
    postgres, _ = session(int(sys.argv[1]), user=sys.argv[2], database=sys.argv[3], TimeZone="UTC")
    FILE.write_text("".join(replayed(postgres, line) + "\n" for line in FILE.read_text().splitlines()))
