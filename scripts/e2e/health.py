"""What an agent says of itself: health, status and log, and files that it reads again."""

import json
import os
import signal
import time

from harness import Agent, check, check_equal, free_ports, run, wait_until
from support import nightly, timed
from path import Path

SCHEMA = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT);"


def status(agent):
    answer = agent.client().request("GET", "/v1/status")
    check_equal(answer.status, 200, f"status of {agent.name}: {answer.text}")
    return answer.json


def change(agent, old, new):
    """In the configuration, where it must be there."""
    text = agent.configuration.read_text()
    check(old in text, f"the configuration has {old}")
    agent.configuration.write_text(text.replace(old, new))


def test_hangup_reads_the_schema_again(workspace):
    """SIGHUP, as from a service manager or a terminal that closes, reads the files again and ends nothing."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    schema = agent.directory / "schema.sql"
    schema.write_text(SCHEMA + "CREATE TABLE u (id INTEGER PRIMARY KEY NOT NULL);")
    os.kill(agent.process.pid, signal.SIGHUP)
    wait_until(lambda: agent.client().transact(["INSERT INTO u VALUES (1)"]).status == 200, 10, f"the new table is there\n{agent.log_end()}")
    schema.write_text("CREATE TABEL")
    os.kill(agent.process.pid, signal.SIGHUP)
    wait_until(lambda: "reload failed" in agent.log_text(), 10, "a mistake is named")
    agent.check_alive("after SIGHUP")


def test_the_address_follows_the_file(workspace):
    """After a change of gossip.external_addr and SIGHUP others reach the agent there; what needs a restart is named."""
    first = Agent(workspace, "node-1", schema=SCHEMA)
    second = Agent(workspace, "node-2", [first], schema=SCHEMA)
    for agent in (first, second):
        change(agent, f'bind_addr = "127.0.0.1:{agent.gossip_port}"',
               f'bind_addr = "0.0.0.0:{agent.gossip_port}"\nexternal_addr = "127.0.0.1:{agent.gossip_port}"')
        agent.start()
    workspace.wait_for_members([first, second])
    change(first, 'external_addr = "127.0.0.1:', 'external_addr = "127.0.0.2:')
    change(first, "[log]\n", '[log]\nformat = "json"\n')
    os.kill(first.process.pid, signal.SIGHUP)

    def knows():
        return f"127.0.0.2:{first.gossip_port}" in run([workspace.patina, "--admin-path", second.admin, "cluster", "members"]).stdout

    wait_until(knows, 20, f"the other agent knows the new address\n{first.log_end()}")
    wait_until(lambda: " to: [log]" in first.log_text(), 10, "a change that needs a restart is named")
    reload = [workspace.patina, "--admin-path", first.admin, "reload"]
    for is_named in (True, False):
        done = run(reload)
        check(("[log]" in done.stdout + done.stderr) == is_named, f"a change is named as long as the agent runs without it: {done}")
        if is_named:
            change(first, 'format = "json"\n', "")
    second.client().execute("INSERT INTO t VALUES (1, 'there')")
    wait_until(lambda: first.client().scalar("SELECT count(*) FROM t") == 1, 10, "rows arrive there")


@timed
def test_catching_up_is_no_lag(workspace):
    """Rows that were written seconds before a node joined say nothing about its lag."""
    first = Agent(workspace, "node-1", schema=SCHEMA).start()
    for row in range(10):
        first.client().execute(["INSERT INTO t VALUES (?, 'old')", [row]])
    time.sleep(3)
    second = Agent(workspace, "node-2", [first], schema=SCHEMA).start()
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t") == 10, 20, "the rows are there")
    wait_until(lambda: status(second)["caught_up"], 20, "the node has caught up")
    check_equal(second.client().request("GET", "/v1/health?p99_lag=2").status, 200, "health of a node that has just joined")
    first.client().execute("INSERT INTO t VALUES (100, 'new')")
    wait_until(lambda: 0 < status(second)["p99_lag"] < 2, 10, "a new row counts")


@timed
@nightly
def test_a_pause_is_no_lag(workspace):
    """The process stands still for a while, as on a machine that is moved. What others wrote meanwhile is no lag."""
    first, second = workspace.cluster(2, schema=SCHEMA)
    wait_until(lambda: status(second)["caught_up"], 20, "the node has caught up")
    os.kill(second.process.pid, signal.SIGSTOP)
    try:
        for row in range(10):
            first.client().execute(["INSERT INTO t VALUES (?, 'meanwhile')", [row]])
            time.sleep(0.5)
    finally:
        os.kill(second.process.pid, signal.SIGCONT)
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t") == 10, 20, "the rows are there")

    # A row does not count while its writer is still suspected.
    def counts() -> bool:
        first.client().execute("INSERT INTO t SELECT max(id) + 1, 'new' FROM t")
        return status(second)["p99_lag"] > 0

    wait_until(counts, 10, "a new row counts")
    check_equal(second.client().request("GET", "/v1/health?p99_lag=2").status, 200, f"health after a pause: {status(second)}")


@timed
@nightly
def test_a_cut_is_no_lag(workspace):
    """A host is cut off for a while. What others wrote meanwhile, from the first moment on, is no lag at any of them."""
    paths = [Path(), Path()]
    first = Agent(workspace, "node-1", schema=SCHEMA, lines=f'external_addr = "127.0.0.1:{paths[0].port}"')
    second = Agent(workspace, "node-2", schema=SCHEMA, lines=f'external_addr = "127.0.0.1:{paths[1].port}"')
    for path, agent in zip(paths, (first, second)):
        path.target = ("127.0.0.1", agent.gossip_port)
    change(second, "bootstrap = []", f'bootstrap = ["127.0.0.1:{paths[0].port}"]')
    workspace.wait_for_members([first.start(), second.start()])
    wait_until(lambda: status(second)["caught_up"], 20, "the node has caught up")
    for path in paths:
        path.limit = 0
    for row in range(12):
        for agent in (first, second):
            agent.client().execute(["INSERT INTO t VALUES (?, 'meanwhile')", [row + (100 if agent is first else 200)]])
        time.sleep(1)
    for path in paths:
        path.limit = 65_535
    for agent in (first, second):
        wait_until(lambda: agent.client().scalar("SELECT count(*) FROM t") == 24, 30, f"the rows are there\n{agent.log_end()}")
        check_equal(agent.client().request("GET", "/v1/health?p99_lag=2").status, 200, f"health after a cut: {status(agent)}")
    time.sleep(3)
    first.client().execute("INSERT INTO t VALUES (1, 'new')")
    wait_until(lambda: 0 < status(second)["p99_lag"] < 2, 10, "a new row counts")


def test_a_restored_database_misses_nothing(workspace):
    """An agent skips numbers after a crash. Whoever goes on with a backup of its database knows that they were never given out."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    for row in range(3):
        agent.client().execute(["INSERT INTO t VALUES (?, 'before')", [row]])
        agent.kill()
        agent.start()
    agent.client().execute("INSERT INTO t VALUES (10, 'last')")
    backup = agent.directory / "backup.db"
    agent.cli("backup", backup)
    agent.terminate()
    agent.cli("restore", backup)
    for time_ in ("the first", "the second"):
        agent.start()
        check_equal(status(agent)["gaps"], 0, f"gaps after {time_} start")
        check_equal(agent.client().query("SELECT start, end FROM __corro_bookkeeping_gaps"), [], f"their list after {time_} start")
        agent.terminate()


