"""Draws a history of two tables with a foreign key between related types, whose keys are written in several spellings."""

import itertools
import random
import re
from collections.abc import Iterator
from typing import NamedTuple

from .script import Role, Step
from .sessions import Session


class KeyFamily(NamedTuple):
    types: list[str]
    # Few values, each in several spellings.
    texts: list[str]
    # Whether the port can read the spellings that an earlier release has accepted over HTTP.
    reads_old_rows: bool = True


TIMES = ["2024-01-02 03:04:05", "2024-01-02T03:04:05", "2024-01-02 03:04:05.000", "2024-01-02 03:04:05.5", "2024-01-02T03:04:05.50"]
UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a1"
NUMERIC = KeyFamily(
    ["numeric", "numeric", "numeric(10,0)", "numeric(10,2)", "numeric(20,2)", "numeric(3,1)"],
    ["7", "7.0", "7.00", "07", "7.01", "1.5", "1.50", "15e-1", "0", "0.0", "-0", "700", "7e2", "-1.5", "-1.500", "NaN"])
TEXT = KeyFamily(["char(5)", "char(3)", "bpchar", "varchar(5)", "varchar(2)", "text"], ["ab", "ab ", "ab   ", "ab c", "a", "a  ", "", " "])
FAMILIES = [
    NUMERIC, NUMERIC, NUMERIC, TEXT, TEXT,
    KeyFamily(["smallint", "integer", "bigint"], ["1", "01", "2", "3", "100000", "5000000000"]),
    KeyFamily(["real", "double precision"], ["0.1", "0.10000000149011612", "0.5", ".50", "2", "2.0", "NaN", "1e300"]),
    KeyFamily(["timestamptz", "timestamptz(0)"], [time + zone for time in TIMES for zone in ("+00:00", "Z")] + ["2024-01-02 04:04:05+01"]),
    KeyFamily(["timestamp", "timestamp(0)"], [*TIMES, "2024-01-02", "2024-01-02 00:00:00", "10000-01-01 00:00:00"]),
    KeyFamily(["date"], ["2024-01-02", "2024-01-02T00:00:00", "2024-01-03", "2024-01-03 00:00:00", "infinity"]),
    KeyFamily(["time", "time(0)"], ["03:04:00", "03:04", "03:04:00.0", "03:04:00.5", "03:04:00.50"]),
    KeyFamily(["interval", "interval(3)"], ["1 day", "24:00:00", "P1D", "1 mon", "30 days", "720:00:00", "02:00:00", "2 hours"]),
    KeyFamily(["inet", "cidr"], ["10.0.0.1", "10.0.0.1/32", "10.0.0.0/8", "2001:db8::1", "2001:DB8:0::1", "2001:db8::1/128"]),
    KeyFamily(["boolean"], ["1", "true", "t", "0", "false"], False),
    KeyFamily(["uuid"], [UUID + "1", UUID.upper() + "1", UUID.replace("-", "") + "1", UUID + "2", "{" + UUID + "2}"], False),
    KeyFamily(["jsonb"], ['{"a": 1, "b": 2.5}', '{"b":2.5,"a":1}', '{"a": 1.0, "b": 2.5}', '{"a": 1, "b": 2.50}', '"1.0"', '"1"']),
    KeyFamily(["numeric[]"], ["{1,2}", "{1.0,2}", "{1,2.00}", "{1}", "{10}"]),
    KeyFamily(["text[]"], ["{a,b}", '{"a",b}', "{a, b}", '{"a,b"}', "{a}"]),
    KeyFamily(["double precision[]"], ["{0}", "{-0}", "{1.5}", "{1.50}"]),
]
ACTIONS = ["NO ACTION", "RESTRICT", "CASCADE", "CASCADE", "SET NULL", "SET DEFAULT"]
WRITES = 14


