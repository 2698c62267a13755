"""What happens to the files of a database under an agent, or between its runs, and that no acknowledged row is lost by it."""

import contextlib
import os
import pathlib
import resource
import shutil
import sqlite3
import stat
from collections.abc import Iterable

from support import Agent, Skipped, Workspace, check, check_equal, needs_root, run, wait_until

SCHEMA = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT);"


def insert(agent: Agent, rows: Iterable[int]) -> None:
    client = agent.client()
    for row in rows:
        client.execute(["INSERT INTO t VALUES (?, hex(randomblob(1000)))", [row]])
    client.close()


def beside(agent: Agent, suffix: str) -> pathlib.Path:
    return pathlib.Path(f"{agent.database}{suffix}")


def problems(agent: Agent) -> list[str]:
    return agent.client().request("GET", "/v1/status").json["problems"]


def test_other_programs_move_the_log(workspace: Workspace) -> None:
    """The `sqlite3` shell and a program that stays open checkpoint, VACUUM and ANALYZE beside the agent, which is killed each time."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    insert(agent, range(1, 201))
    rows = 200
    with contextlib.closing(sqlite3.connect(agent.database, isolation_level=None, timeout=10)) as other:
        for work in ("PRAGMA wal_checkpoint", "PRAGMA wal_checkpoint(TRUNCATE)", "ANALYZE", "PRAGMA wal_checkpoint(RESTART)", "VACUUM"):
            # While it reads, the log goes on behind what is in the database.
            other.execute("BEGIN")
            other.execute("SELECT count(*) FROM t").fetchone()
            for _ in range(12):
                agent.client().execute("UPDATE t SET v = hex(randomblob(1000))")
            other.execute("COMMIT")
            run(["sqlite3", "-cmd", ".timeout 5000", agent.database, work], expect=None)
            with contextlib.suppress(sqlite3.Error):
                other.execute(work).fetchall()
            insert(agent, range(rows + 1, rows + 6))
            rows += 5
            agent.kill()
            agent.start()
            check_equal(agent.client().scalar("SELECT count(*) FROM t"), rows, f"rows after {work} and a kill\n{agent.log_end()}")
            check_equal(problems(agent), [], f"problems after {work}")
    agent.terminate()
    check("sound" in agent.cli("db", "check", agent.database).stdout, "the database is sound")


def test_a_log_that_is_lost_under_the_agent(workspace: Workspace) -> None:
    """Its log is deleted, moved or emptied while it runs. The agent notices it within seconds and ends; all rows are there after a start.
    """
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    harms = {
        "deleted log": lambda: beside(agent, "-wal").unlink(),
        "deleted index": lambda: beside(agent, "-shm").unlink(),
        "moved log": lambda: beside(agent, "-wal").rename(agent.directory / "elsewhere"),
        "emptied log": lambda: os.truncate(beside(agent, "-wal"), 0),
        # The system ends the process at once.
        "emptied index": lambda: os.truncate(beside(agent, "-shm"), 0),
    }
    rows = 0
    for name, harm in harms.items():
        insert(agent, range(rows, rows + 20))
        rows += 20
        actor = agent.client().request("GET", "/v1/status").json["actor"]
        harm()
        with contextlib.suppress(OSError, sqlite3.Error):
            answer = agent.client().transact([["INSERT INTO t VALUES (?, 'late')", [rows]]])
            rows += answer.status == 200
        check(agent.process.wait(10) != 0, f"{name}: the agent ended as if all were well")
        agent.start()
        found = agent.client().query("SELECT id FROM t ORDER BY id")
        check_equal(found, [[row] for row in range(rows)], f"{name}: rows after the start\n{agent.log_end()}")
        check_equal(agent.client().request("GET", "/v1/status").json["actor"], actor, f"{name}: who it is")


def test_no_empty_database_beside_a_saved_one(workspace: Workspace) -> None:
    """The database was deleted, and the agent is started again as systemd does it: it says where everything is, and does not begin anew."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    insert(agent, range(20))
    agent.database.unlink()
    agent.process.wait(10)
    (saved,) = agent.directory.glob("patina.db.saved-*")
    agent.start(wait=False)
    check(agent.process.wait(20) != 0 and f"mv '{saved}' '{agent.database}'" in agent.log_text(), f"it says what to do\n{agent.log_end()}")
    shutil.copyfile(saved, agent.database)
    agent.start()
    check_equal(agent.client().scalar("SELECT count(*) FROM t"), 20, "rows")
    check(any(str(saved) in problem for problem in problems(agent)), f"the file is named: {problems(agent)}")
    saved.unlink()
    check_equal(problems(agent), [f for f in problems(agent) if "-wal.saved-" in f], "and not when it is gone")