def test_whoever_is_killed_early_knows_its_peers(workspace):
    """An agent is killed right after it joined, and its bootstrap address is gone. It goes back to those that it met."""
    first, second = workspace.cluster(2, schema=SCHEMA)
    second.kill()
    change(second, f'bootstrap = ["127.0.0.1:{first.gossip_port}"]', "bootstrap = []")
    second.start()
    wait_until(lambda: status(second)["members"] == 2, 15, f"it finds the other\n{second.log_end()}")


def test_problems_are_named(workspace):
    """A node whose bootstrap address answers nothing says so, and no more once somebody is there."""
    port = free_ports(1)[0]
    first = Agent(workspace, "node-1", schema=SCHEMA)
    first.configuration.write_text(first.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["127.0.0.1:{port}"]'))
    change(first, "[gossip]\n", "[gossip]\nstrict_readiness = false\n")
    first.start()
    problems = status(first)["problems"]
    check(len(problems) == 1 and "no other member responds" in problems[0], f"problems of a node that is alone: {problems}")
    # Without strict readiness, it is ready after a while, but no peer has confirmed that it has everything.
    wait_until(lambda: first.client().request("GET", "/v1/ready").status == 200, 20, "it goes on alone")
    check_equal(status(first)["caught_up"], False, "a node that has met nobody has caught up")
    check("caught up with the cluster" not in first.log_text(), f"the log says that it has\n{first.log_end()}")
    second = Agent(workspace, "node-2", [first], schema=SCHEMA).start()
    workspace.wait_for_members([first, second])
    for agent in (first, second):
        check_equal(status(agent)["problems"], [], f"problems of {agent.name}")
        wait_until(lambda agent=agent: status(agent)["caught_up"], 20, f"{agent.name} has caught up")
    check_equal(status(first)["gaps"], 0, "gaps")


def test_nodes_of_other_clusters_are_named(workspace):
    """Agents with another `cluster_id` or `member_id` exchange no rows, and both sides say why they are alone. Those with the same do."""
    agents = [Agent(workspace, "node-1").start()]
    for number, line in ((2, "cluster_id = 3"), (3, "member_id = 7"), (4, "member_id = 7")):
        agent = Agent(workspace, f"node-{number}", [agents[2 if number == 4 else 0]])
        agent.configuration.write_text(agent.configuration.read_text().replace("[gossip]", f"[gossip]\n{line}"))
        agents.append(agent.start())
    workspace.wait_for_members(agents[2:])
    agents[2].client().execute(["INSERT INTO shared (name, value) VALUES ('ours', 1)", []])
    wait_until(lambda: agents[3].client().scalar("SELECT count(*) FROM shared") == 1, 20, "the row is where it should be")
    wait_until(lambda: any("a node of another cluster does" in each for each in status(agents[1])["problems"]), 20, "node-2 says why")
    for agent in agents[:2]:
        check_equal(agent.client().scalar("SELECT count(*) FROM shared"), 0, f"rows at {agent.name}")
        check("ignoring a node of another cluster" in agent.log_text(), f"{agent.name} names nobody\n{agent.log_end()}")


def test_an_audit_mends_all_that_differs(workspace):
    """Most rows are deleted behind the guards of one of three agents. One audit brings them back, however many they are."""
    agents = workspace.cluster(3)
    rows = "WITH r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 200) INSERT INTO shared (name, value) SELECT n, n FROM r"
    agents[0].client().execute(rows)
    for agent in agents:
        wait_until(lambda agent=agent: agent.client().scalar("SELECT count(*) FROM shared") == 200, 20, "all rows are everywhere")
    run(["sqlite3", agents[1].database, ".dbconfig enable_trigger off", "DELETE FROM shared WHERE value > 50;"])
    check_equal(agents[1].client().scalar("SELECT count(*) FROM shared"), 50, "rows that are left")
    found = json.loads(agents[1].cli("cluster", "audit", timeout=120).stdout)
    check_equal((found["mended"], found["left"]), (150, 0), "what the audit mended and left")
    check_equal(agents[1].client().scalar("SELECT count(*) FROM shared"), 200, "rows after the audit")


def test_a_refused_repair_is_reported_until_the_row_is_corrected(workspace):
    """A foreign trigger keeps the audit from restoring a row. The audit lists the row, and the health problem ends with the difference."""
    agents = workspace.cluster(3)
    damaged = agents[1]
    agents[0].client().execute(["INSERT INTO shared (name, value) VALUES ('row', 7)", []])
    for agent in agents:
        wait_until(lambda agent=agent: agent.client().scalar("SELECT count(*) FROM shared") == 1, 20, "the row is everywhere")
    trigger = "CREATE TRIGGER refuse BEFORE INSERT ON shared BEGIN SELECT RAISE(ABORT, 'refused'); END;"
    run(["sqlite3", damaged.database, ".timeout 10000", ".dbconfig enable_trigger off", f"UPDATE shared SET value = 8; {trigger}"])

    def is_reported():
        return any("differ between nodes" in problem for problem in status(damaged)["problems"])

    refused = json.loads(damaged.cli("cluster", "audit", expect=1).stdout)
    wait_until(is_reported, 20, "the difference is a health problem")
    run(["sqlite3", damaged.database, ".timeout 10000", "DROP TRIGGER refuse;"])
    damaged.cli("cluster", "audit")
    check_equal(damaged.client().scalar("SELECT value FROM shared"), 7, "the value after the second audit")
    wait_until(lambda: not is_reported(), 20, "the health problem has ended")
    check_equal((refused["not_mended"], [row["key"] for row in refused["open"]]), (1, ["row"]), "what the first audit found")


def test_a_row_that_was_changed_past_the_agent_is_mended(workspace):
    """`sqlite3` changes a row and deletes another one behind the guards of one of three agents; an audit gives both back."""
    agents = workspace.cluster(3)
    clients = [agent.client() for agent in agents]
    for number in range(50):
        clients[number % 3].execute([f"INSERT INTO shared (name, value) VALUES ('row {number}', {number})", []])
    for client in clients:
        wait_until(lambda client=client: client.scalar("SELECT count(*) FROM shared") == 50, 20, "all rows are everywhere")
    spoil = "UPDATE shared SET value = 1000 WHERE name = 'row 7'; DELETE FROM shared WHERE name = 'row 8';"
    run(["sqlite3", agents[1].database, ".dbconfig enable_trigger off", spoil])
    check_equal(clients[1].scalar("SELECT value FROM shared WHERE name = 'row 7'"), 1000, "the changed row")
    found = json.loads(agents[1].cli("cluster", "audit").stdout)
    check_equal((found["mended"], found["not_mended"], found["open"]), (2, 0, []), "what the audit found")
    check_equal(status(agents[1])["audit"]["mended"], 2, "mended rows in the status")
    check_equal(clients[1].scalar("SELECT value FROM shared WHERE name = 'row 7'"), 7, "the changed row after the audit")
    dumps = {agent.dump() for agent in agents}
    check_equal(len(dumps), 1, "different contents after the audit")
    check("differed from those of most other nodes" in agents[1].log_text(), f"the log says so\n{agents[1].log_end()}")