class KeyGenerator:
    """Both tables have the key column `a`, the column `n` that a key may include, and a serial number of the row in `v`."""

    def __init__(self, seed: int, reference: Session) -> None:
        self.random = random.Random(f"keys {seed}")
        self.reference = reference
        self.family = self.random.choice(FAMILIES)
        self.parent, self.child = f"parent{seed}", f"child{seed}"
        self.types = {table: self.random.choice(self.family.types) for table in (self.parent, self.child)}
        self.key = self.pick("a", "a", "a, n", "n, a")
        self.numbers = itertools.count(1)
        self.rows: dict[str, list[int]] = {self.parent: [0], self.child: [0]}

    def steps(self) -> Iterator[Step]:
        """The caller must run each step before it takes the next."""
        key = f"{self.pick('PRIMARY KEY', 'PRIMARY KEY', 'UNIQUE')} ({self.key})"
        reference = (
            f"FOREIGN KEY ({self.key}) REFERENCES {self.parent} ({self.key}) ON DELETE {self.pick(*ACTIONS)} "
            f"ON UPDATE {self.pick(*ACTIONS)}{self.pick('', '', ' DEFERRABLE INITIALLY DEFERRED')}")
        column = f"a {self.types[self.child]} DEFAULT '{self.fitting_text(self.child)}'"
        yield Step(f"CREATE TABLE {self.parent} (v integer, n integer, a {self.types[self.parent]}, {key})")
        yield Step(f"CREATE TABLE {self.child} (v integer PRIMARY KEY, n integer DEFAULT 1, {column})")
        if self.random.random() < 0.5:
            yield Step(f"CREATE INDEX ON {self.child} ({self.key})")
        for _ in range(3):
            yield self.insert(self.parent)
        # The column is no key yet, so the HTTP API would store any text in it.
        yield self.insert(self.child)._replace(role=Role.FIRST)
        yield Step(f"ALTER TABLE {self.child} ADD {reference}")
        if not self.reference.rows(f"SELECT FROM pg_constraint WHERE conrelid = '{self.child}'::regclass AND contype = 'f'"):
            yield Step(f"DELETE FROM {self.child}")
            yield Step(f"ALTER TABLE {self.child} ADD {reference}")
        for _ in range(WRITES):
            table = self.pick(self.parent, self.child)
            if len(self.family.types) > 1 and self.random.random() < 0.03:
                yield from self.change_type(table)
            yield self.write(table)
        # Type changes of keys that are all in use. That of a primary key is mostly refused.
        if len(self.family.types) > 1 and key.startswith("UNIQUE"):
            yield Step(f"INSERT INTO {self.child} SELECT v + 1000, n, a FROM {self.parent}")
            for table in (self.parent, self.parent, self.child, self.parent):
                yield from self.change_type(table)
                yield Step(f"SELECT * FROM {self.child}")
        for table in self.types:
            yield Step(f"SELECT * FROM {table}")

    def change_type(self, table: str) -> Iterator[Step]:
        yield Step(f"ALTER TABLE {table} ALTER a TYPE {self.pick(*self.family.types)}")
        column = f"attrelid = '{table}'::regclass AND attname = 'a'"
        [[self.types[table]]] = self.reference.rows(f"SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE {column}")

    def write(self, table: str) -> Step:
        if self.random.random() < (0.4 if table == self.parent else 0.8):
            return self.insert(table)
        role = self.random.choice([Role.FIRST, Role.FIRST, Role.HTTP])
        row, text = f"WHERE v = {self.random.choice(self.rows[table][-4:])}", self.text(table, role)
        statements = [f"UPDATE {table} SET a = '{text}' {row}"] * 3 + [f"DELETE FROM {table} {row}"] * 2
        if role == Role.FIRST:
            statements += [f"UPDATE {table} SET a = a", f"DELETE FROM {table} WHERE a = '{text}'"]
        return Step(self.pick(*statements), role)

    def insert(self, table: str) -> Step:
        role = self.random.choice([Role.FIRST, Role.FIRST, Role.HTTP, Role.EARLIER if self.family.reads_old_rows else Role.HTTP])
        rows = []
        for _ in range(2 if role == Role.FIRST and self.random.random() < 0.2 else 1):
            self.rows[table].append(next(self.numbers))
            rows.append(f"({self.rows[table][-1]}, {self.pick('1', '1', '1', '2')}, '{self.text(table, role)}')")
        conflict = f" ON CONFLICT ({self.key}) DO "
        clauses = ["", "", " ON CONFLICT DO NOTHING", conflict + "NOTHING", *[conflict + "UPDATE SET v = excluded.v"] * 2]
        clause = self.pick(*clauses) if table == self.parent and role != Role.EARLIER else ""
        return Step(f"INSERT INTO {table} (v, n, a) VALUES {', '.join(rows)}{clause}", role)

    def text(self, table: str, role: Role) -> str:
        return self.pick(*self.family.texts) if role == Role.FIRST else self.fitting_text(table)

    def fitting_text(self, table: str) -> str:
        """The HTTP API neither rounds a value nor checks its range, so it gets only texts that the column can hold."""
        own = self.types[table]
        unlimited = "bpchar" if own.startswith(("char(", "character(")) else re.sub(r"\(.*\)", "", own)
        texts = self.random.sample(self.family.texts, len(self.family.texts))
        return next(text for text in texts if self.reference.run(f"SELECT '{text}'::{own} = '{text}'::{unlimited}").rows == [["t"]])

    def pick(self, *choices: str) -> str:
        return self.random.choice(choices)
