"""What the system refuses an agent, and what must not come of it: room, memory, blocks, links, packets, addresses."""

import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import resource
import sqlite3
import time

from harness import Agent, Failure, Workspace, check, check_equal, free_ports, run, wait_until

SCHEMA = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT);"


def fill(agent, rows, letters):
    agent.client().execute(
        f"WITH r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < {rows}) "
        f"INSERT INTO t SELECT n, hex(zeroblob({letters // 2})) FROM r")


def test_a_quota_that_is_used_up_refuses_writes_only(workspace):
    """The quota of the agent's user is used up. Writes are refused with the reason, reads are served, and with room it goes on."""
    agent = Agent(workspace, "node-1", schema=SCHEMA)
    refused = agent.refusing()
    agent.start()
    agent.client().execute("INSERT INTO t VALUES (1, 'before')")
    refused.write_text("q")
    for _ in range(3):
        answer = agent.client().transact(["INSERT INTO t VALUES (2, 'refused')"])
        check(answer.status >= 500 and "quota" in answer.text, f"{answer.status} {answer.text}\n{agent.log_end()}")
    check_equal(agent.client().query("SELECT id FROM t"), [[1]], "what is read meanwhile")
    refused.write_text("")
    wait_until(lambda: agent.client().transact(["INSERT INTO t VALUES (3, 'after')"]).status == 200, 10, "with room writes go on")
    check_equal(agent.client().query("SELECT id FROM t"), [[1], [3]], "what is there in the end")
    agent.check_alive("after its quota was used up")


def test_a_quota_that_only_the_reservation_meets(workspace):
    """On some file systems new content needs new blocks, so that a file which does not grow meets the quota. The agent goes on, and starts."""
    agent = Agent(workspace, "node-1", schema=SCHEMA)
    refused = agent.refusing()
    agent.start()
    refused.write_text("r")
    answers = [agent.client().transact([["INSERT INTO t VALUES (?, hex(zeroblob(60000)))", [row]]]) for row in range(150)]
    taken = sum(answer.status == 200 for answer in answers)
    check(all(answer.status == 200 or "quota" in answer.text for answer in answers), f"{answers[-1].text}\n{agent.log_end()}")
    agent.check_alive("while its reservation cannot be written")
    refused.write_text("")
    agent.client().execute("INSERT INTO t VALUES (1000, 'after')")
    check_equal(agent.client().scalar("SELECT count(*) FROM t"), taken + 1, "rows")


def test_a_disk_that_is_full_only_at_the_sync(workspace):
    """As network file systems are. What was refused is not there after a crash; where that cannot be made sure, the answer says so."""
    agent = Agent(workspace, "node-1", schema=SCHEMA)
    refused = agent.refusing()
    agent.start()

    def write(letter):
        refused.write_text(letter)
        answer = agent.client().transact(["INSERT INTO t VALUES (0, 'refused at the sync')"])
        check(answer.status == 500 and "the disk is full" in answer.text, f"{answer.status} {answer.text}\n{agent.log_end()}")
        return answer.json.get("code")

    for row in (1, 2):
        agent.client().execute(f"INSERT INTO t VALUES ({row}, 'taken')")
        check_equal(write("s"), None, "the code of what is not run")
    agent.kill()
    refused.write_text("")
    check_equal(agent.start().client().query("SELECT id FROM t"), [[1], [2]], "what is there after a crash")
    check_equal(write("t"), "outcome_unknown", "the code where no sync succeeds")
    check_equal(agent.process.wait(60), 1, "the exit code of the agent")


def test_another_program_writes_over_a_refused_commit(workspace: Workspace) -> None:
    """It gets the lock before the agent can cut that commit off the log. Its own stays, and the agent goes on."""
    agent = Agent(workspace, "node-1", schema=SCHEMA)
    refused = agent.refusing()
    agent.start()
    refused.write_text("sl")
    with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.closing(sqlite3.connect(agent.database, timeout=60)) as other:
        sent = pool.submit(agent.client(timeout=120).transact, ["INSERT INTO t VALUES (0, 'refused at the sync')"])
        wait_until(refused.with_suffix(".waiting").exists, 60, "the agent wants the lock again")
        other.executescript("CREATE TABLE own AS SELECT zeroblob(500000) AS bytes")
        refused.write_text("")
        answer = sent.result()
    check(answer.status == 500 and "the disk is full" in answer.text and "code" not in answer.json, f"{answer.text}\n{agent.log_end()}")
    agent.client().execute("INSERT INTO t VALUES (1, 'taken')")
    agent.kill()
    check_equal(agent.start().client().query("SELECT id, length(bytes) FROM t, own"), [[1, 500000]], "what is there after a crash")


