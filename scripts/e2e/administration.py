"""What the commands of the admin socket do to agents, beyond their answers."""

import contextlib
import json
import sqlite3
import time

from admin_player import Document, actor, as_corrosion, dictionary, documents, is_time, subscribe
from compressing import counters
from doors import ask_socket
from harness import Agent, Workspace, check, check_equal, members_alive, wait_for_equal_dumps, wait_until


def set_id(agent: Agent, cluster: int) -> None:
    documents(agent, {"Cluster": {"SetId": cluster}})


def own(agent: Agent) -> Document:
    """What an agent that was started as `patina` says of itself."""
    identity = actor(agent)
    return next(member["state"] for member in documents(agent, {"Cluster": "Members"}) if member["id"] == identity)


def stored_id(agent: Agent) -> list[list[int]]:
    return agent.client().query("SELECT value FROM __corro_state WHERE key = 'cluster_id'")


def test_set_id(workspace: Workspace) -> None:
    """A node that is given another cluster id is apart at once, is followed by the next, and is there after a crash."""
    first, second = workspace.cluster(2, lines="[gossip.compression]\nenabled = true")
    _, stream = subscribe(first, "SELECT id FROM rows")
    before = own(first)
    set_id(first, 0)
    check_equal((own(first), members_alive(first)), (before, 2), "after the id that it had")

    set_id(first, 7)
    check_equal((own(first)["cluster_id"], stored_id(first), members_alive(first)), (7, [[7]], 1), "after another id")
    wait_until(lambda: members_alive(second) == 1, 20, "the old cluster was told goodbye")
    wait_until(lambda: "member left" in second.log_text(), 10, "the log calls it a goodbye")
    for number, agent in enumerate((first, second)):
        agent.client().execute(["INSERT INTO rows (id, payload) VALUES (?, ?)", [number, "x" * 500]])
    check_equal(json.loads(stream.readline())["change"][2], [0], "the subscription goes on")
    wait_until(lambda: "ignoring a node of another cluster" in second.log_text(), 20, "the two have heard each other")
    check_equal([agent.client().query("SELECT id FROM rows") for agent in (first, second)], [[[0]], [[1]]], "rows while they are apart")

    set_id(second, 7)
    wait_for_equal_dumps([first, second], 30)
    first.kill()
    first.start()
    second.client().execute("INSERT INTO rows (id) VALUES (2)")
    check_equal(wait_for_equal_dumps([first, second], 30).count(b"\n"), 3, "rows after the restart")
    for agent in (first, second):
        check(documents(agent, {"Sync": "CheckBookieConsistency"})[0]["ok"], "node and database agree")


def test_the_last_to_move_knows_the_others(workspace: Workspace) -> None:
    """A node without bootstrap addresses remembers who went ahead of it, also after a restart, and does not take itself for all."""
    first, second = workspace.cluster(2)
    ahead = actor(second)
    set_id(second, 7)
    second.kill()
    wait_until(lambda: members_alive(first) == 1, 20, "the second has left")
    first.client().execute("INSERT INTO rows (id) VALUES (1)")
    set_id(first, 7)
    for when in ("after the move", "after a restart"):
        check(ahead in [member["id"] for member in documents(first, {"Cluster": "AllMembers"})], f"the second is forgotten {when}")
        first.terminate()
        first.start()
    wait_for_equal_dumps([first, second.start()], 30)


def test_set_id_and_files(workspace: Workspace) -> None:
    """The later of set-id and a change of `gossip.cluster_id` holds; a backup has the id, and takes another as Corrosion's does."""
    agent = Agent(workspace, "node", lines="cluster_id = 5").start()

    def restarted(line: str) -> int:
        agent.terminate()
        agent.write_configuration((), None, line)
        return own(agent.start())["cluster_id"]

    check_equal(stored_id(agent), [], "before any was set")
    set_id(agent, 7)
    check_equal(restarted("cluster_id = 5"), 7, "with the same file")
    check("change or remove gossip.cluster_id" in agent.log_text(), f"the log does not say that the file is overruled\n{agent.log_end()}")
    check_equal(restarted(""), 7, "without the key")
    kept, seed = workspace.directory / "kept.db", workspace.directory / "seed.db"
    agent.cli("backup", kept)
    as_corrosion(workspace, agent).cli("backup", seed)
    agent.patina = workspace.patina
    check_equal((restarted("cluster_id = 9"), stored_id(agent)), (9, []), "with another id in the file")
    check("from cluster 7 to cluster 9" in agent.log_text(), f"the log does not say that the id is overruled\n{agent.log_end()}")

    with contextlib.closing(sqlite3.connect(seed, isolation_level=None)) as connection:
        connection.execute("INSERT OR REPLACE INTO __corro_state (key, value) VALUES ('cluster_id', 11)")
    for backup, expected in ((kept, 7), (seed, 11)):
        other = Agent(workspace, backup.stem)
        other.cli("restore", backup)
        check_equal((own(other.start())["cluster_id"], stored_id(other)), (expected, [[expected]]), f"restored from {backup.name}")
        set_id(other, 12)
        check_equal(stored_id(other), [[12]], "set after the restore")


