"""Templates cannot harm their agent, every refusal of a large input names its limit, and CSV can be made safe for spreadsheets."""

import json
import pathlib

from harness import Agent, Workspace, check, check_equal, run, wait_until

SCHEMA = """
CREATE TABLE apps (id INTEGER NOT NULL PRIMARY KEY, meta TEXT NOT NULL DEFAULT '');
CREATE TABLE salaries (id TEXT NOT NULL PRIMARY KEY);
"""
SCENARIO = """format = 1
name = "limits"
about = "A workload on two nodes."
[run]
duration = "4s"
[topology]
nodes = 2
[[check]]
eventually = "converged"
after = "heal"
within = "1s"
[[workload]]
kind = "upsert"
"""


def agent_with(workspace: Workspace, template: str, lines: str = "") -> tuple[Agent, pathlib.Path]:
    """An agent with 256 MiB that keeps the template, and the template's file."""
    source, file = workspace.directory / "t.rhai", workspace.directory / "file"
    source.write_text(template)
    lines = f'[perf]\navailable_mb = 256\n[[template]]\nsource = "{source}"\ndestination = "{file}"\n{lines}'
    return Agent(workspace, "node", schema=SCHEMA, lines=lines).start(), file


def problems(agent: Agent) -> str:
    return "\n".join(agent.client().request("GET", "/v1/status").json["problems"])


def store(agent: Agent, meta: str) -> None:
    agent.client().execute(["INSERT OR REPLACE INTO apps VALUES (1, ?)", [meta]])


def wait_for_text(file: pathlib.Path, text: str) -> None:
    wait_until(lambda: file.exists() and file.read_text() == text, 60, f"the file has {text!r}")


def test_json_is_data(workspace: Workspace) -> None:
    """A row that `parse_json` reads is never run, and the status does not quote it."""
    agent, file = agent_with(workspace, '<% for r in sql("SELECT meta FROM apps") { %><%= parse_json(r.meta.to_string()).port %><% } %>')
    agent.client().execute("INSERT INTO salaries VALUES ('CANARY')")
    for number, code in enumerate(['to_json(sql("SELECT * FROM salaries"))', "sleep(100000)"]):
        store(agent, json.dumps({"port": number}))
        wait_for_text(file, str(number))
        wait_until(lambda: "template" not in problems(agent), 30, "the problem ends")
        store(agent, f'{{"port":{code}}}')
        wait_until(lambda: "t.rhai" in problems(agent), 30, "the status names the template")
        check("port" not in problems(agent), f"the status quotes the row: {problems(agent)}")
        check_equal(file.read_text(), str(number), "the file")
    check("Malformed JSON" in agent.log_text(), "the log has the reason")
    store(agent, r'{"port":"a\/b \ud83d\ude00"}')
    wait_for_text(file, "a/b \U0001f600")


def fails_and_recovers(workspace: Workspace, cases: list[tuple[str, str]], lines: str = "") -> None:
    """Each case is code that a row turns on, and the limit that it reaches."""
    branches = "".join(f'if mode == "on{number}" {{ {code} }}\n' for number, (code, _) in enumerate(cases))
    template = f'<% for r in sql("SELECT meta FROM apps") {{ let mode = r.meta.to_string(); {branches} %><%= mode %><% }} %>'
    agent, file = agent_with(workspace, template, lines)
    for number, (code, limit) in enumerate(cases):
        store(agent, f"off{number}")
        wait_for_text(file, f"off{number}")
        wait_until(lambda: "template" not in problems(agent), 30, "the problem ends")
        store(agent, f"on{number}")
        wait_until(lambda limit=limit: agent.check_alive(limit) or f"the limit {limit}" in problems(agent), 60, f"{limit} for {code}")
        check_equal(file.read_text(), f"off{number}", "the file")
    store(agent, "off")
    wait_for_text(file, "off")


def test_nesting(workspace: Workspace) -> None:
    """Deep values and endless recursion fail the template, not the agent."""
    fails_and_recovers(workspace, [("let a = []; for i in 0..100000 { a = [a]; }", "nesting"), ('let s = "eval(s)"; eval(s);', "stack")])


