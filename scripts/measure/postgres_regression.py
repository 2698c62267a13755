"""Runs PostgreSQL's regression files on an agent and on Debian's PostgreSQL, and counts how Patina rejects what PostgreSQL accepts.

PostgreSQL rolls back each statement that Patina rejects, so that one missing table is not counted again at each use. Temporary objects
are made permanent, the data files are cut short, and COPY and psql's commands are left out. Rows are compared in any order.
The other answers include each EXPLAIN and each view's text, which differ by design.
"""

import argparse
import collections
import contextlib
import pathlib
import re
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "scripts/e2e"))

import postgres_ddl  # noqa: E402
from histories.sessions import Answer, Session  # noqa: E402
from postgres_random import postgres_program, reference_server, wait_until_ready  # noqa: E402
from support import Workspace, run  # noqa: E402

FILES = """aggregates alter_table arrays boolean case char constraints create_table create_view date delete float4 float8 foreign_key
    generated horology identity insert insert_conflict int2 int4 int8 interval join json jsonb limit numeric select select_distinct sequence
    strings subselect text timestamp timestamptz union update window with""".split()
DATA_ROWS = 100
TIMEOUT = "SET statement_timeout = '20s'"
TOKEN = re.compile(r"""--[^\n]*|/\*.*?\*/|\b[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$(?:[a-zA-Z_]\w*)?\$).*?\1|\\[^\n]*|\w+|.""", re.S)


class ReferenceCrashed(Exception):
    """The source package can be newer than the installed server, and then has tests for crashes that this server still has."""


def regression_folder() -> pathlib.Path:
    """Downloads Debian's source package of the installed server, once."""
    package = f"postgresql-{postgres_program('postgres').parents[1].name}"
    cache = ROOT / ".build" / package
    if not (cache / "regress").exists():
        download = "import pathlib, sys, system; system.download_sources(sys.argv[1:2], *map(pathlib.Path, sys.argv[2:]))"
        run([sys.executable, "-c", download, package, cache, cache / "lists"], cwd=ROOT / "scripts/packages", timeout=600)
        archive = max(cache.glob("*.orig.tar.bz2"))
        run(["tar", "-xf", archive, "-C", cache, "--strip-components=3", "--wildcards", "*/src/test/regress"], timeout=600)
    return cache / "regress"


def statements(file: pathlib.Path) -> Iterator[str]:
    text = re.sub(r"(?im)^copy [^;]*from stdin[^;]*;.*\n(?:(?:[^;\n]*\n)*?\\\.$)?", "", file.read_text())
    sql, data_file = "", ""
    for token in (match[0] for match in TOKEN.finditer(text)):
        if named := re.match(r"\\set filename .*'/(data/.*)'", token):
            data_file = named[1]
        elif token == ";" or re.match(r"\\g(set|exec)?\b", token):
            if load := re.fullmatch(r"(?i)\s*COPY (\w+) FROM :'filename'", sql):
                lines = (file.parents[1] / data_file).read_text().replace("'", "''").splitlines()[:DATA_ROWS]
                rows = (", ".join("NULL" if value == r"\N" else f"'{value}'" for value in line.split("\t")) for line in lines)
                sql = f"INSERT INTO {load[1]} VALUES ({'), ('.join(rows)})"
            if not re.match(r"(?i)\s*(COPY\b|$)", sql):
                yield re.sub(r"(?i)\bTEMP(ORARY)?\s+(?=TABLE|VIEW|SEQUENCE)", "", sql.strip())
            sql = ""
        elif not token.startswith(("--", "/*", "\\")):
            sql += token


def run_on_both(sql: str, reference: Session, patina: Session) -> tuple[Answer, Answer]:
    found = patina.run(sql)
    if found.code and reference.status == "I":
        reference.run("BEGIN")
    try:
        expected = reference.run(sql)
    except ConnectionError as error:
        raise ReferenceCrashed from error
    if patina.status == "I" != reference.status:
        reference.run("ROLLBACK")
    elif bool(expected.code) != bool(found.code):
        (reference if found.code else patina).run("SELECT 1 / 0")
    return expected, found


def verdict(expected: Answer, found: Answer) -> str:
    if expected.code:
        return "rejected by both" if found.code else "accepted only by Patina"
    if found.code:
        return "refused with 0A000" if found.code == "0A000" else "rejected with another code"
    return "the same answer" if expected == found else "another answer"


def compare(executable: str, port: int, file: pathlib.Path) -> Iterator[tuple[str, Answer, Answer]]:
    with contextlib.closing(Session(port)) as administrator:
        administrator.rows(f'CREATE DATABASE "{file.stem}"')
    with contextlib.closing(Workspace(executable)) as workspace, contextlib.closing(Session(port, database=file.stem)) as reference:
        patina = Session(postgres_ddl.start(workspace, "node", [])[1], database=file.stem)
        words = set(re.findall(r"\w+", file.read_text().lower())) | {"onek", "tenk1"}
        for sql in statements(file.with_name("test_setup.sql")):
            if (table := re.match(r"(?:CREATE TABLE|INSERT INTO) (\w+)", sql)) and table[1].lower() in words:
                run_on_both(sql, reference, patina)
        run_on_both(TIMEOUT, reference, patina)
        for sql in statements(file):
            try:
                yield sql, *run_on_both(sql, reference, patina)
            except ReferenceCrashed:
                print(f"The rest of {file.name} is left out, because PostgreSQL crashed at: {sql}", file=sys.stderr)
                wait_until_ready(port)
                return
            except OSError as error:
                raise ConnectionError(f"a statement of {file.name} got no response: {sql}") from error


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    parser.add_argument("--log", type=pathlib.Path, default=ROOT / ".build/postgres-regression.tsv", help="lists the differences")
    parser.add_argument("files", nargs="*", default=FILES, help="names of regression files, without .sql")
    arguments = parser.parse_args()
    folder = regression_folder()
    verdicts: collections.Counter[str] = collections.Counter()
    codes: collections.Counter[str] = collections.Counter()
    with reference_server() as port, arguments.log.open("w", buffering=1) as log:
        for name in arguments.files:
            for sql, expected, found in compare(arguments.patina, port, folder / "sql" / f"{name}.sql"):
                result = verdict(expected, found)
                verdicts[result] += 1
                if found.code and not expected.code:
                    codes[found.code] += 1
                if expected != found and not (expected.code and found.code):
                    fields = [name, result, found.beside(expected), expected.beside(found), sql[:600]]
                    print(*(" ".join(field.split()) for field in fields), sep="\t", file=log)
    print(f"{verdicts.total()} statements:", *(f"{count:7} {result}" for result, count in verdicts.most_common()), sep="\n")
    print("Rejected only by Patina:", ", ".join(f"{count} with {code}" for code, count in codes.most_common()))
    print(f"{codes['0A000'] / max(1, codes.total()):.1%} of those got 0A000. {arguments.log} lists the statements.")


if __name__ == "__main__":
    main()