def test_what_a_full_disk_cannot_take_is_missing(workspace):
    """Others write while the disk is full, or a quota used up. Health and status say what is missing and why, until there is room."""
    first = Agent(workspace, "node-1", schema=SCHEMA)
    refused = first.refusing()
    second = Agent(workspace, "node-2", [first], schema=SCHEMA)
    first.start()
    second.start()
    workspace.wait_for_members([first, second])

    def status():
        return first.client().request("GET", "/v1/status").json

    def health():
        return first.client().request("GET", "/v1/health?gaps=0").status

    for number, letter in enumerate("fq"):
        refused.write_text(letter)
        for row in range(20):
            second.client().execute(["INSERT INTO t VALUES (?, 'meanwhile')", [100 * number + row]])
        wait_until(lambda: status()["gaps"] == 20, 20, f"what is missing counts\n{first.log_end()}")
        check_equal(health(), 503, "health of a node that cannot store")
        problems = status()["problems"]
        check(any("cannot be written" in problem for problem in problems), f"problems with the refusal {letter}: {problems}")
        refused.write_text("")
        wait_until(lambda: first.client().scalar("SELECT count(*) FROM t") == 20 * (number + 1), 40, "with room the rows arrive")
        wait_until(lambda: (status()["gaps"], status()["problems"]) == (0, []), 10, f"all is well again: {status()}")
        check_equal(health(), 200, "health with room")


def test_an_agent_starts_on_a_full_disk(workspace):
    """The disk filled up while the agent was away. It starts in the room that it had kept for this, however much it needs, and serves."""
    for letter in "fg":
        agent = Agent(workspace, f"node-{letter}", schema=SCHEMA)
        refused = agent.refusing()
        agent.start()
        agent.client().execute("INSERT INTO t VALUES (1, 'before')")
        spare = agent.directory / "patina.db-spare"
        agent.terminate()
        refused.write_text(letter)
        agent.start()
        check_equal(agent.client().query("SELECT id, v FROM t"), [[1, "before"]], "what is read on a full disk")
        check(spare.stat().st_size > 0, "nothing is left for the next start")
        check("freeing reserved space" in agent.log_text(), f"the log says so\n{agent.log_end()}")


def test_a_query_without_memory_ends_alone(workspace):
    """The address space of the process is limited, and one query needs more."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    agent.client().execute("INSERT INTO t VALUES (1, 'before')")
    used = int(pathlib.Path(f"/proc/{agent.process.pid}/statm").read_text().split()[0]) * os.sysconf("SC_PAGESIZE")
    _, most = resource.prlimit(agent.process.pid, resource.RLIMIT_AS)
    resource.prlimit(agent.process.pid, resource.RLIMIT_AS, (used + (100 << 20), most))
    for _ in range(3):
        answer = agent.client().request("POST", "/v1/queries", b'"SELECT length(hex(zeroblob(110000000)))"')
        check("out of memory" in answer.text, f"{answer.status} {answer.text[:500]}")
    agent.client().execute("INSERT INTO t VALUES (2, 'after')")
    agent.check_alive("after a query had no memory")


def test_a_block_that_cannot_be_read_ends_the_agent_with_the_reason(workspace):
    """A block of the database cannot be read. The system ends the process then, whose last words say why."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    fill(agent, 5_000, 2_000)
    agent.terminate()
    agent.start()
    agent.client().query("SELECT sum(length(v)) FROM t")
    # Reading behind the end of a file gives the same signal as a damaged block.
    os.truncate(agent.database, 5 << 20)
    # The answer breaks off.
    with contextlib.suppress(OSError, http.client.HTTPException, Failure):
        agent.client().query("SELECT sum(length(v)) FROM t")
    check_equal(agent.process.wait(10), 1, f"exit code\n{agent.log_end()}")
    last = agent.log_text().splitlines()[-1]
    check(last.startswith("error: failed to read a block of ") and str(agent.database) in last, f"its last words: {last}")


