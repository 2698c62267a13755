#!/usr/bin/env python3
"""Runs random statements on Debian's PostgreSQL and on an agent, and compares values, types and SQLSTATE classes.

`make test-postgres-random` runs 50,000. Each statement depends only on the seed and its number, so `--first N --count 1` repeats one.
"""

import argparse
import collections
import contextlib
import dataclasses
import functools
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator

from postgres_frames import Connection, Message
from postgres_searches import SearchGenerator, respell
from postgres_server import Server
from postgres_statements import Generator, Statement
from support import Workspace, check, check_equal, free_ports, nightly, wait_until

# The tables get new contents after this many statements.
BATCH = 100
LARGEST_REFUSED_SHARE = 0.05
LARGEST_DOCUMENTED_SHARE = 0.005
# By seed and number, the statements that differ for a documented cause which `documented_cause` cannot recognise.
EXAMINED = {(1, 29546): "the age of an infinite timestamp", (1, 33445): "unusual input"}


@dataclasses.dataclass
class Outcome:
    """What a client sees of one statement. Only the class of an error is compared."""

    error_class: str | None = None
    # The name, type and type modifier of each column.
    columns: list[tuple[str, int, int]] = dataclasses.field(default_factory=list)
    rows: list[str] = dataclasses.field(default_factory=list)
    tag: str | None = None
    table: list[str] = dataclasses.field(default_factory=list)
    message: str = dataclasses.field(default="", compare=False)


class Session:
    def __init__(self, port: int) -> None:
        self.connection = Connection(port)
        self.connection.send({"t": "StartupMessage", "version": "3.0", "params": {"user": "postgres", "database": "postgres"}})
        self.connection.take_until_ready()
        self.zone = ""

    def execute(self, sql: str) -> list[Message]:
        self.connection.send({"t": "Query", "sql": sql})
        messages = self.connection.take_until_ready()
        errors = [message["fields"] for message in messages if message["t"] == "ErrorResponse"]
        check(not errors, f"{sql}: {errors}")
        return messages

    def use_zone(self, zone: str) -> None:
        if zone != self.zone:
            self.execute(f"SET TIME ZONE '{zone}'")
            self.zone = zone

    def run(self, statement: Statement) -> Outcome:
        self.use_zone(statement.zone)
        if statement.changes:
            self.execute("BEGIN")
        requests: list[Message] = [
            {"t": "Parse", "name": "", "sql": statement.sql, "oids": []},
            {"t": "Bind", "portal": "", "stmt": "", "pf": [], "params": statement.parameters, "rf": [int(statement.is_binary)]},
            {"t": "Describe", "kind": "portal", "name": ""}, {"t": "Execute", "portal": "", "max": 0}, {"t": "Sync"},
        ]
        for request in requests:
            self.connection.send(request)
        outcome = Outcome()
        for message in self.connection.take_until_ready():
            if message["t"] == "RowDescription":
                outcome.columns = [(field[0], field[3], field[5]) for field in message["fields"]]
            elif message["t"] == "DataRow":
                outcome.rows.append(repr(message["values"]))
            elif message["t"] == "CommandComplete":
                outcome.tag = message["tag"]
            elif message["t"] == "ErrorResponse":
                outcome = Outcome(message["fields"]["C"][:2], message=f"{message['fields']['C']} {message['fields']['M']}")
        if not statement.is_ordered:
            outcome.rows.sort()
        if statement.changes:
            if not outcome.error_class:
                rows = self.execute(f"SELECT * FROM {statement.changes} ORDER BY id")
                outcome.table = [repr(message["values"]) for message in rows if message["t"] == "DataRow"]
            self.execute("ROLLBACK")
        return outcome


def postgres_program(name: str) -> pathlib.Path:
    """A program of the newest PostgreSQL server that is installed."""
    servers = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    check(servers, "needs the PostgreSQL server: run `make deps`")
    return servers[-1].with_name(name)


def wait_until_ready(port: int) -> None:
    ready = [postgres_program("pg_isready"), "-q", "-h", "127.0.0.1", "-p", str(port)]
    wait_until(lambda: subprocess.run(ready).returncode == 0, 60, "PostgreSQL accepts connections")


