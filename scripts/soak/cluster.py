#!/usr/bin/env python3
"""Five agents under constant writes, while machines, files and paths misbehave: every acknowledged row must be on every node.

In turn an agent is killed, restored from a backup, copied, runs out of disk, drops a column and gets it again, or is reached by a path that
drops large packets. The disk is a small tmpfs, for which one has to be root; without that it is left out, and said so. Beside each agent
another program reads its database and moves the write-ahead log, in every way that SQLite has. All the while agents must name what is wrong
with them, and nothing else: a trouble needs a cause that is there, or was within the last 20 seconds. With --without-faults there is none.
"""

import argparse
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import shutil
import sqlite3
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from harness import SCHEMA, Agent, Failure, Workspace, check, check_equal, wait_for_equal_dumps, wait_until
from health_watch import BEHIND, COPY, DISK, FILLING, FULL, GRACE, LACKING, HealthWatch, down
from path import Path

AGENTS = 5
# Which agent has the small disk, and which the narrow path.
SMALL_DISK, NARROW = 3, 4
# Room for the rows of a minute at 1,000 a second, with their log, and what there is from the start.
DISK_MEGABYTES_A_MINUTE, DISK_MEGABYTES = 50, 300
# An agent names a disk with 256, and the log can take the difference before anybody looks.
SHORT_MEGABYTES = 320


# A table that is written now and then, and whose column goes and comes back.
KEPT = "CREATE TABLE kept (id INTEGER PRIMARY KEY NOT NULL, round INTEGER{});"
WHOLE, DROPPED = SCHEMA + KEPT.format(", note TEXT"), SCHEMA + KEPT.format("")
KEPT_ROWS = 200


class Neighbour(threading.Thread):
    """Another program on an agent's database, also while the agent is down: it reads, and moves the log."""

    checkpoints = itertools.cycle(["PASSIVE", "FULL", "RESTART", "TRUNCATE"])

    def __init__(self, agent: Agent) -> None:
        super().__init__(daemon=True)
        self.agent, self.moves, self.is_over = agent, 0, False
        # Held by whoever needs the files for himself.
        self.files = threading.Lock()

    def run(self) -> None:
        while not self.is_over:
            # A database that is locked, full, or not there at the moment is left for later.
            with self.files, contextlib.suppress(sqlite3.Error), contextlib.closing(
                    sqlite3.connect(f"file:{self.agent.database}?mode=rw", uri=True, timeout=2, isolation_level=None)) as database:
                database.execute("BEGIN")
                database.execute("SELECT count(*) FROM rows").fetchone()
                time.sleep(0.2)
                database.execute("COMMIT")
                database.execute(f"PRAGMA wal_checkpoint({next(self.checkpoints)})").fetchone()
                self.moves += 1
            time.sleep(1)


class Writer(threading.Thread):
    """Writes one row at a time to one agent, so many a second, and remembers those that were acknowledged."""

    numbers = itertools.count(1)

    def __init__(self, agent, rate):
        super().__init__(daemon=True)
        self.agent, self.rate = agent, rate
        self.acknowledged, self.refused = [], 0
        self.is_paused, self.is_over = False, False
        self.idle = threading.Event()

    def run(self):
        client, due = None, time.monotonic()
        while not self.is_over:
            if self.is_paused:
                self.idle.set()
                time.sleep(0.01)
                due = time.monotonic()
                continue
            self.idle.clear()
            due += 1 / self.rate
            time.sleep(max(0, due - time.monotonic()))
            number = next(Writer.numbers)
            statements = [["INSERT INTO rows VALUES (?, ?, 0, hex(zeroblob(100)))", [number, self.agent.name]],
                          ["INSERT INTO shared (name, value) VALUES (?, 1) ON CONFLICT DO UPDATE SET value = value + 1", [str(number % 97)]]]
            try:
                client = client or self.agent.client(timeout=10)
                if client.transact(statements).status == 200:
                    self.acknowledged.append(number)
                else:
                    self.refused += 1
            except (OSError, http.client.HTTPException):
                self.refused += 1
                client = None
                time.sleep(0.05)
        self.idle.set()

    @contextlib.contextmanager
    def paused(self):
        self.is_paused = True
        self.idle.clear()
        self.idle.wait(15)
        try:
            yield
        finally:
            self.is_paused = False


