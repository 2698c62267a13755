"""`patina sim capture`: a running cluster becomes a scenario that runs as written and resembles it."""

import json
import os
import pathlib
import re
import socket
import socketserver
import subprocess
import threading
import time
import tomllib
from typing import Any

from support import Agent, Workspace, check, check_equal, cpu_bound, free_ports, run, timed, wait_until

# Valid tables to which generated rows cannot simply be written.
AWKWARD = """
CREATE TABLE "order ""items""\" (
    "shop id" BLOB NOT NULL, line INTEGER NOT NULL, state TEXT NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'paid')),
    note TEXT NOT NULL DEFAULT '', PRIMARY KEY ("shop id", line)
) WITHOUT ROWID;
CREATE TABLE documents (id TEXT NOT NULL PRIMARY KEY, body TEXT NOT NULL DEFAULT '{}', kind TEXT AS (json_extract(body, '$.kind')));
CREATE INDEX documents_kind ON documents (kind);
CREATE TABLE tags (document TEXT NOT NULL, tag TEXT NOT NULL, PRIMARY KEY (document, tag));
CREATE TABLE unused (id INTEGER NOT NULL PRIMARY KEY, amount INTEGER NOT NULL DEFAULT 1 CHECK (amount > 0));
"""
ITEMS = 'order "items"'
SECRET = "hunter2"

ROUND_TRIPS = {("ams", "ams"): 8, ("iad", "iad"): 8, ("syd", "syd"): 8, ("ams", "iad"): 80, ("ams", "syd"): 240, ("iad", "syd"): 190}
# Table, region, operation, transactions per second.
WRITES = [("orders", "ams", "insert", 20), ("orders", "iad", "update", 15), ("sessions", "syd", "insert", 15)]
# A delivery takes 4, 40, 95 or 120 ms. Of those of WRITES, 53% take up to 40 ms, so a little noise doubles the median. Of these, 44% take
# up to 40 ms and 72% up to 95 ms.
STEADY_WRITES = [("orders", "ams", "insert", 12), ("orders", "iad", "update", 13), ("sessions", "syd", "insert", 30)]


def twelve_hosts(seconds: int, drain: int = 5, writes: list[tuple[str, str, str, int]] = WRITES) -> str:
    """A scenario of 12 hosts in three regions, for real agents."""
    text = f"""
format = 1
name = "twelve"
about = "A deployment to capture."
[run]
duration = "{seconds}s"
warmup = "5s"
drain = "{drain}s"
[topology]
nodes = 12
regions = [{{ name = "ams" }}, {{ name = "iad" }}, {{ name = "syd" }}]
[node]
disk.synchronous = "full"
[schema]
sql = '''
CREATE TABLE orders (id INTEGER NOT NULL PRIMARY KEY, state TEXT NOT NULL DEFAULT '', total INTEGER NOT NULL DEFAULT 0);
CREATE TABLE sessions (token BLOB NOT NULL PRIMARY KEY, data TEXT NOT NULL DEFAULT '');
'''
rows = [{{ table = "orders", count = 500, row = "200B" }}]
[[check]]
eventually = "converged"
after = "heal"
within = "{drain}s"
"""
    for (one, other), milliseconds in ROUND_TRIPS.items():
        text += f'[[link]]\nfrom = "region:{one}"\nto = "region:{other}"\ndirection = "both"\n'
        text += f'latency = "{milliseconds * 475}us..{milliseconds * 525}us"\n'
    for table, region, operation, rate in writes:
        text += f'[[workload]]\nkind = "upsert"\ntable = "{table}"\nat = "region:{region}"\nrate = "{rate}/s"\nrow = "200B"\n'
        text += f'keys = {{ dist = "{"new" if operation == "insert" else "existing"}" }}\n'
    return text


def live_environment(folder: pathlib.Path) -> dict[str, str]:
    """Makes `live run` put its agents below the folder."""
    return {**os.environ, "TMPDIR": str(folder)}


