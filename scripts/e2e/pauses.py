"""The switch that stops the spread of a table, and lets it go on."""

import json
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_for_equal_dumps, wait_until


def listed(agent: Agent, name: str) -> dict[str, Any]:
    return next(table for table in json.loads(agent.cli("table", "list", "--json").stdout)["tables"] if table["name"] == name)


def status(agent: Agent) -> dict[str, Any]:
    return agent.client().request("GET", "/v1/status").json


def is_said_to_be_paused(agent: Agent) -> bool:
    return any("the table rows is paused since" in problem for problem in status(agent)["problems"])


def test_pause_and_resume(workspace: Workspace) -> None:
    """A table is paused at one node, mended at another and resumed at a third, which was killed meanwhile."""
    agents = workspace.cluster(3)
    first, origin, third = agents
    refusal = first.cli("table", "pause", "rosw", expect=1).stderr
    check("did you mean 'rows'?" in refusal, f"a misspelt name: {refusal}")
    check_equal(first.cli("table", "pause", "rows", "--wait", "20").stdout, "rows is paused here and at 2 of 2 other members\n", "pause")

    origin.client().execute("INSERT INTO rows (id, payload) VALUES (1, 'poison')")
    origin.client().execute("INSERT INTO shared (name) VALUES ('tied')", "INSERT INTO rows (id) VALUES (2)")
    origin.client().execute("INSERT INTO shared (name) VALUES ('free')")
    wait_until(lambda: listed(third, "rows")["waiting_transactions"] == 2, 20, "two transactions wait")
    third.kill()
    origin.client().execute("UPDATE rows SET payload = 'mended' WHERE id = 1")
    third.start()
    for agent in (first, third):
        wait_until(lambda agent=agent: listed(agent, "rows")["waiting_transactions"] == 3, 20, f"the mend waits at {agent.name}")
        wait_until(lambda agent=agent: agent.client().query("SELECT name FROM shared") == [["free"]], 20, "the other table goes on")
        wait_until(lambda agent=agent: is_said_to_be_paused(agent), 5, "the status names the table")
        check_equal(agent.client().query("SELECT * FROM rows"), [], f"the paused table at {agent.name}")
        check_equal(agent.client().request("GET", "/v1/health").json["response"]["waiting_for_schema"], 0, "what waits for a schema")
    check(listed(third, "rows")["by"] in third.cli("table", "list").stdout, "the list names the host")

    workspace.wait_for_members(agents)
    answer = json.loads(third.cli("table", "resume", "rows", "--json", "--wait", "20").stdout)
    check_equal((answer["paused"], answer["confirmed"], answer["unable"]), (False, 2, []), "resume")
    check(b"mended" in wait_for_equal_dumps(agents, 20), "the mended row is there")
    for agent in agents:
        wait_until(lambda agent=agent: not any("table" in each for each in status(agent)["problems"]), 5, f"{agent.name} is well")
    check_equal(first.cli("table", "resume", "rows").stdout, "rows is not paused here\n", "a second resume")
