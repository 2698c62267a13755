"""What `patina restore` validates before it replaces anything, the streams that it reads, and what becomes of registered services."""

import contextlib
import pathlib
import re
import sqlite3
import struct

import crsqlite_files
from backup import ids, piped, write
from harness import Agent, Workspace, check, check_equal, run, wait_until
from services import Finder

PAGE = 4096


def stopped_with_backup(workspace: Workspace) -> tuple[Agent, pathlib.Path]:
    """An agent with 1,001 rows, and its backup with 1,000."""
    agent = workspace.cluster(1)[0]
    agent.client().execute(
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) "
        "INSERT INTO rows (id, node) SELECT i, printf('%0200d', i) FROM n")
    backup = workspace.directory / "backup.db"
    agent.cli("backup", backup)
    write(agent, 2_000, 1, "later")
    agent.terminate()
    return agent, backup


def test_damaged_backup(workspace: Workspace) -> None:
    """A damaged backup is refused as a file, a stream and a compressed stream, and the database stays as it is."""
    agent, backup = stopped_with_backup(workspace)
    before, whole = agent.database.read_bytes(), backup.read_bytes()
    page = whole.index(b"%0200d" % 500) // PAGE * PAGE
    backup.write_bytes(whole[:page] + bytes(PAGE) + whole[page + PAGE:])
    # The stream's checksum is right: its source was damaged already.
    streams = [piped(agent, "--db-path", backup, "backup", "-", *options).stdout for options in ([], ["--compress"])]
    for refused in [piped(agent, "restore", backup, expect=1), *(piped(agent, "restore", "-", feed=feed, expect=1) for feed in streams)]:
        check(b"it is damaged" in refused.stderr, f"the refusal: {refused.stderr!r}")
    check(agent.database.read_bytes() == before, "the database has changed")
    check_equal([path.name for path in agent.directory.glob("*.re[sc][te]*") if "reservation" not in path.name], [], "files left behind")
    check_equal(len(ids(agent.start())), 1_001, "rows")


def raw_frame(content: bytes, window_bits: int = 17) -> bytes:
    """A zstd frame of uncompressed blocks (RFC 8878)."""
    blocks = [content[start:start + 65_536] for start in range(0, len(content), 65_536)]
    headers = [(len(block) << 3 | (number == len(blocks) - 1)).to_bytes(3, "little") for number, block in enumerate(blocks)]
    return b"\x28\xb5\x2f\xfd\0" + bytes([window_bits - 10 << 3]) + b"".join(map(bytes.__add__, headers, blocks))


def test_zstd_frames(workspace: Workspace) -> None:
    """Skippable and multiple frames, as pzstd writes them, are read; a window over the limit is not called damage."""
    agent, _ = stopped_with_backup(workspace)
    stream, skippable = piped(agent, "backup", "-").stdout, b"\x50\x2a\x4d\x18\4\0\0\0size"
    framed = skippable + raw_frame(stream[:20]) + skippable + raw_frame(stream[20:]) + skippable
    piped(agent, "restore", "-", feed=framed)
    (workspace.directory / "framed.zst").write_bytes(framed)
    agent.cli("restore", workspace.directory / "framed.zst")
    refused = piped(agent, "restore", "-", feed=raw_frame(stream, window_bits=27), expect=1).stderr.decode()
    check("8 MiB" in refused and "zstd -d" in refused and "damaged" not in refused, f"the refusal of a large window: {refused}")
    check_equal(len(ids(agent.start())), 1_001, "rows")