def test_a_backup_needs_no_links(workspace):
    """Memory sticks and some network file systems have no second names for files."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    agent.client().execute("INSERT INTO t VALUES (1, 'row')")
    refused = agent.refusing()
    refused.write_text("l")
    copy = agent.directory / "copy.db"
    run([agent.patina, "--config", agent.configuration, "backup", copy], environment=agent.environment)
    with contextlib.closing(sqlite3.connect(copy)) as database:
        check_equal(database.execute("SELECT * FROM t").fetchall(), [(1, "row")], "rows of the copy")
    again = run([agent.patina, "--config", agent.configuration, "backup", copy], environment=agent.environment, expect=None)
    check(again.returncode != 0 and "the file already exists" in again.stderr, f"a copy is not written over: {again.stderr}")


def test_an_interface_that_takes_no_large_packets_still_takes_batches(workspace):
    """The search for the packet size meets a smaller one than most interfaces have. What follows is sent in batches all the same."""
    first, second = Agent(workspace, "node-1", schema=SCHEMA), Agent(workspace, "node-2", schema=SCHEMA)
    second.configuration.write_text(
        second.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["127.0.0.1:{first.gossip_port}"]'))
    refused = first.refusing()
    refused.write_text("m")
    first.start()
    second.start()
    workspace.wait_for_members([first, second])
    batches = pathlib.Path(f"{refused}.batches")
    fill(first, 100, 20_000)
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t") == 100, 20, "rows arrive")
    time.sleep(1)
    before = batches.stat().st_size if batches.exists() else 0
    first.client().execute("UPDATE t SET v = v || 'x'")
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t WHERE v LIKE '%x'") == 100, 20, "rows arrive again")
    check(batches.exists() and batches.stat().st_size > before + 10, f"{before} batches were sent, and no more")


def test_a_node_that_comes_back_empty_is_met_again(workspace):
    """It had dialled the other, and knows nobody any more. The other finds it at its address at once, and not after its idle timeout."""
    first, second = workspace.cluster(2, schema=SCHEMA)
    second.kill()
    for file in second.directory.glob("patina.db*"):
        file.unlink()
    text = second.configuration.read_text()
    second.configuration.write_text(text.replace(f'bootstrap = ["127.0.0.1:{first.gossip_port}"]', "bootstrap = []"))
    check("bootstrap = []" in second.configuration.read_text(), "it knows nobody")
    first.client().execute("INSERT INTO t VALUES (1, 'row')")
    second.start()
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t") == 1, 25, f"the row arrives\n{first.log_end()}")


def test_two_members_with_one_address_are_named(workspace):
    """A configuration was copied with its address. Whoever sees both says so, and the one that nobody reaches learns why."""
    port = free_ports(1)[0]
    first = Agent(workspace, "node-1", schema=SCHEMA).start()
    for name in ("node-2", "node-3"):
        other = Agent(workspace, name, [first], schema=SCHEMA, lines=f'external_addr = "127.0.0.1:{port}"')
        if name == "node-2":
            other.configuration.write_text(other.configuration.read_text().replace(
                f'bind_addr = "127.0.0.1:{other.gossip_port}"', f'bind_addr = "127.0.0.1:{port}"'))
        other.start()
        if name == "node-2":
            workspace.wait_for_members([first, other])

    def problems():
        return other.client().request("GET", "/v1/status").json["problems"]

    wait_until(lambda: any("so no peer can reach it" in problem for problem in problems()), 20, "the lonely one names the reason", 0.3)
    wait_until(lambda: "another node responds at its" in first.log_text(), 40, f"the first says it\n{first.log_end()}", 0.3)
    check("caught up with the cluster" not in other.log_text(), f"a node that is alone has caught up\n{other.log_end()}")
