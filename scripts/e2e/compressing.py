"""Agents that compress beside one that does not, and backups that are compressed."""

import base64
import random

from admin_player import dictionary
from backup import piped
from harness import Agent, Workspace, check, check_equal, wait_for_equal_dumps, wait_until

ENABLED = "[gossip.compression]\nenabled = true"


def counters(agent: Agent) -> dict[str, int]:
    return agent.client().request("GET", "/v1/status").json["compression"]


class Writer:
    """Writes one row a transaction, as checks of services do."""

    def __init__(self, agent: Agent) -> None:
        self.agent, self.client, self.count = agent, agent.client(), 0

    def write(self, rows: int) -> None:
        for _ in range(rows):
            self.count += 1
            output = f'HTTP GET http://10.0.0.7:{20_000 + self.count * 37 % 9_000}/health: 200 OK Output: {{"status":"ok","database":"ok"}}'
            self.client.execute(["INSERT INTO rows VALUES (?, 'worker-ams-1007', ?, ?)", [self.count, self.count % 3, output]])

    def saves_half(self) -> bool:
        """Whether the next rows take less than half of their bytes, which a single one does with a dictionary only."""
        before = counters(self.agent)
        self.write(2)
        after = counters(self.agent)
        return 2 * (after["sent_bytes"] - before["sent_bytes"]) < after["raw_bytes"] - before["raw_bytes"]


def test_cluster(workspace: Workspace) -> None:
    """A node trains a dictionary that one without compression reads with, also after its restart; a newcomer's sync is compressed."""
    first = Agent(workspace, "first", lines=ENABLED).start()
    plain = Agent(workspace, "plain", [first]).start()
    workspace.wait_for_members([first, plain])
    writer = Writer(first)

    def has_dictionary() -> bool:
        writer.write(10)
        return counters(plain)["dictionaries"] == 1

    wait_until(has_dictionary, 60, "the node without compression was given a dictionary")
    wait_until(writer.saves_half, 20, "single rows are compressed with it")
    wait_for_equal_dumps([first, plain], 20)
    check_equal(counters(plain), {"raw_bytes": 0, "sent_bytes": 0, "dictionaries": 1, "unread": 0}, "the node without compression")

    plain.kill()
    writer.write(5)
    plain.start()
    wait_until(has_dictionary, 30, "it was given the dictionary again")
    wait_until(writer.saves_half, 20, "single rows are compressed with it again")
    wait_for_equal_dumps([first, plain], 30)
    plain.terminate()

    before = counters(first)
    late = Agent(workspace, "late", [first], lines=ENABLED).start()
    wait_for_equal_dumps([first, late], 30)
    raw, sent = (counters(first)[name] - before[name] for name in ("raw_bytes", "sent_bytes"))
    check(raw > 150 * writer.count and raw > 4 * sent, f"sync of {writer.count} rows sent {sent} bytes for {raw}")
    for agent in (first, plain, late):
        check("a compressed" not in agent.log_text(), f"{agent.name} could not read something\n{agent.log_end()}")


def test_short_answer(workspace: Workspace) -> None:
    """One row that sync brings is compressed with the dictionary that both ends have."""
    payload = base64.b64encode(random.Random(1).randbytes(3_000))
    (workspace.directory / "own.dict").write_bytes(dictionary(0) + payload)
    lines = f'{ENABLED}\ndict_dir = "{workspace.directory}"\ndict_file = "own.dict"'
    first = Agent(workspace, "first", lines=lines).start()
    first.client().execute(["INSERT INTO rows (payload) VALUES (?)", [payload.decode()]])
    # What broadcast keeps of the row ends with the process.
    first.terminate()
    late = Agent(workspace, "late", [first.start()], lines=lines).start()
    wait_for_equal_dumps([first, late], 30)
    raw, sent = (counters(first)[name] for name in ("raw_bytes", "sent_bytes"))
    check(raw > len(payload) and raw > 4 * sent, f"sync sent {sent} bytes for {raw}")


def test_backup(workspace: Workspace) -> None:
    """A compressed backup is shorter and is known by its first bytes; one that is cut or changed is refused."""
    agent = workspace.cluster(1)[0]
    writer = Writer(agent)
    writer.write(20)
    dump, stream = agent.dump(), piped(agent, "backup", "-", "--compress").stdout
    check(4 * len(stream) < len(piped(agent, "backup", "-").stdout), "the compressed stream is hardly shorter")
    writer.write(1)
    later, stored = agent.dump(), workspace.directory / "stored.zst"
    stored.write_bytes(piped(agent, "backup", "--from-agent", "-", "--compress").stdout)
    piped(agent, "backup", workspace.directory / "copy.db", "--compress", expect=2)
    agent.terminate()
    for wrong in (stream[:4], stream[: len(stream) // 2], stream[:-1], stream + b"x", stream[:-1] + bytes([stream[-1] ^ 1])):
        refused = piped(agent, "restore", "-", feed=wrong, expect=1).stderr.decode()
        check("the snapshot is damaged" in refused, f"the refusal: {refused}")
    check_equal(list(agent.directory.glob("*.received*")), [], "files that refused streams left")
    piped(agent, "restore", "-", feed=stream)
    check_equal(agent.dump(), dump, "the rows from standard input")
    agent.cli("restore", stored)
    check_equal(agent.dump(), later, "the rows from a file")
