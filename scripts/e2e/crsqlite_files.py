"""The recorded databases of Corrosion, and the same in the layout of cr-sqlite 0.18; Tests/Store/Vectors/corrosion says whence they are."""

import contextlib
import ctypes
import gzip
import json
import pathlib
import sqlite3
from collections.abc import Iterator

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "Tests/Store/Vectors/corrosion"
# For each table its key, and how 0.18 finds its rows: by rowid or by a number; by a hash, or skipping that.
TABLES = {
    "services": (["id"], "rh"), "counters": (["id"], "rs"), "routes": (["region", "host"], "nh"), "ports": (["number"], "ns"),
    "flags": (["name"], "nh"),
}
ORIGIN = "site_id INTEGER NOT NULL, db_version INTEGER NOT NULL, seq INTEGER NOT NULL"


class Digest(ctypes.Structure):
    _fields_ = (("low", ctypes.c_uint64), ("high", ctypes.c_uint64))


def schema() -> str:
    return (FOLDER / "schema.sql").read_text()


def converged() -> dict:
    return json.loads(gzip.decompress((FOLDER / "converged.json.gz").read_bytes()))


def unpack(name: str, path: pathlib.Path) -> pathlib.Path:
    path.write_bytes(gzip.decompress((FOLDER / f"{name}.db.gz").read_bytes()))
    return path


@contextlib.contextmanager
def editing(path: pathlib.Path) -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as connection:
        connection.execute("PRAGMA synchronous = OFF")
        yield connection


def hashed(*key: int | str) -> bytes:
    """cr-sqlite's hashed_pk."""
    packed = bytes([len(key)])
    for value in key:
        text = value.encode() if isinstance(value, str) else b""
        number = len(text) if isinstance(value, str) else value % 2**64
        size = (number.bit_length() + 7) // 8
        packed += bytes([size << 3 | (3 if isinstance(value, str) else 1)]) + number.to_bytes(size, "big") + text
    function = ctypes.CDLL("libxxhash.so.0").XXH3_128bits
    function.argtypes, function.restype = (ctypes.c_char_p, ctypes.c_size_t), Digest
    digest = function(packed, len(packed))
    return (digest.high << 64 | digest.low).to_bytes(16, "big")[:10]


def to_second_layout(path: pathlib.Path, write_version: int, keeps_keys: bool = True) -> None:
    """With write version 3 the old tables stay and are stale; with a lower one the new ones are half filled."""
    with editing(path) as connection:
        connection.create_function("hashed", -1, hashed)
        connection.execute("UPDATE crsql_master SET value = 180000 WHERE key = 'crsqlite_version'")
        connection.execute("INSERT INTO crsql_master VALUES ('config.metadata-write-version', ?)", (write_version,))
        for table, (key, mode) in TABLES.items():
            convert(connection, table, key, mode)
            if not keeps_keys and "h" in mode:
                connection.execute(f"DELETE FROM {table}__crsql_v2_tombstone_pks")
            connection.execute(f"DELETE FROM {table}__crsql_{'clock' if write_version == 3 else 'v2_clock'} WHERE db_version % 2 = 0")


def convert(connection: sqlite3.Connection, table: str, key: list[str], mode: str) -> None:
    old, new = f"{table}__crsql", f"{table}__crsql_v2"
    types = {name: kind for _, name, kind, *_ in connection.execute(f"PRAGMA table_info({table})")}
    defined, listed = ", ".join(f"{name} ANY NOT NULL" for name in key), ", ".join(f"p.{name}" for name in key)
    name, named = ("hashed_pk BLOB NOT NULL", f"hashed({listed})") if "h" in mode else (defined, listed)
    stored = [(defined, listed)] * ("n" in mode) + [(name, named)] * ("h" in mode)
    number = "t.rowid" if "r" in mode else "9000 - p.__crsql_key"
    live = f"{old}_pks AS p JOIN {table} AS t USING ({', '.join(key)})"
    dead = f"{old}_pks AS p JOIN {old}_clock AS c ON c.key = p.__crsql_key AND c.col_name = '-1' AND c.col_version % 2 = 0"
    origin = "c.site_id, c.db_version, c.seq"
    connection.executescript(f"""
        INSERT INTO crsql_master VALUES ('v2_pks_{table}', '{mode}:{",".join(sorted(f"{name}:{types[name]}" for name in key))}');
        CREATE TABLE {new}_col_map (col_id INTEGER PRIMARY KEY, col_name TEXT NOT NULL) STRICT;
        CREATE UNIQUE INDEX idx_{table}_v2_col_map_name ON {new}_col_map (col_name);
        INSERT INTO {new}_col_map SELECT {len(types)} - 1 - cid, name FROM pragma_table_info('{table}') WHERE pk = 0;
        CREATE TABLE {new}_pks (__crsql_key INTEGER PRIMARY KEY, {"".join(f"{part}, " for part, _ in stored)} cl INTEGER NOT NULL) STRICT;
        INSERT INTO {new}_pks SELECT {number}, {"".join(f"{part}, " for _, part in stored)}
            coalesce((SELECT col_version FROM {old}_clock WHERE key = p.__crsql_key AND col_name = '-1'), 1) FROM {live};
        CREATE TABLE {new}_clock (cell_key INTEGER PRIMARY KEY, col_version INTEGER NOT NULL, {ORIGIN}, ts INTEGER NOT NULL) STRICT;
        INSERT INTO {new}_clock SELECT ({number}) << 12 | coalesce(m.col_id, 0), iif(m.col_id IS NULL, 1, c.col_version), {origin}, c.ts
            FROM {live} JOIN {old}_clock AS c ON c.key = p.__crsql_key LEFT JOIN {new}_col_map AS m USING (col_name)
            WHERE m.col_id IS NOT NULL OR {len(types) == len(key)};
        CREATE TABLE {new}_tombstones ({ORIGIN}, {name}, cl INTEGER NOT NULL, ts INTEGER NOT NULL, PRIMARY KEY (site_id, db_version, seq))
            WITHOUT ROWID, STRICT;
        INSERT INTO {new}_tombstones SELECT {origin}, {named}, c.col_version, c.ts FROM {dead};
        CREATE UNIQUE INDEX idx_{table}_v2_tombstones ON {new}_tombstones ({name.split()[0]});
    """)
    if stored:
        connection.execute(f"CREATE UNIQUE INDEX idx_{table}_v2_pks ON {new}_pks ({name.split()[0]})")
    if "h" in mode:
        connection.executescript(f"""
            CREATE TABLE {new}_tombstone_pks (hashed_pk BLOB PRIMARY KEY, {defined}) WITHOUT ROWID, STRICT;
            INSERT INTO {new}_tombstone_pks SELECT {named}, {listed} FROM {dead};
        """)