def test_members(workspace: Workspace) -> None:
    """Socket and `__corro_members` tell the same times; a newer identity has a greater one; who is gone is told with name and time."""
    first = as_corrosion(workspace, Agent(workspace, "first", lines="member_id = 4")).start()
    second = Agent(workspace, "second", [first], lines='member_id = 4\nhost_name = "host-2"').start()

    def seen(after: int = 0) -> Document | None:
        members = documents(first, {"Cluster": "Members"})
        return members[0] if members and members[0]["rtts"] and members[0]["state"]["ts"] > after else None

    state = wait_until(seen, 20, "the second was probed")["state"]
    check(is_time(state["ts"]) and is_time(state["last_sync_ts"]) and state["last_sync_ts"] > state["ts"], f"the times in {state}")
    wait_until(lambda: seen()["state"]["ring"] is not None, 20, "it has a ring")
    [(foca, least, updated)] = first.client().query("SELECT foca_state, rtt_min, unixepoch(updated_at) FROM __corro_members")
    check_equal([json.loads(foca)], documents(first, {"Cluster": "MembershipStates"}), "foca_state")
    check(type(least) is int and abs(updated - time.time()) < 86_400, f"rtt_min is {least}, updated_at {updated}")

    documents(second, {"Cluster": "Rejoin"})
    rejoined = wait_until(lambda: seen(state["ts"]), 20, "the renewed identity has a greater time")["state"]["ts"]
    second.terminate()
    gone = wait_until(lambda: [one for one in documents(first, {"Cluster": "AllMembers"}) if one["state"] == "left"], 20, "it has left")[0]
    check(gone["name"] == "host-2" and not gone["self"] and gone["since"] >= (rejoined >> 32) * 1_000, f"who has left: {gone}")
    check_equal(documents(first, {"Cluster": "Members"}), [], "members that take part")
    second.start()
    wait_until(lambda: seen(rejoined), 20, "the new process has a greater time")


def test_generations(workspace: Workspace) -> None:
    """A new process starts above every generation that the previous one took, even with no peer to correct it."""
    agent = workspace.cluster(1)[0]

    def generation() -> int:
        return int(agent.client().query("SELECT coalesce(max(generation), 0) FROM __patina_members")[0][0])

    first = wait_until(generation, 20, "the agent lists itself")
    for _ in range(3):
        agent.cli("cluster", "rejoin")
    wait_until(lambda: generation() == first + 3, 20, "each rejoin takes a generation")
    agent.terminate()
    agent.start()
    check_equal(wait_until(generation, 20, "the agent lists itself again"), first + 4, "the generation of the new process")


def test_subscriptions(workspace: Workspace) -> None:
    """A followed query is told with what it has cost and its last change, also after a restart."""
    agent = workspace.cluster(1)[0]
    name, stream = subscribe(agent, "SELECT count(*) FROM rows")
    for number in range(3):
        agent.client().execute(["INSERT INTO rows (id) VALUES (?)", [number]])
        stream.readline()
    [listed] = documents(agent, {"Subs": "List"})[0]
    check(listed["id"] == name and listed["hash"] == stream.headers["corro-query-hash"] and listed["ms_per_sec_cost"] > 0, f"{listed}")
    agent.terminate()
    [info] = documents(agent.start(), {"Subs": {"Info": {"id": name}}})
    check_equal((info["last_change_id"], info["ms_per_sec_cost"]), (3, 0), "before anybody has come back")


def test_dictionaries(workspace: Workspace) -> None:
    """A dictionary that was put in place of another is written with after `ReloadDicts`; one that is missing changes nothing."""
    folder = workspace.directory / "dictionaries"
    folder.mkdir()
    (folder / "own.dict").write_bytes(dictionary(0))
    first = Agent(workspace, "first", lines=f'[gossip.compression]\nenabled = true\ndict_dir = "{folder}"\ndict_file = "own.dict"').start()
    second = Agent(workspace, "second", [first]).start()
    workspace.wait_for_members([first, second])

    (folder / "own.dict").rename(folder / "other.dict")
    check("own.dict" in ask_socket(first.admin, "ReloadDicts")[-1]["Error"]["msg"], "the missing one is named")
    check_equal(counters(first)["dictionaries"], 1, "dictionaries after the failure")
    (folder / "own.dict").write_bytes(dictionary(1))
    documents(first, "ReloadDicts")
    check_equal(counters(first)["dictionaries"], 2, "dictionaries after the reload")

    def was_sent() -> bool:
        first.client().execute(["INSERT INTO rows (payload) VALUES (?)", ['{"service":"web-1","port":37,"status":"passing"}' * 2]])
        return counters(second)["dictionaries"] == 1

    wait_until(was_sent, 20, "the peer was sent the dictionary")
    was_sent()
    wait_for_equal_dumps([first, second], 20)
