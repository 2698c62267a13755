#!/usr/bin/env python3
"""How long one DDL statement takes on a large shared schema, beside plain SQLite."""

import contextlib
import sqlite3
import statistics
import time
from collections.abc import Callable

from common import arguments, machine, milliseconds, print_fragment
from harness import Agent, Workspace, wait_until

COLUMNS = "(id INTEGER PRIMARY KEY, a TEXT, b TEXT, c TEXT, d INTEGER, e INTEGER, f REAL, g BLOB)"
CHANGES = {
    "CREATE TABLE IF NOT EXISTS, without effect": f"CREATE TABLE IF NOT EXISTS t{{0}} {COLUMNS}",
    "CREATE INDEX": "CREATE INDEX i{0} ON t{0} (a)",
    "ADD COLUMN": "ALTER TABLE t{0} ADD h TEXT",
    "CREATE TABLE": f"CREATE TABLE new{{0}} {COLUMNS}",
}


def median_seconds(execute: Callable[[str], object], statement: str, rounds: int) -> float:
    seconds = []
    for number in range(rounds):
        began = time.perf_counter()
        execute(statement.format(number))
        seconds.append(time.perf_counter() - began)
    return statistics.median(seconds)


def main() -> None:
    parsed = arguments(__doc__, tables=(500, "tables of the schema"), rounds=(21, "statements of each kind"))
    tables = [f"CREATE TABLE t{number} {COLUMNS}" for number in range(parsed.tables)]
    rounds = min(parsed.rounds, parsed.tables)
    with contextlib.closing(Workspace(parsed.patina)) as workspace:
        plain = sqlite3.connect(workspace.directory / "plain.db", isolation_level=None)
        plain.executescript(";".join(["PRAGMA journal_mode = WAL", "PRAGMA synchronous = FULL", *tables]))
        agent = Agent(workspace, "node", schema=";".join(tables))
        agent.configure("db", 'schema = "shared"')
        client = agent.start().client()
        wait_until(lambda: client.transact(["CREATE TABLE probe (a)"]).status == 200, 120, "the agent accepts DDL", 0.1)
        rows = [
            [name, *(milliseconds(median_seconds(execute, statement, rounds)) for execute in (client.execute, plain.execute))]
            for name, statement in CHANGES.items()]
    print_fragment(
        "DDL on a large schema",
        f"One agent has {parsed.tables:,} empty tables of 8 columns. Each figure is the median of {rounds} consecutive statements over "
        f"HTTP, or in plain SQLite {sqlite3.sqlite_version} with the same durability. {machine()}.",
        ["statement", "Patina", "plain SQLite"], rows)


if __name__ == "__main__":
    main()