def capture_live(patina: str, folder: pathlib.Path, out: pathlib.Path, window: int) -> dict[str, Any]:
    """Captures the agents of a live run of `twelve_hosts` once their load has begun. The asked agent is in ams."""

    def loaded() -> pathlib.Path | None:
        for configuration in folder.glob("patina-live-*/node-0/config.toml"):
            rows = subprocess.run([patina, "query", "-c", configuration, "SELECT 1 FROM sessions LIMIT 1"], capture_output=True).stdout
            return configuration if rows.strip() else None
        return None

    configuration = wait_until(loaded, 60, "the load of the live run begins", pause=0.5)
    command = [patina, "sim", "capture", "-c", configuration, "--out", out, "--window", f"{window}s", "--json"]
    return json.loads(run(command, timeout=window + 30).stdout)


def simulate(workspace: Workspace, scenario: pathlib.Path, *options: object) -> dict[str, Any]:
    return json.loads(run([workspace.patina, "sim", "run", scenario, "--json", *options], timeout=300).stdout)


def check_close(found: float, expected: float, what: str) -> None:
    check(abs(found - expected) <= expected / 5, f"{what} is {found}, not within 20% of {expected}")


def one_way(latency: str | dict[str, str]) -> float:
    """Half the median round trip of a captured latency, in milliseconds."""
    if isinstance(latency, dict):
        # The sum of two exponential delays has its median at 1.68 times the mean of one.
        return one_way(latency["min"]) + 0.84 * one_way(latency["mean"])
    ends = [float(end.removesuffix("ms")) for end in latency.split("..")]
    return sum(ends) / len(ends)


@timed
def test_twelve_agents(workspace: Workspace) -> None:
    """The scenario of 12 agents behind delayed links has their round trips and write rates, runs, and can be compared with them."""
    source, out = workspace.directory / "twelve.toml", workspace.directory / "cluster.toml"
    source.write_text(twelve_hosts(50, writes=STEADY_WRITES))
    live = workspace.spawn([workspace.patina, "live", "run", source], env=live_environment(workspace.directory), stdout=subprocess.DEVNULL)
    facts = capture_live(workspace.patina, workspace.directory, out, 30)
    live.terminate()
    live.wait(30)

    scenario = tomllib.loads(out.read_text())
    check_equal(scenario["topology"], {"nodes": 12, "regions": [{"name": name, "weight": 4} for name in ("ams", "iad", "syd")]}, "hosts")
    links = {(link["from"][7:], link["to"][7:]): 2 * one_way(link["latency"]) for link in scenario["link"]}
    for pair, expected in ROUND_TRIPS.items():
        check_close(links[pair], expected, f"the round trip of {pair}")
    rates = {(each["table"], each["at"][7:], each["keys"]["dist"]): each["rate"] for each in scenario["workload"]}
    for table, region, operation, expected in STEADY_WRITES:
        rate = rates[table, region, "new" if operation == "insert" else "existing"]
        check_close(float(rate.removesuffix("/s")), expected, f"the rate of {operation}s to {table} in {region}")
    check_equal(scenario["node"]["disk"]["synchronous"], "full", "the durability")

    simulated = workspace.directory / "simulated"
    metrics = simulate(workspace, out, "--out", simulated)["metrics"]
    check_close(metrics["propagation.p50_ms"], facts["propagation"]["p50_ms"], "the simulated median propagation")
    compared = run([workspace.patina, "compare", simulated, facts["measured"], "--json"]).stdout
    check("propagation.settled" in compared, f"compare has no ratio of the latencies: {compared}")


test_twelve_agents.only_by_name, test_twelve_agents.seconds = True, 300


