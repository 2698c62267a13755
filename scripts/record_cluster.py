#!/usr/bin/env python3
"""Records the files of three hosts that cr-sqlite has replicated with losses, and the rows on which it lets them converge.

    record_cluster.py EXTENSION FOLDER

EXTENSION is the shared library of cr-sqlite, which is not part of this repository; it needs a Python whose sqlite3 module loads extensions.
Rows, clocks and merges are the extension's. Gaps and buffered changes are written here, into tables like those of Corrosion.
"""

import gzip
import json
import pathlib
import random
import sqlite3
import sys
import tempfile

TABLES = {
    "services": "(id TEXT NOT NULL PRIMARY KEY, port INTEGER, load REAL, owner TEXT DEFAULT 'nobody')",
    "counters": "(id INTEGER NOT NULL PRIMARY KEY, total INTEGER, note TEXT)",
    "routes": "(region TEXT NOT NULL, host INTEGER NOT NULL, target TEXT, weight REAL, PRIMARY KEY (region, host)) WITHOUT ROWID",
    "ports": "(number BIGINT NOT NULL PRIMARY KEY, user TEXT)",
    "flags": "(name TEXT NOT NULL PRIMARY KEY)",
}
BOOKS = """
CREATE TABLE __corro_state (key TEXT NOT NULL PRIMARY KEY, value);
CREATE TABLE __corro_members (actor_id BLOB PRIMARY KEY NOT NULL, address TEXT NOT NULL, foca_state JSON, rtt_min INTEGER, updated_at);
CREATE TABLE __corro_bookkeeping_gaps (actor_id BLOB NOT NULL, start INTEGER NOT NULL, end INTEGER NOT NULL);
CREATE TABLE __corro_seq_bookkeeping (site_id BLOB, db_version INTEGER, start_seq INTEGER, end_seq INTEGER, last_seq INTEGER, ts TEXT);
CREATE TABLE __corro_buffered_changes ("table" TEXT, pk BLOB, cid TEXT, val ANY, col_version INTEGER, db_version INTEGER, site_id BLOB,
    cl INTEGER, seq INTEGER, ts TEXT, PRIMARY KEY (site_id, db_version, seq)) WITHOUT ROWID;
"""
FIELDS = '"table", pk, cid, val, col_version, db_version, site_id, cl, seq, ts'
# NTP64, in December 2026.
START = 7720333650449711680
Version = tuple[bytes, int]


class Host:
    def __init__(self, extension: str, path: pathlib.Path) -> None:
        self.path = path
        self.connection = sqlite3.connect(path, isolation_level=None)
        for setting in ("page_size = 1024", "auto_vacuum = INCREMENTAL", "journal_mode = WAL", "synchronous = 0", "recursive_triggers = 1"):
            self.connection.execute(f"PRAGMA {setting}")
        self.connection.enable_load_extension(True)
        self.connection.load_extension(extension)
        self.connection.execute("SELECT crsql_config_set('merge-equal-values', 1)")
        self.connection.executescript(BOOKS)
        for name, definition in TABLES.items():
            self.connection.executescript(f"CREATE TABLE {name} {definition}; SELECT crsql_as_crr('{name}')")
        self.site = self.connection.execute("SELECT crsql_site_id()").fetchone()[0]
        self.merged: set[Version] = set()
        self.buffered: set[Version] = set()

    def write(self, statements: list[str], log: dict[Version, list[tuple]]) -> Version:
        self.connection.executescript(f"BEGIN; SELECT crsql_set_ts('{START + (len(log) << 28)}'); {'; '.join(statements)}; COMMIT")
        version = (self.site, self.connection.execute("SELECT crsql_db_version()").fetchone()[0])
        if version[1] > 0:
            log.setdefault(version, self.changes(version))
            self.merged.add(version)
        return version

    def changes(self, version: Version) -> list[tuple]:
        query = f"SELECT {FIELDS} FROM crsql_changes WHERE site_id = ? AND db_version = ? ORDER BY seq"
        return self.connection.execute(query, version).fetchall()

    def merge(self, version: Version, changes: list[tuple]) -> None:
        if version in self.merged:
            return
        self.connection.execute("BEGIN")
        self.connection.executemany(f"INSERT INTO crsql_changes ({FIELDS}) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", changes)
        self.connection.execute("SELECT crsql_set_db_version(?, ?)", version)
        self.connection.execute("COMMIT")
        self.merged.add(version)

    def buffer(self, version: Version, changes: list[tuple], start: int, end: int) -> None:
        """Has received the changes from `start` to before `end`."""
        first, last = changes[start - 1][8] + 1 if start else 0, changes[end - 1][8]
        self.connection.executemany("INSERT INTO __corro_buffered_changes VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", changes[start:end])
        self.connection.execute(
            "INSERT INTO __corro_seq_bookkeeping VALUES (?, ?, ?, ?, ?, ?)", (*version, first, last, changes[-1][8], changes[0][9]))
        self.buffered.add(version)

    def stop(self) -> bytes:
        """Notes the gaps, and returns the file."""
        known = self.merged | self.buffered
        for site in sorted({site for site, _ in known}):
            numbers = [0, *sorted(number for writer, number in known if writer == site)]
            gaps = [(site, low + 1, high - 1) for low, high in zip(numbers, numbers[1:], strict=False) if high > low + 1]
            self.connection.executemany("INSERT INTO __corro_bookkeeping_gaps VALUES (?, ?, ?)", gaps)
        self.connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
        return self.path.read_bytes()

    def rows(self) -> dict[str, list[tuple]]:
        return {name: self.connection.execute(f"SELECT * FROM {name} ORDER BY 1{', 2' * (name == 'routes')}").fetchall() for name in TABLES}