@contextlib.contextmanager
def reference_server(is_durable: bool = False) -> Iterator[int]:
    """Starts PostgreSQL with the locale that Patina has, and yields its port."""
    programs = postgres_program("initdb")
    # PostgreSQL refuses to run as root.
    user = "postgres" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="patina-postgres-") as directory:
        if user:
            subprocess.run(["chown", user, directory], check=True)
        options = ["--no-sync", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C.UTF-8", "--lc-collate=C"]
        subprocess.run([programs, *options, directory], check=True, user=user, cwd=directory, stdout=subprocess.DEVNULL)
        (port,) = free_ports(1)
        arguments = [programs.with_name("postgres"), "-D", directory, "-h", "127.0.0.1", "-p", str(port), "-k", "", "--jit=off"]
        arguments += [] if is_durable else ["--fsync=off"]
        with subprocess.Popen(arguments, user=user, cwd=directory, stderr=subprocess.DEVNULL) as server:
            try:
                wait_until_ready(port)
                yield port
            finally:
                server.send_signal(signal.SIGQUIT)


def documented_cause(statement: Statement, expected: Outcome, found: Outcome) -> str | None:
    """Names the cause of a difference that docs/reference/postgres-types.md lists."""

    def equal_after(*replacements: tuple[str, str]) -> bool:
        def normal(outcome: Outcome) -> Outcome:
            rows, table = "\n".join(outcome.rows), "\n".join(outcome.table)
            for old, new in replacements:
                rows, table = rows.replace(old, new), table.replace(old, new)
            return dataclasses.replace(outcome, rows=sorted(rows.split("\n"), key=lambda row: statement.is_ordered or row), table=[table])

        return normal(expected) == normal(found)

    nans = ("'ffc00000'", "'7fc00000'"), ("'fff8000000000000'", "'7ff8000000000000'")
    if equal_after(*nans):
        return "the sign of NaN"
    zeros = ("'-0'", "'0'"), ("'80000000'", "'00000000'"), ("'8000000000000000'", "'0000000000000000'")
    if statement.changes and equal_after(*nans, *zeros):
        return "stored negative zero"
    # PostgreSQL's planner has replaced a conditional with one of its branches.
    unmodified = dataclasses.replace(expected, columns=[
        (name, kind, -1 if (name, kind, -1) in found.columns else modifier) for name, kind, modifier in expected.columns
    ])
    if unmodified == found and any(word in statement.sql for word in ("coalesce(", "CASE ")):
        return "the type modifier of a conditional"
    # Several rows or operands fail, each in its own way.
    if {expected.error_class, found.error_class} <= {"0A", "22", "54"}:
        return "order of evaluation"
    # PostgreSQL has dropped a failing operand, because another operand is a constant NULL.
    if found.error_class == "22" and set(expected.rows) == {"[None]"} and not found.message.startswith("22000"):
        return "order of evaluation"
    return None


def verdict(statement: Statement, expected: Outcome, found: Outcome) -> str:
    if expected == found:
        return "same error" if expected.error_class else "same result"
    if found.error_class == "0A":
        return "refused"
    return documented_cause(statement, expected, found) or "different"


def describe(number: int, statement: Statement, expected: Outcome, found: Outcome) -> str:
    lines = [f"statement {number} (zone {statement.zone}{', binary' * statement.is_binary}): {statement.sql} {statement.parameters or ''}"]
    if expected.error_class or found.error_class:
        pair: tuple[object, object] = (expected.message or expected.rows[:2], found.message or found.rows[:2])
    else:
        pairs = [(expected.columns, found.columns), (expected.tag, found.tag), *zip(expected.rows, found.rows, strict=False)]
        pair = next(pair for pair in [*pairs, *zip(expected.table, found.table, strict=False), (expected, found)] if pair[0] != pair[1])
    return "\n".join([*lines, f"  PostgreSQL: {str(pair[0])[:400]}", f"  Patina:     {str(pair[1])[:400]}"])


@dataclasses.dataclass
class Report:
    verdicts: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    refusals: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    differences: list[str] = dataclasses.field(default_factory=list)
    documented: list[str] = dataclasses.field(default_factory=list)

    @property
    def passes(self) -> bool:
        total = self.verdicts.total()
        refuses_few = self.verdicts["refused"] <= LARGEST_REFUSED_SHARE * total
        return not self.differences and refuses_few and len(self.documented) <= LARGEST_DOCUMENTED_SHARE * total

    def __str__(self) -> str:
        refusals = [f"{count:6} {message}" for message, count in self.refusals.most_common(20)]
        counts = ", ".join(f"{count} {name}" for name, count in self.verdicts.most_common())
        return "\n".join([*self.differences[:100], *refusals, f"{self.verdicts.total()} statements: {counts}"])


def compare(
    reference: Session, patina: Session, seed: int, numbers: range, sabotage: str | None = None, generator: type[Generator] = Generator,
    after_filling: Callable[[int], None] | None = None,
) -> Report:
    """`sabotage` is a statement that only the agent runs, after the tables have been filled. `after_filling` gets the batch's number."""
    report = Report()
    for number in numbers:
        if number == numbers.start or number % BATCH == 0:
            for session in (reference, patina):
                session.use_zone("UTC")
                session.execute("; ".join(generator(f"rows {seed} {number // BATCH}").rows()))
            if after_filling:
                after_filling(number // BATCH)
            if sabotage:
                patina.execute(sabotage)
        statement = generator(f"{seed} {number}").statement()
        try:
            expected, found = reference.run(statement), patina.run(statement)
        except OSError as error:
            raise ConnectionError(f"statement {number} got no response: {statement}") from error
        result = verdict(statement, expected, found)
        if result == "different" and generator is Generator:
            result = EXAMINED.get((seed, number), result)
        report.verdicts[result] += 1
        if result == "refused":
            report.refusals[found.message] += 1
        elif not result.startswith("same"):
            (report.differences if result == "different" else report.documented).append(describe(number, statement, expected, found))
    return report


@contextlib.contextmanager
def sessions(agent: Server, generator: type[Generator] = Generator) -> Iterator[tuple[Session, Session]]:
    """Sessions of PostgreSQL and of an agent, with the same empty tables."""
    with reference_server() as port:
        pair = Session(port), Session(agent.port)
        for session in pair:
            for sql in generator("").tables():
                session.execute(sql)
        yield pair


def compare_on_new_agent(workspace: Workspace, seed: int, numbers: range, is_indexed: bool) -> Report:
    agent, generator = Server(workspace, "ash", shared=True).start(), SearchGenerator if is_indexed else Generator
    with sessions(agent, generator) as (reference, patina):
        after_filling = functools.partial(respell, agent, seed) if is_indexed else None
        return compare(reference, patina, seed, numbers, generator=generator, after_filling=after_filling)


def test_random_searches(workspace: Workspace) -> None:
    """Random statements on indexed tables get PostgreSQL's results, also after the HTTP API has stored other spellings."""
    report = compare_on_new_agent(workspace, 1, range(400), is_indexed=True)
    check(report.passes and report.verdicts["same result"] > 350, str(report))


@nightly
def test_random_statements(workspace: Workspace) -> None:
    """Random statements get PostgreSQL's results, and the comparison notices a wrong value, type or error."""
    with sessions(Server(workspace, "ash", shared=True).start()) as (reference, patina):
        report = compare(reference, patina, 1, range(400))
        check(report.passes and report.verdicts["same result"] > 250, str(report))
        check(not compare(reference, patina, 1, range(30), sabotage="UPDATE one SET i4 = 42").passes, "changed rows went unnoticed")
        for sql, other in [("1.0", "1.00"), ("1 AS x", "1::int8 AS x"), ("1 / 0", "1"), ("1 / 0", "nothing")]:
            first, second = (Statement(f"SELECT {text}", [], False, None, False, "UTC") for text in (sql, other))
            check_equal(verdict(first, reference.run(first), patina.run(second)), "different", f"{sql} against {other}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--first", type=int, default=0, help="the number of the first statement")
    parser.add_argument("--count", type=int, default=50_000)
    parser.add_argument("--documented", action="store_true", help="also print the differences that have a documented cause")
    parser.add_argument("--indexed", action="store_true", help="search indexed tables, some with other spellings written over HTTP")
    arguments = parser.parse_args()
    with contextlib.closing(Workspace(arguments.patina)) as workspace:
        numbers = range(arguments.first, arguments.first + arguments.count)
        report = compare_on_new_agent(workspace, arguments.seed, numbers, arguments.indexed)
    print(*(report.documented if arguments.documented else []), report, sep="\n")
    return 0 if report.passes else 1


if __name__ == "__main__":
    sys.exit(main())
