"""What agents make of each other's data while their schemas and their members are not the same."""

import json
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until
from health import status

WIDE = "CREATE TABLE notes (id INTEGER PRIMARY KEY NOT NULL, name TEXT, note TEXT);"
NARROW = "CREATE TABLE notes (id INTEGER PRIMARY KEY NOT NULL, name TEXT);"


def give_schema(agent: Agent, text: str, *options: str) -> None:
    (agent.directory / "schema.sql").write_text(text)
    agent.cli("reload", *options)


def audit(agent: Agent) -> dict[str, object]:
    """The answer of `patina cluster audit`, whatever it found."""
    done = agent.cli("cluster", "audit", expect=None)
    check(done.returncode in (0, 1), f"an audit at {agent.name}: {done.stderr}")
    return json.loads(done.stdout)


def test_a_rollout_that_is_taken_back(workspace: Workspace) -> None:
    """Two of three nodes drop a column and make it again. No audit takes what it held from the third, and the two say what they lack."""
    agents = workspace.cluster(3, schema=WIDE)
    keeper, others = agents[0], agents[1:]
    keeper.client().execute("INSERT INTO notes VALUES (1, 'one', 'kept')")
    for agent in others:
        wait_until(lambda agent=agent: agent.client().scalar("SELECT count(*) FROM notes") == 1, 10, "the row is there")
        give_schema(agent, NARROW, "--allow-destructive")
        give_schema(agent, WIDE)
    for agent in agents:
        check_equal(audit(agent)["mended"], 0, f"rows that an audit changed at {agent.name}")
    check_equal(keeper.client().scalar("SELECT note FROM notes"), "kept", "what the column held where nobody dropped it")
    check_equal(status(keeper)["problems"], [], "problems of the node that lost nothing")
    # It has to compare with the keeper, and not with one that lacks the same.
    others[0].terminate()
    wait_until(lambda: status(others[1])["members"] == 2, 20, "one of them has left")
    check_equal(audit(others[1])["open"], [{"table": "notes", "key": "1", "cause": "dropped"}], "what the other one cannot mend")
    problems = status(others[1])["problems"]
    check(any("dropped and recreated on this node" in problem for problem in problems), f"problems of who lacks something: {problems}")
    # Whoever writes the row again ends that.
    keeper.client().execute("UPDATE notes SET name = 'two', note = 'new'")
    wait_until(lambda: others[1].client().scalar("SELECT note FROM notes") == "new", 10, "the new row is there")
    check_equal(audit(others[1])["open"], [], "what is left open afterwards")
    check_equal(status(others[1])["problems"], [], "problems afterwards")


def test_a_schema_that_comes_late(workspace: Workspace) -> None:
    """A node says what it lacks while others write a table that it does not have, and has the rows once it has the table."""
    first, second = workspace.cluster(2, schema=WIDE)
    give_schema(first, WIDE + "CREATE TABLE fresh (id INTEGER PRIMARY KEY NOT NULL);")
    first.client().execute("INSERT INTO fresh VALUES (1), (2)")
    wait_until(lambda: any("unknown table fresh" in problem for problem in status(second)["problems"]), 10, "the table is named")
    give_schema(second, WIDE + "CREATE TABLE fresh (id INTEGER PRIMARY KEY NOT NULL);")
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM fresh") == 2, 5, "the rows are there")
    wait_until(lambda: status(second)["problems"] == [], 5, f"nothing is lacking: {status(second)}")


def test_all_of_nobody(workspace: Workspace) -> None:
    """A node that hears none of the others does not say that all have a transaction."""
    first, second = workspace.cluster(2, schema=WIDE)

    def durable() -> dict[str, Any]:
        body = json.dumps(["INSERT OR REPLACE INTO notes (id) VALUES (1)"])
        answer = first.client().request("POST", "/v1/transactions?wait=all&wait_timeout=2", body)
        check_equal(answer.status, 200, f"a transaction: {answer.text}")
        return answer.json["durable"]

    check_equal(durable()["enough"], True, "with another node")
    second.kill()
    wait_until(lambda: status(first)["members"] == 1, 20, "the other one is taken for dead")
    alone = durable()
    check_equal(alone["enough"], False, f"alone: {alone}")
    check_equal(len(alone["missing"]), 1, f"who is missing: {alone}")
    second.start()
    # It says goodbye to those alone whom it knows by then.
    wait_until(lambda: status(first)["members"] == status(second)["members"] == 2, 30, "the other one is back")
    second.terminate()
    wait_until(lambda: status(first)["members"] == 1, 20, "the other one has left")
    check_equal(durable(), {"enough": True, "has": [], "missing": []}, "after the only other one has said goodbye")


def test_a_mistake_beside_the_admin_socket(workspace: Workspace) -> None:
    """Commands find their agent although its configuration has a mistake by now, or say what it is."""
    agent = workspace.cluster(1)[0]
    text = agent.configuration.read_text()
    agent.configuration.write_text(text.replace("[gossip]\n", '[gossip]\nidle_timeout_secs = "soon"\n'))
    answer = agent.cli("reload")
    check("idle_timeout_secs" in answer.stdout + answer.stderr, f"the mistake is named: {answer}")
    agent.configuration.write_text(text + "\n[[")
    answer = agent.cli("reload", expect=1)
    check("--admin-path" in answer.stderr, f"what to do is said: {answer}")