def statement(draw: random.Random) -> str:
    key, other, number = draw.randrange(24), draw.randrange(24), draw.randrange(4)
    table, column, value, rest, change = draw.choice([
        ("services", "id", "'s{}'", f", {number}, {number}.0, 'o{number}'", draw.choice([f"port = {number}", f"owner = 'p{number}'"])),
        ("counters", "id", "{} - 3", f", {number}, NULL", draw.choice(["total = total + 1", f"note = 'n{number}'"])),
        ("routes", "region", "'r{}'", f", {key % 3}, 't{number}', 0.5", draw.choice([f"target = 'u{number}'", f"weight = {number}"])),
        ("ports", "number", "{} * 1000", f", 'u{number}'", f"user = 'v{number}'"),
        ("flags", "name", "'f{}'", "", "name = name"),
    ])
    where = f"WHERE {column} = {value.format(key)}"
    return draw.choices([
        f"INSERT OR IGNORE INTO {table} VALUES ({value.format(key)}{rest})", f"REPLACE INTO {table} VALUES ({value.format(key)}{rest})",
        f"UPDATE {table} SET {change} {where}", f"DELETE FROM {table} {where}",
        f"UPDATE OR IGNORE {table} SET {column} = {value.format(other)} {where}",
    ], [6, 1, 8, 4, 1])[0]


def main() -> None:
    extension, folder = sys.argv[1], pathlib.Path(sys.argv[2])
    draw, log = random.Random(37), {}
    with tempfile.TemporaryDirectory() as directory:
        *hosts, gone = [Host(extension, pathlib.Path(directory, name)) for name in ("a", "b", "c", "gone")]
        for step in range(500):
            writer = draw.choice(hosts)
            version = writer.write([statement(draw) for _ in range(draw.randint(1, 4))], log)
            for host in hosts:
                if version in log and draw.random() < (0.8 if step < 400 else 0.4):
                    host.merge(version, log[version])
            # Sync brings what is left of a version at another host.
            server, client = draw.sample(hosts, 2)
            if (lacking := sorted(server.merged - client.merged)) and draw.random() < 0.2:
                version = draw.choice(lacking)
                client.merge(version, server.changes(version))
        a, b, c = hosts
        # A version of many chunks whose rows were written alternately. Its end is overwritten where it is whole; c has its beginning.
        large = a.write([
            "WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 1400) "
            "INSERT INTO counters SELECT i, i, 'one of very many' FROM n", "UPDATE counters SET total = -id WHERE id >= 100 AND id % 3 = 0",
        ], log)
        b.merge(large, log[large])
        c.buffer(large, log[large], 0, 50)
        later = a.write(["DELETE FROM counters WHERE id > 1390"], log)
        b.merge(later, log[later])
        # Of a host that is gone: a version of which two hosts have a half each, and one that is whole and not merged yet.
        halved = gone.write(["INSERT INTO services VALUES ('left', 1, 1.0, '17'), ('right', 2, 2.5, 'gone')"], log)
        a.buffer(halved, log[halved], 0, 4)
        b.buffer(halved, log[halved], 4, 6)
        whole = gone.write(["INSERT INTO flags VALUES ('buffered')", "INSERT INTO ports VALUES (1, 'buffered')"], log)
        c.buffer(whole, log[whole], 0, 2)
        for host in hosts:
            (folder / f"{host.path.name}.db.gz").write_bytes(gzip.compress(host.stop(), mtime=0))
            for version, changes in log.items():
                host.merge(version, changes)
        if not a.rows() == b.rows() == c.rows():
            sys.exit("cr-sqlite has not converged")
        heads = {site.hex(): number for site, number in sorted(log)}
        (folder / "converged.json.gz").write_bytes(gzip.compress(json.dumps({"heads": heads, "rows": a.rows()}).encode(), mtime=0))
        (folder / "schema.sql").write_text("".join(f"CREATE TABLE {name} {definition};\n" for name, definition in TABLES.items()))


if __name__ == "__main__":
    main()