def write_log(database: pathlib.Path, page_count: int, page_bytes: int, pages: dict[int, bytes]) -> None:
    """Puts a valid write-ahead log with one transaction beside a database."""
    def checksum(data: bytes, first: int, second: int) -> tuple[int, int]:
        for one, two in struct.iter_unpack(">II", data):
            first = (first + one + second) % 2**32
            second = (second + two + first) % 2**32
        return first, second

    log = struct.pack(">6I", 0x377F0683, 3_007_000, page_bytes, 0, 1, 2)
    sums = checksum(log, 0, 0)
    log += struct.pack(">II", *sums)
    for number, content in pages.items():
        start = struct.pack(">II", number, page_count)
        sums = checksum(start + content, *sums)
        log += start + struct.pack(">4I", 1, 2, *sums) + content
    database.with_name(f"{database.name}-wal").write_bytes(log)


def add_short_log(database: pathlib.Path) -> None:
    """Gives the last page of a long value a log entry of only 512 bytes. SQLite before 3.54 takes the rest from its own memory."""
    with contextlib.closing(sqlite3.connect(database)) as connection:
        connection.executescript("CREATE TABLE own (v); INSERT INTO own VALUES (printf('%.8000c', 'x') || 'the end')")
    content = database.read_bytes()
    size = int.from_bytes(content[16:18])
    page = content.index(b"xthe end") // size
    write_log(database, len(content) // size, 512, {page + 1: content[page * size:][:512]})


def test_log_with_another_page_size(workspace: Workspace) -> None:
    """`restore`, `import` and an agent refuse a database whose write-ahead log has another page size."""
    agent, backup = stopped_with_backup(workspace)
    add_short_log(backup)
    fresh = Agent(workspace, "fresh", schema=crsqlite_files.schema())
    corrosion = crsqlite_files.unpack("a", workspace.directory / "corrosion.db")
    add_short_log(corrosion)
    taking = Agent(workspace, "taking", schema=crsqlite_files.schema())
    add_short_log(crsqlite_files.unpack("a", taking.database))
    for refused in (agent.cli("restore", backup, expect=1), fresh.cli("import", "corrosion", corrosion, expect=1),
                    taking.cli("agent", expect=1)):
        check("pages of 512 bytes" in refused.stderr, f"the refusal: {refused.stderr}")


def test_whole_cluster_keeps_services(workspace: Workspace) -> None:
    """The manual's steps for a whole cluster keep each host's services; a host that the backup seeds gets no registrations."""
    first = Finder(workspace, "first").start().find()
    second = Finder(workspace, "second", [first]).start().find()
    for agent in (first, second):
        agent.cli("service", "register", "web", "--port", "80")
    wait_until(lambda: len(first.ask("catalog/service/web")[0]) == 2, 20, "both instances are found")
    backup = workspace.directory / "backup.db"
    check("-services" in first.cli("backup", backup).stderr, "backup does not say that it leaves the registrations out")
    manual = (workspace.root / "docs/guides/backup.md").read_text().split("## Restore a whole cluster")[1]
    (step,) = re.findall(r"```sh\n(.*?)```", manual, re.DOTALL)[:1]
    for agent in (first, second):
        agent.terminate()
        run(["sh", "-ec", step.replace("/var/lib/patina/state.db", str(agent.database))])
        check(not agent.database.exists(), "the step has left the database in place")
    check_equal(first.cli("restore", backup).stderr, "", "notes of a restore at a host that has its registrations")
    seeded = Finder(workspace, "seeded", [first])
    check("-services" in seeded.cli("restore", backup).stderr, "restore does not say that it brings no registrations")
    for agent in (first, second, seeded):
        agent.start().find()
    for agent in (first, second):
        wait_until(lambda agent=agent: list(agent.ask("agent/services")[0]) == ["web"], 20, f"web is registered at {agent.name}")
    wait_until(lambda: [row["Node"] for row in seeded.ask("catalog/service/web")[0]] == ["first", "second"], 20, "both are found")
    check_equal(seeded.ask("agent/services")[0], {}, "services registered at the seeded host")
    # `backup` reads the file of registrations itself.
    for agent, is_registered in ((first, True), (second, True), (seeded, False)):
        check_equal("-services" in agent.cli("backup", agent.directory / "again.db").stderr, is_registered, f"the file of {agent.name}")
