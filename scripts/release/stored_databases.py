"""Records three agents with schema files: databases, backups, rows, subscriptions, a token and event logs."""

import gzip
import json
import pathlib
import shutil
from functools import partial

from backup import piped
from released import SCHEMA
from support import Agent, Client, Workspace, check_equal, run, wait_until

TABLES = ("services", "pairs", "numbers", "odd", "documents")
# The endings of files that hold no state.
TRANSIENT = ("-shm", ".lock", "-spare", ".sock")


def write_history(agents: list[Agent]) -> None:
    """The agents take turns to insert, overwrite and delete rows, with keys and values of every storage class."""
    for step in range(30):
        odd_key = (step, f"0{step}", step + 0.5, [1, step])[step % 4]
        odd_value = (None, 1, 1.0, "1", [0])[step % 5]
        document = json.dumps({"kind": "web" if step % 2 else "db", "n": step})
        agents[step % 3].client().execute(
            ["INSERT INTO services VALUES (?, ?, ?, ?, x'00ff07') ON CONFLICT DO UPDATE SET port = excluded.port, meta = NULL",
             [f"s{step % 20}", f"n{step % 4}", 8000 + step, step / 4 - 2]],
            ["INSERT OR REPLACE INTO pairs VALUES (?, ?, ?)", ["zé" if step % 2 else "x", step % 7, f"v{step}"]],
            ["INSERT INTO odd (k, v) VALUES (?, ?)", [odd_key, odd_value]],
            ["INSERT OR REPLACE INTO documents (id, doc) VALUES (?, ?)", [f"{step % 11:08}-0000-4000-8000-000000000000", document]],
            ["INSERT INTO numbers SELECT value, key, 'row ' || value FROM json_each(?)", [json.dumps([*range(step, 240, 30)])]],
            ["DELETE FROM numbers WHERE id = ?", [step - 3]],
            ["DELETE FROM services WHERE id = ?", [f"s{step // 6}"]])


def rows(agent: Agent) -> dict[str, str]:
    """The rows of each table, as ReleasedTests prints them."""
    client, encode = agent.client(), partial(json.dumps, ensure_ascii=False, separators=(",", ":"))
    return {table: "".join(f"{encode(row)}\n" for row in client.query(f"SELECT * FROM {table} ORDER BY 1, 2")) for table in TABLES}


def register_service(agent: Agent, consul_port: int) -> None:
    service = {"Name": "web", "ID": f"web-{agent.name}", "Port": 81, "Tags": ["v1"], "Check": {"TTL": "60m", "Status": "passing"}}
    consul = Client(consul_port)
    wait_until(lambda: consul.request("PUT", "/v1/agent/service/register", json.dumps(service)).status == 200, 60, "the registration")


def subscribe(agent: Agent) -> str:
    """Returns the ID of a new subscription that has logged a change."""
    connection = agent.client().connection
    connection.request("POST", "/v1/subscriptions", '"SELECT id, n FROM numbers WHERE n > 5"', {"content-type": "application/json"})
    response = connection.getresponse()
    check_equal(response.status, 200, "the subscription")
    events = map(json.loads, response)
    next(event for event in events if "eoq" in event)
    agent.client().execute("INSERT INTO numbers SELECT max(id) + 1, 77, 'followed' FROM numbers")
    next(event for event in events if "change" in event)
    return str(response.headers["corro-query-id"])


def compress(file: pathlib.Path, target: pathlib.Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(gzip.compress(file.read_bytes(), mtime=0))


def record(workspace: Workspace, folder: pathlib.Path) -> None:
    schema = SCHEMA + run([workspace.patina, "consul", "schema"]).stdout
    agents: list[Agent] = []
    for name in ("stopped", "killed", "third"):
        agent = Agent(workspace, name, agents[:1], schema=schema, lines=f'host_name = "{name}"', options=["--record", "events"])
        consul_port = agent.add_listener("api.consul", "addr")
        agents.append(agent.start())
        register_service(agent, consul_port)
    stopped, killed, third = agents
    workspace.wait_for_members(agents)
    write_history(agents)
    (folder / "followed.json").write_text(json.dumps({agent.name: subscribe(agent) for agent in (stopped, killed)}) + "\n")
    wait_until(lambda: rows(stopped) == rows(killed) == rows(third), 60, "the agents have equal rows")
    (folder / "rows").mkdir()
    for table, lines in rows(stopped).items():
        (folder / f"rows/{table}.jsonl").write_text(lines)

    stopped.cli("backup", workspace.directory / "backup.db")
    compress(workspace.directory / "backup.db", folder / "databases/backup.db.gz")
    (folder / "backup.stream.zst").write_bytes(piped(stopped, "backup", "-", "--compress").stdout)
    tokens = workspace.directory / "tokens.toml"
    (folder / "test-token.txt").write_text(stopped.cli("token", "create", "reader", "--read", "numbers", "--file", tokens).stdout)
    shutil.copyfile(tokens, folder / tokens.name)

    for agent in (stopped, third):
        check_equal(agent.terminate(60)[0], 0, f"the exit code of {agent.name}")
    killed.kill()
    for agent in (stopped, killed):
        for file in agent.directory.glob(f"*{agent.database.name}*"):
            if not file.name.endswith(TRANSIENT):
                compress(file, folder / "databases" / agent.name / f"{file.name.replace(agent.database.name, 'state.db')}.gz")
    (folder / "events").mkdir()
    for number, agent in enumerate(agents, 1):
        shutil.copyfile(agent.directory / "events/events-000001.log", folder / f"events/events-{number:06}.log")