def test_memory(workspace: Workspace) -> None:
    """Values and rows together have a quarter of `perf.available_mb`, and one text a sixteenth."""
    fails_and_recovers(workspace, [
        ('let s = "x"; for i in 0..25 { s += s; }', f"string_size = {16 << 20}"),
        ('let s = "x"; for i in 0..20 { s += s; } let a = []; for i in 0..200 { a.push(s + i); }', f"memory = {64 << 20}"),
    ])


def test_address_space(workspace: Workspace) -> None:
    """Under `ulimit -v`, templates that render at the same time reach their limit before an allocation fails."""
    source = workspace.directory / "t.rhai"
    source.write_text('<% let s = "x"; for i in 0..20 { s += s; } let a = []; loop { a.push(s + 1); } %>')
    lines = "".join(f'[[template]]\nsource = "{source}"\ndestination = "{source}.{number}"\n' for number in range(4))
    agent = Agent(workspace, "node", lines=lines)
    agent.prefix = ["prlimit", f"--as={1 << 30}"]
    agent.start()
    wait_until(lambda: problems(agent).count(f"the limit memory = {256 << 20}") == 4, 60, "all templates reach the limit")
    agent.check_alive("after that")


def test_rows(workspace: Workspace) -> None:
    """The rows of a query count as memory."""
    query = "SELECT value, hex(zeroblob(500)) FROM generate_series(1, 20000)"
    fails_and_recovers(workspace, [(f'sql("{query}");', "memory = 4000000")], "limits = { memory = 4000000 }")


def test_time(workspace: Workspace) -> None:
    """Sleeping and waiting for a query count as time."""
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
    cases = [("sleep(100000);", "seconds = 2"), (f'try {{ sql("{endless}"); }} catch {{}}', "seconds = 2")]
    fails_and_recovers(workspace, cases, "limits = { seconds = 2 }")


def test_spreadsheets(workspace: Workspace) -> None:
    """`--for-spreadsheets` guards texts and names, and leaves numbers and the default output alone."""
    (agent,) = workspace.cluster(1)
    sql = "SELECT '=1+1' AS \"@a\", -1 AS n, '-1,2' AS t, 'x' AS u"
    check_equal(agent.cli("query", sql, "--csv").stdout, '@a,n,t,u\n=1+1,-1,"-1,2",x\n', "plain CSV")
    check_equal(agent.cli("query", sql, "--csv", "--for-spreadsheets").stdout, "'@a,n,t,u\n'=1+1,-1,\"'-1,2\",x\n", "guarded CSV")
    check("name" in agent.cli("status", "--csv", "--for-spreadsheets").stdout, "other commands take the option")
    check("needs --csv" in agent.cli("query", sql, "--for-spreadsheets", expect=2).stderr, "the option alone is refused")


def test_files(workspace: Workspace) -> None:
    """The refusal of a file that is too large names the limit."""
    (agent,) = workspace.cluster(1)
    large = workspace.directory / "large"
    large.write_text(" " * (2 << 20))
    for words, limit in [
        (["service", "register", "--file", large], "1 MiB"), (["template", "--check", "/dev/zero"], "64 MiB"),
        (["query", "SELECT 1", "--token-file", large], "16 KiB"),
    ]:
        refused = agent.cli(*words, expect=None)
        check(refused.returncode in (1, 2) and limit in refused.stderr, f"{words}: {refused.returncode} {refused.stderr}")


def test_scenarios(workspace: Workspace) -> None:
    """A number beyond a limit of scenarios is refused with that limit."""
    path = workspace.directory / "limits.toml"
    for lines, setting, limit in [
        ('rate = "1/s"', "workload.0.at=node:0-9223372036854775807", "from 0 to 1"),
        ('rate = "1/s"', "run.duration=1001h", "1000h"), ('rate = "1/s"', "workload.0.from=warmup + 99999999999999999999s", "1000h"),
        ('rate = "1/s"', "node.swim.period=1001h", "1000h"),
        ('rate = "1000000000/s"', "run.duration=4s", "100000/s"), ('every = "1ns"', "run.duration=4s", "10us"),
    ]:
        path.write_text(SCENARIO + lines)
        refused = run([workspace.patina, "sim", "run", path, "--set", setting], expect=2, timeout=20)
        check(limit in refused.stderr, f"{lines}, {setting}: {refused.stderr}")
    path.write_text(SCENARIO + 'rate = "2/s"')
    run([workspace.patina, "sim", "run", path, "--set", "topology.join = { via = '9223372036854775807 random' }"])