@cpu_bound
def test_thousand_hosts(workspace: Workspace) -> None:
    """A simulated cluster of 1,000 hosts with 40 regions and 60 written tables gives a file under 20 KB, which runs."""
    # With this many hosts, a check after every event takes half as long again.
    os.environ["PATINA_CHECK_INVARIANTS"] = "0"
    source, out = workspace.directory / "large.toml", workspace.directory / "cluster.toml"
    regions = ", ".join(f'{{ name = "region-{n}", lat = {n * 3 - 60}, lon = {n * 37 % 360 - 180} }}' for n in range(40))
    tables = "".join(f"CREATE TABLE table_{n} (id INTEGER NOT NULL PRIMARY KEY, value TEXT NOT NULL DEFAULT '');\n" for n in range(60))
    workloads = "".join(f'[[workload]]\nkind = "upsert"\ntable = "table_{n}"\nrate = "1/s"\n' for n in range(60))
    source.write_text(f"""
format = 1
name = "large"
about = "A large cluster to capture."
run = {{ duration = "7s", warmup = "1s", drain = "3s" }}
topology = {{ nodes = 1000, join = {{ via = "formed" }}, real_stores = 2, regions = [{regions}] }}
link = [{{ latency = {{ model = "geo", jitter = "10%" }} }}]
check = [{{ always = "no-acked-write-lost" }}]
schema.sql = \"\"\"{tables}\"\"\"
{workloads}""")
    command = [workspace.patina, "sim", "capture", "--simulated", source, "--out", out, "--window", "3s", "--json"]
    facts = json.loads(run(command, timeout=600).stdout)
    check(out.stat().st_size < 20_000, f"the scenario has {out.stat().st_size} bytes")
    check_equal((facts["hosts"], len(facts["regions"]), len(facts["tables"])), (1000, 40, 60), "hosts, regions and tables")
    check(all(link["measured"] for link in facts["links"]), "some pairs of regions were not measured")
    check(len(facts["writes"]) > 100, f"only {len(facts['writes'])} streams of writes")
    simulate(workspace, out, "--set", "run.warmup=2s", "--set", "run.drain=4s", "--set", "run.duration=7s")


test_thousand_hosts.only_by_name, test_thousand_hosts.seconds = True, 900


def test_awkward_cluster(workspace: Workspace) -> None:
    """Awkward tables, services, and odd and absent regions give a scenario that runs, also with a fault and twice the hosts."""
    first = Agent(workspace, "first", schema=AWKWARD, lines='region = "eu \\"west\\" #1 "').start()
    second = Agent(workspace, "second", [first], schema=AWKWARD).start()
    workspace.wait_for_members([first, second])
    first.cli("service", "register", "web", "--port", "80")
    stopped = threading.Event()

    def write() -> None:
        client, number = second.client(), 0
        while not stopped.wait(0.2):
            number += 1
            client.execute(f'INSERT INTO "order ""items""" ("shop id", line, note) VALUES (x\'00ff\', {number}, \'{SECRET}\')')
            client.execute(f'UPDATE "order ""items""" SET state = \'paid\' WHERE line = {number}')
            client.execute(f"INSERT INTO documents (id) VALUES ('{SECRET}{number}')", f"INSERT INTO tags VALUES ('{number}', '{SECRET}')")
            client.execute(f"DELETE FROM tags WHERE document = '{number}'")

    writer = threading.Thread(target=write)
    writer.start()
    out = workspace.directory / "cluster.toml"
    try:
        facts = json.loads(first.cli("sim", "capture", "--out", out, "--window", "1s", "--json").stdout)
    finally:
        stopped.set()
        writer.join()
    found = {(each["table"], each["operation"]) for each in facts["writes"]}
    expected = {(ITEMS, "insert"), (ITEMS, "update"), ("documents", "insert"), ("tags", "insert"), ("tags", "delete")}
    check(found >= expected, f"the capture lacks {expected - found}")
    check(facts["propagation"]["count"] > 0, "no propagation was measured")
    text = out.read_text()
    for private in (SECRET, "127.0.0.1", str(workspace.directory)):
        check(private not in text + json.dumps(facts["writes"]), f"the capture contains {private}")
    check("consul_services" in text and "CHECK (amount > 0)" in text, f"the schema is incomplete:\n{text}")

    fault = '[[fault]]\nkind = "partition-halves"\nat = "warmup + 1s"\nfor = "2s"\n'
    out.write_text(text + fault)
    report = simulate(workspace, out, "--set", "topology.nodes=6", "--set", "run.load=2", "--set", "run.duration=45s")
    check(report["metrics"]["transactions.acknowledged"] > 50, f"the scenario hardly writes: {report['metrics']}")
    check_equal(report["metrics"]["transactions.refused"], 0, "refused transactions")

    again = json.loads(first.cli("sim", "capture", "--simulated", out, "--out", out, "--window", "1s", "--json").stdout)
    check_equal((again["scenario_written"], again["windows"], out.read_text()), (False, 2, text + fault), "an edited scenario")
    check("from 1s to 1h" in first.cli("sim", "capture", "--window", "0s", expect=2).stderr, "the error names the range")