def private_mebibytes(agent):
    """What the process has for itself: pages of the database that it shares with the system's cache do not count."""
    status = pathlib.Path(f"/proc/{agent.process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) >> 10


class Soak:
    def __init__(self, workspace, rate, every, minutes, has_faults):
        self.workspace, self.every, self.has_faults = workspace, every, has_faults
        self.health = HealthWatch()
        self.disk_megabytes = int(DISK_MEGABYTES + minutes * DISK_MEGABYTES_A_MINUTE)
        self.path = Path()
        self.has_disk = has_faults and os.geteuid() == 0
        if has_faults and not self.has_disk:
            print("skipped the full-disk fault: needs root", flush=True)
        self.agents, self.copies, self.samples, self.events = [], [], [], []
        for number in range(AGENTS):
            lines = f'external_addr = "127.0.0.1:{self.path.port}"' if number == NARROW else ""
            name = f"node-{number + 1}"
            agent = Agent(workspace, name, self.agents[:2], schema=WHOLE, lines=lines + self.health.lines_for(name))
            if number == NARROW:
                self.path.target = ("127.0.0.1", agent.gossip_port)
            # A page cache grows with the database up to its bound, which would hide what does not end.
            agent.configuration.write_text(agent.configuration.read_text().replace("[db]", "[db]\ncache_size_kib = -8192"))
            if number == SMALL_DISK and self.has_disk:
                self.mount(agent)
            self.agents.append(agent.start())
        workspace.wait_for_members(self.agents, 40)
        self.writers = [Writer(agent, rate / AGENTS) for agent in self.agents]
        self.neighbours = [Neighbour(agent) for agent in self.agents]
        self.round = 0
        self.write_kept()
        self.health.agents += self.agents
        if self.has_disk:
            # It is made for the rows of this run, and no more.
            self.health.explain(self.agents[SMALL_DISK], FILLING)
        self.is_disk_short = False

    def mount(self, agent):
        """Puts the database, and nothing else, on a small disk."""
        disk = agent.directory / "disk"
        disk.mkdir()
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={self.disk_megabytes}m", "tmpfs", str(disk)], check=False,
                              capture_output=True, text=True)
        self.has_disk = done.returncode == 0
        if self.has_disk:
            agent.configuration.write_text(agent.configuration.read_text().replace(str(agent.database), str(disk / "patina.db")))
            agent.database = disk / "patina.db"
        else:
            print(f"skipped the full-disk fault: cannot mount a tmpfs: {' '.join(done.stderr.split())}", flush=True)

    def is_elsewhere(self, writer):
        """True once a peer has the newest row that the writer's agent has acknowledged."""
        if not writer.acknowledged:
            return True
        peer = next(agent for agent in self.agents if agent is not writer.agent)
        return peer.client().scalar(f"SELECT count(*) FROM rows WHERE id = {writer.acknowledged[-1]}") == 1

    # What happens, in turn.

    def kill(self, number):
        agent = self.agents[number % 3]
        with self.health.causing(None, down(agent.gossip_port)):
            agent.kill()
            time.sleep(2)
            agent.start()
        return f"killed {agent.name}"

    def restore(self, _):
        writer = self.writers[0]
        agent, copy = writer.agent, writer.agent.directory / "backup.db"
        agent.cli("backup", copy)
        time.sleep(self.every / 4)
        with self.neighbours[0].files, writer.paused(), self.health.causing(None, down(agent.gossip_port)):
            wait_until(lambda: self.is_elsewhere(writer), 60, "a peer has what is about to be lost")
            agent.terminate()
            agent.cli("restore", copy, "--self-actor-id")
            agent.start()
        copy.unlink()
        return f"restored {agent.name}"

    def clone(self, _):
        writer = self.writers[1]
        agent = writer.agent
        name = f"copy-{len(self.copies) + 1}"
        copy = Agent(self.workspace, name, [self.agents[0]], schema=WHOLE, lines=self.health.lines_for(name))
        copy.configuration.write_text(copy.configuration.read_text().replace("[db]", "[db]\ncache_size_kib = -8192"))
        self.health.explain(agent, COPY)
        self.health.explain(copy, COPY)
        with self.neighbours[1].files, writer.paused():
            wait_until(lambda: self.is_elsewhere(writer), 60, "a peer has everything")
            agent.terminate()
            for suffix in ("", "-wal", ".reservation"):
                shutil.copyfile(f"{agent.database}{suffix}", f"{copy.database}{suffix}")
            agent.start()
        # The two are one member until they meet, and then one of them starts again.
        with self.health.causing(None, down(agent.gossip_port), down(copy.gossip_port)):
            copy.start()
        self.copies.append(copy)
        self.health.agents.append(copy)
        self.writers.append(Writer(copy, writer.rate))
        self.writers[-1].start()
        return f"copied {agent.name}"

    def fill(self, _):
        if not self.has_disk:
            return "no small disk to fill"
        filler = self.agents[SMALL_DISK].directory / "disk" / "filler"
        with self.health.causing(self.agents[SMALL_DISK], DISK, FULL, BEHIND):
            with contextlib.suppress(OSError), open(filler, "wb") as file:
                while True:
                    file.write(bytes(1 << 16))
                    file.flush()
            self.health.check_names(self.agents[SMALL_DISK], DISK, self.every)
            time.sleep(self.every / 3)
            filler.unlink()
            self.health.check_ends(self.agents[SMALL_DISK], FULL, 30)
        return f"filled the disk of {self.agents[SMALL_DISK].name}"

    def is_due(self, moment):
        """Whether a moment has come. Meanwhile the rows themselves may leave the small disk little room, for good."""
        if self.has_disk and not self.is_disk_short:
            self.is_disk_short = shutil.disk_usage(self.agents[SMALL_DISK].database.parent).free < SHORT_MEGABYTES << 20
            if self.is_disk_short:
                self.health.explain(self.agents[SMALL_DISK], DISK)
        return time.monotonic() > moment

    def write_kept(self) -> None:
        """Writes all rows of `kept` anew, and waits until everybody has them."""
        self.round += 1
        numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {KEPT_ROWS}) SELECT i, {self.round}"
        self.agents[NARROW].client().execute(f"INSERT OR REPLACE INTO kept (id, round, note) {numbers}, 'note ' || i FROM n")
        for agent in self.agents + self.copies:
            wait_until(lambda agent=agent: self.kept_notes(agent) == KEPT_ROWS, 60, f"{agent.name} has the notes")

    def kept_notes(self, agent: Agent) -> int:
        with contextlib.suppress(OSError, http.client.HTTPException):
            return agent.client().scalar(f"SELECT count(note) FROM kept WHERE round = {self.round}")
        return 0

    def take_back(self, _) -> str:
        """A new schema drops a column at one agent, and is taken back. No audit may take from the others what the column held."""
        agent = self.agents[2]
        lacking = self.health.explain(agent, LACKING)
        for schema, options in ((DROPPED, ["--allow-destructive"]), (WHOLE, [])):
            (agent.directory / "schema.sql").write_text(schema)
            agent.cli("reload", *options)
        for each in self.agents + self.copies:
            each.cli("cluster", "audit", timeout=300, expect=None)
        for each in self.agents + self.copies:
            if each is not agent:
                check_equal(self.kept_notes(each), KEPT_ROWS, f"notes at {each.name}, which kept the column")
        self.write_kept()
        agent.cli("cluster", "audit", timeout=300)
        self.health.check_ends(agent, LACKING, 30)
        lacking.until = time.monotonic() + GRACE
        return f"dropped a column at {agent.name}, and made it again"

    def narrow(self, _):
        # Until its packets are smaller it may seem to be down.
        with self.health.causing(None, down(self.path.port)):
            self.path.limit = 1_232 if self.path.limit > 1_232 else 65_535
        return f"packets to {self.agents[NARROW].name}: at most {self.path.limit} bytes"

    # The run.

    def check_health(self, agent):
        """Nothing is missing, and no row ever differed from those of others: nobody writes past the agents here."""
        found = json.loads(agent.cli("cluster", "audit", timeout=300).stdout)
        check((found["mended"], found["not_mended"], found["open"]) == (0, 0, []), f"{agent.name}: an audit found {found}")
        check("differed from those of most other nodes" not in agent.log_text(), f"{agent.name}: a row was mended\n{agent.log_end()}")
        status = agent.client().request("GET", "/v1/status").json
        check((status["gaps"], status["queue_size"], status["unapplied"]) == (0, 0, 0), f"{agent.name}: {status}")

    def sample(self, began):
        for agent in self.agents + self.copies:
            with contextlib.suppress(OSError, Failure):
                files = len(os.listdir(f"/proc/{agent.process.pid}/fd"))
                self.samples.append((round(time.monotonic() - began), agent.name, private_mebibytes(agent), files))

    def run(self, seconds):
        for thread in [*self.writers, *self.neighbours, self.health]:
            thread.start()
        began = time.monotonic()
        steps = [self.kill, self.restore, self.kill, self.narrow, self.take_back, self.kill, self.clone, self.kill, self.fill]
        for number, step in enumerate(itertools.cycle(steps if self.has_faults else [lambda _: "all is well"])):
            wait_until(lambda number=number: self.is_due(began + (number + 1) * self.every), 3_600, "time passes", 0.5)
            self.health.wait_until_well(60)
            if time.monotonic() - began > seconds:
                break
            # One copy is enough: each is one more agent to the end.
            event = self.kill(number) if step == self.clone and self.copies else step(number)
            self.events.append((round(time.monotonic() - began), event))
            self.sample(began)
            print(f"{self.events[-1][0]:6} s  {event}; {sum(len(writer.acknowledged) for writer in self.writers)} rows", flush=True)
        for writer in self.writers:
            writer.is_over = True
        for writer in self.writers:
            writer.join(20)
        for neighbour in self.neighbours:
            neighbour.is_over = True
            neighbour.join(20)
        self.path.limit = 65_535
        everybody = self.agents + self.copies
        wait_for_equal_dumps(everybody, 120)
        self.sample(began)
        acknowledged = {number for writer in self.writers for number in writer.acknowledged}
        with contextlib.closing(everybody[0].open()) as database:
            present = {number for (number,) in database.execute("SELECT id FROM rows")}
        missing = acknowledged - present
        check(not missing, f"{len(missing)} of {len(acknowledged)} acknowledged rows are missing: {sorted(missing)[:20]}")
        check(all(agent.process.poll() is None for agent in everybody), "an agent has ended")
        for agent in everybody:
            self.check_health(agent)
        check(self.health.is_alive(), "the watch over the health has ended early")
        self.health.is_over = True
        check(self.health.looks > 0, "no agent has told its troubles")
        check(not self.health.false_alarms, f"agents named what was not so: {self.health.false_alarms[:5]}")
        return {
            "looks_at_health": self.health.looks, "troubles": self.health.begun,
            "acknowledged": len(acknowledged), "refused": sum(writer.refused for writer in self.writers), "missing": 0,
            "events": self.events, "dropped_packets": self.path.dropped, "checkpoints_by_others": sum(each.moves for each in self.neighbours),
            "samples": [dict(zip(("seconds", "agent", "mebibytes", "files"), sample)) for sample in self.samples],
        }

    def close(self):
        if self.has_disk:
            agent = self.agents[SMALL_DISK] if len(self.agents) > SMALL_DISK else None
            if agent:
                agent.process.kill()
                agent.process.wait(10)
                subprocess.run(["umount", str(agent.directory / "disk")], check=False)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable to test")
    parser.add_argument("--minutes", type=float, default=30, help="how long things go wrong (default: 30)")
    parser.add_argument("--every", type=int, default=20, help="seconds between two misfortunes (default: 20)")
    parser.add_argument("--rate", type=int, default=500, help="transactions a second, on all agents together (default: 500)")
    parser.add_argument("--without-faults", action="store_true", help="only write and read: no agent may have any trouble")
    parser.add_argument("--json", help="where to write events, memory and descriptors over time")
    parsed = parser.parse_args()
    workspace = Workspace(parsed.patina)
    soak = None
    try:
        soak = Soak(workspace, parsed.rate, parsed.every, parsed.minutes, not parsed.without_faults)
        result = soak.run(parsed.minutes * 60)
        if parsed.json:
            pathlib.Path(parsed.json).write_text(json.dumps(result, indent=1))
        print(f"{result['acknowledged']} acknowledged rows, each on every node; {result['refused']} refused; "
              f"{result['looks_at_health']} looks at the health of agents, no false alarm, true ones: {result['troubles']}; "
              f"{result['checkpoints_by_others']} checkpoints by another program")
    except Failure as failure:
        sys.exit(f"failed: {failure}")
    finally:
        if soak:
            soak.close()
        workspace.close()


if __name__ == "__main__":
    main()
