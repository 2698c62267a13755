"""What a released build left beside its database goes on in this one: services of the host, and queries that somebody follows."""

import gzip
import http.client
import json
from typing import Any

from backup import piped
from harness import Agent, Workspace, check_equal, free_ports, run, wait_until

SCHEMA = """CREATE TABLE services (id TEXT PRIMARY KEY NOT NULL, node TEXT NOT NULL DEFAULT '', port INTEGER NOT NULL DEFAULT 0, \
weight REAL, meta BLOB);
CREATE TABLE pairs (a TEXT NOT NULL, b INTEGER NOT NULL, v TEXT, PRIMARY KEY (a, b));
CREATE TABLE numbers (id INTEGER PRIMARY KEY NOT NULL, n INTEGER, t TEXT);
CREATE INDEX services_node ON services (node);
CREATE TABLE odd (k ANY NOT NULL PRIMARY KEY, v ANY, w TEXT AS (v || '!') STORED) STRICT, WITHOUT ROWID;
CREATE TABLE documents (id UUID PRIMARY KEY NOT NULL, doc TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(doc)), \
kind TEXT AS (doc ->> '$.kind'),
    at DATETIME DEFAULT '1970-01-01 00:00:00');
CREATE INDEX documents_kind ON documents (kind);
"""


def registered(consul_port: int) -> dict[str, dict[str, Any]]:
    """The services of the host; nothing until its agent has opened that port and read them."""
    connection = http.client.HTTPConnection("127.0.0.1", consul_port, timeout=10)
    try:
        connection.request("GET", "/v1/agent/services")
    except ConnectionRefusedError:
        return {}
    answer = connection.getresponse()
    body = answer.read()
    return json.loads(body) if answer.status == 200 else {}


def test_services_and_followed_queries(workspace: Workspace) -> None:
    """For each release in Tests/Released that had them, the services are registered and a subscription is found by its id.

    The subscription of the killed agent is not found: on another machine the kill looks like a power loss, which resets subscriptions."""
    for release in ("f7fdc83", "ffa9591c"):
        check_services_and_subscriptions(workspace, release)


def check_services_and_subscriptions(workspace: Workspace, release: str) -> None:
    released = workspace.root / "Tests" / "Released" / release
    followed = json.loads((released / "followed.json").read_text())
    schema = SCHEMA + run([workspace.patina, "consul", "schema"]).stdout
    for state in ("stopped", "killed"):
        agent = Agent(workspace, f"{release}-{state}", schema=schema)
        for file in (released / "databases" / state).iterdir():
            name = file.name.removesuffix(".gz").replace("state.db", agent.database.name)
            (agent.directory / name).write_bytes(gzip.decompress(file.read_bytes()))
        (consul_port,) = free_ports(1)
        agent.write_configuration([], None, f'[api.consul]\naddr = "127.0.0.1:{consul_port}"')
        agent.start()

        services = wait_until(lambda port=consul_port: registered(port), 20, f"the services of the host are known, {state}")
        # The two hosts had one name, so each shows both registrations.
        check_equal({(service["Service"], *service["Tags"]) for service in services.values()}, {("web", "v1")}, f"services, {state}")

        connection = http.client.HTTPConnection("127.0.0.1", agent.api_port, timeout=10)
        connection.request("GET", f"/v1/subscriptions/{followed[state]}")
        answer = connection.getresponse()
        check_equal(answer.status, 200 if state == "stopped" else 404, f"the subscription, {state}")
        if state == "killed":
            continue
        lines = [json.loads(answer.readline()) for _ in range(2)]
        check_equal((lines[0], list(lines[1])), ({"columns": ["id", "n"]}, ["row"]), f"the subscription goes on, {state}")
        connection.close()


def test_backup_stream_and_tokens(workspace: Workspace) -> None:
    """A compressed backup stream of ffa9591c restores, and a token in its tokens file reads its own table and no other."""
    released = workspace.root / "Tests" / "Released" / "ffa9591c"
    agent = Agent(workspace, "agent", schema=SCHEMA)
    tokens = agent.directory / "tokens.toml"
    tokens.touch(0o600)
    tokens.write_bytes((released / "tokens.toml").read_bytes())
    agent.configuration.write_text(agent.configuration.read_text().replace("[api]\n", f'[api]\ntokens_file = "{tokens}"\n'))
    piped(agent, "restore", "-", feed=(released / "backup.stream.zst").read_bytes())
    agent.start()

    token = (released / "test-token.txt").read_text().strip()
    rows = len((released / "rows" / "numbers.jsonl").read_text().splitlines())
    check_equal(agent.cli("query", "--token", token, "SELECT count(*) FROM numbers").stdout.strip(), str(rows), "rows that the token reads")
    agent.cli("query", "--token", token, "SELECT count(*) FROM pairs", expect=1)