def test_shared_schema(workspace: Workspace) -> None:
    """Tables that DDL has made or renamed, with PostgreSQL's types and constraints or without a key, keep their writes."""
    configuration, out = workspace.directory / "host/config.toml", workspace.directory / "cluster.toml"
    gossip, api, port = free_ports(3)

    def patina(*arguments: object, expect: int | None = 0) -> subprocess.CompletedProcess[str]:
        return run([workspace.patina, *arguments, "--config", configuration], timeout=200, expect=expect)

    def psql(*statements: str) -> None:
        run(["psql", f"postgresql://127.0.0.1:{port}/patina", "-v", "ON_ERROR_STOP=1", *(f"--command={each}" for each in statements)])

    patina("init", "cluster", f"127.0.0.1:{gossip}", "--shared-schema", "--api-addr", f"127.0.0.1:{api}", "--pg-addr", f"127.0.0.1:{port}")
    workspace.spawn([workspace.patina, "agent", "--config", configuration], env={**os.environ, "DB__CONSTRAINTS": "local"},
                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    wait_until(lambda: patina("exec", "CREATE TABLE log (line TEXT)", expect=None).returncode == 0, 60, "the agent accepts DDL", pause=0.2)
    psql("CREATE TYPE mood AS ENUM ('good', 'bad')",
         "CREATE TABLE people (id serial PRIMARY KEY, mail varchar(9) UNIQUE, mood mood, data jsonb, cost numeric(4, 2) CHECK (cost < 5))",
         "CREATE INDEX ON people (lower(mail))", "ALTER TABLE people RENAME TO users", f"COMMENT ON TABLE users IS '{SECRET}'",
         "CREATE TABLE people (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), owner integer NOT NULL REFERENCES users)",
         "CREATE TABLE links (a integer, b integer, PRIMARY KEY (a, b))", "INSERT INTO links VALUES (1, 2)",
         "CREATE VIEW mails AS SELECT mail FROM users")
    command = [workspace.patina, "sim", "capture", "--config", configuration, "--out", out, "--window", "5s", "--duration", "20s", "--json"]
    capture, number = workspace.spawn(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL), 0
    while capture.poll() is None:
        number += 1
        psql("INSERT INTO users (mood) VALUES ('good')", "INSERT INTO people (owner) SELECT min(id) FROM users",
             "INSERT INTO log VALUES ('a')", "UPDATE log SET line = 'b'", "DELETE FROM log", f"COMMENT ON TABLE log IS '{number}'")
        patina("service", "register", "web", "--port", number)
        patina("kv", "put", SECRET, number)
        time.sleep(0.3)
    facts = json.loads(capture.communicate()[0])
    scenario = tomllib.loads(out.read_text())
    written = {each.get("table", each["kind"]) for each in scenario["workload"]}
    check_equal(written, {"users", "people", "log", "kv", "register", "unassigned_writes"}, "what the workloads write")
    check(all(each["table"].startswith("__patina") for each in facts["unassigned_writes"]), f"unassigned: {facts['unassigned_writes']}")
    text = out.read_text() + (pathlib.Path(facts["schema"]).read_text() if facts["schema"] else "")
    check(SECRET not in text and all(word in text for word in ("gen_random_uuid()", "UNIQUE (mail)", "mails")), f"the schema:\n{text}")
    printed = run([workspace.patina, "sim", "run", out, "--set", "topology.nodes=2"], timeout=300).stdout
    check(re.search(r"hosts +1 +2 +2 times", printed) and "refused" not in printed, f"the what-if printed\n{printed}")


def test_edited_schema_file(workspace: Workspace) -> None:
    """A capture replaces its own schema file, but not one that the user has written or edited."""
    source, out, schema = (workspace.directory / name for name in ("source.toml", "app.toml", "app.schema.sql"))
    source.write_text(f"""
format = 1
name = "source"
about = "A cluster whose schema is too long to be in its capture."
run = {{ duration = "3s", warmup = "1s", drain = "1s" }}
topology.nodes = 1
check = [{{ always = "no-acked-write-lost" }}]
schema.sql = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, value TEXT DEFAULT '{"x" * 5000}');"
""")
    command = [workspace.patina, "sim", "capture", "--simulated", source, "--out", out, "--window", "1s", "--json"]
    schema.write_text("-- mine")
    check("--force" in run(command, expect=1).stderr and schema.read_text() == "-- mine", "the user's file was replaced")
    for options in (["--force"], []):
        check(json.loads(run(command + options).stdout)["scenario_written"], f"the capture with {options} wrote no scenario")
    edited = schema.read_text() + "-- mine"
    schema.write_text(edited)
    check_equal((json.loads(run(command).stdout)["scenario_written"], schema.read_text()), (False, edited), "an edited schema file")


def test_refused_schema(workspace: Workspace) -> None:
    """A capture assumes schema files only if the agent is too old to describe its schema."""
    (agent,) = workspace.cluster(1)
    error = {"msg": "refused"}

    class Proxy(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with socket.socket(socket.AF_UNIX) as upstream, upstream.makefile("rb") as responses:
                upstream.connect(str(agent.admin))
                while head := self.rfile.read(4):
                    command = self.rfile.read(int.from_bytes(head))
                    if "Schema" in json.loads(command):
                        self.reply(json.dumps({"Error": error}).encode())
                        continue
                    upstream.sendall(head + command)
                    while (frame := responses.read(int.from_bytes(responses.read(4)))).startswith(b'{"Json"'):
                        self.reply(frame)
                    self.reply(frame)

        def reply(self, frame: bytes) -> None:
            self.wfile.write(len(frame).to_bytes(4) + frame)

    path, out = workspace.directory / "proxy.sock", workspace.directory / "app.toml"
    with socketserver.UnixStreamServer(str(path), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for code, status in (("overloaded", 1), ("bad_request", 0)):
            error["code"] = code
            said = run([workspace.patina, "sim", "capture", "--admin-path", path, "--out", out, "--window", "1s"], expect=status).stderr
            check_equal(("did not describe its schema" in said, out.exists()), (status == 1, status == 0), f"the outcome of {error}")
        server.shutdown()


@timed
def test_dead_host(workspace: Workspace) -> None:
    """A host that dies before it reports delays the capture by a few seconds, and the scenario says that its measurements are missing."""
    first, second = workspace.cluster(2)
    second.kill()
    out = workspace.directory / "cluster.toml"
    check("No measurements arrived from 1 host" in first.cli("sim", "capture", "--out", out, "--window", "1s").stdout, "the note")
    simulate(workspace, out)


test_dead_host.only_by_name = True