def test_other_users_neither_read_nor_lock(workspace: Workspace) -> None:
    """Somebody without any right on the host can open no file that the agent made, and so cannot lock one."""
    agent = Agent(workspace, "node-1", schema=SCHEMA).start()
    insert(agent, range(3))
    agent.cli("backup", agent.directory / "copy.db")
    files = [file for file in agent.directory.glob("*") if file.name.startswith(("patina.db", "copy.db"))]
    check(len(files) >= 6, f"files: {files}")
    for file in files:
        check(not file.stat().st_mode & stat.S_IRWXO, f"{file.name} is open to everybody: {file.stat().st_mode:o}")


def test_an_index_on_a_table_larger_than_the_memory(workspace: Workspace) -> None:
    """A schema with a new index and a new default is applied at the start, with less memory than the table has."""
    agent = Agent(workspace, "node-1", schema="CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, n INTEGER, v TEXT);").start()
    for turn in range(3):
        agent.client().execute(
            "WITH r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 40000) "
            f"INSERT INTO t SELECT n + {turn * 40000}, n, hex(randomblob(800)) FROM r")
    agent.terminate()
    (agent.directory / "schema.sql").write_text(
        "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, n INTEGER NOT NULL DEFAULT 0, v TEXT); CREATE INDEX tv ON t (v);")
    limit = resource.getrlimit(resource.RLIMIT_DATA)
    resource.setrlimit(resource.RLIMIT_DATA, (300 << 20, limit[1]))
    try:
        agent.start(wait=False)
    finally:
        resource.setrlimit(resource.RLIMIT_DATA, limit)
    wait_until(agent.answers, 60, f"it starts\n{agent.log_end()}")
    with contextlib.closing(agent.open()) as database:
        count = database.execute("SELECT count(*) FROM t INDEXED BY tv WHERE v > ''").fetchone()[0]
    check_equal(count, 120_000, "rows by the new index")


@needs_root
def test_a_disk_that_the_agent_has_filled(workspace: Workspace) -> None:
    """Clients write until the disk is full, and do so again after each start. The agent starts every time, with all that it took.

    A kill may bring back the last refused row: SQLite can find the disk full after the row stands in the log, and then
    reports a failure, but the log is read again at the next start. Later rows would have taken its place.
    """
    disk = workspace.directory / "disk"
    disk.mkdir()
    if (mounted := run(["mount", "-t", "tmpfs", "-o", "size=80m", "tmpfs", disk], expect=None)).returncode:
        raise Skipped(f"cannot mount a small disk: {mounted.stderr.strip()}")
    try:
        agent = Agent(workspace, "node-1", schema=SCHEMA)
        agent.configuration.write_text(agent.configuration.read_text().replace(str(agent.database), str(disk / "patina.db")))
        taken, doubtful = 0, 0
        for start in range(6):
            agent.start()
            client = agent.client()
            found = client.scalar("SELECT count(*) FROM t")
            check(taken <= found <= taken + doubtful, f"rows at start {start}: {found} in place of {taken}")
            taken, size, refused = found, 1_000_000, 0
            while refused < 8:
                if client.transact([["INSERT INTO t (v) VALUES (hex(randomblob(?)))", [size // 2]]]).status == 200:
                    taken += 1
                else:
                    refused, size = refused + 1, max(100, size // 4)
            client.close()
            doubtful = start % 2
            if doubtful:
                agent.kill()
            else:
                agent.terminate()
    finally:
        run(["umount", "-l", disk])
