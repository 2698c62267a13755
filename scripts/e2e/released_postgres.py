"""What a release stored through the PostgreSQL port reads and behaves the same in this build.

A release's folder has the files that it had after setup.sql, and its answers to probes.sql.
"""

import contextlib
import gzip
import json
import pathlib

from histories.script import parse
from histories.sessions import Session
from postgres_server import Server
from support import Workspace, check, check_equal
from support.releases import for_each_release


def new_agent(workspace: Workspace) -> Server:
    agent = Server(workspace, "node", pg='lease_timeout = "60s"', shared=True)
    agent.configure("db", 'constraints = "local"')
    return agent


def stored_agent(workspace: Workspace, folder: pathlib.Path) -> Server:
    agent = new_agent(workspace)
    for file in folder.glob("*.gz"):
        (agent.directory / file.stem).write_bytes(gzip.decompress(file.read_bytes()))
    return agent.start()


def answers(agent: Server, folder: pathlib.Path) -> list[str]:
    """One line of JSON for each probe, which is rolled back."""
    lines = []
    with contextlib.closing(Session(agent.port)) as session:
        for step in parse((folder / "probes.sql").read_text()):
            session.rows("BEGIN")
            answer = session.run(step.sql)
            session.rows("ROLLBACK")
            lines.append(json.dumps([step.sql, answer.code or answer.tag, answer.columns, answer.rows], ensure_ascii=False))
    return lines


def test_same_answers(workspace: Workspace) -> None:
    """The views, checks, defaults, generated columns, indexes and sequences of a release give its answers, also after DDL and a restart."""
    for_each_release(workspace, "postgres", check_same_answers)


def check_same_answers(workspace: Workspace, folder: pathlib.Path) -> None:
    agent = stored_agent(workspace, folder)

    def check_answers(when: str) -> None:
        pairs = zip((folder / "answers.jsonl").read_text().splitlines(), answers(agent, folder), strict=True)
        differences = [f"expected {expected}\nfound    {found}" for expected, found in pairs if expected != found]
        check(not differences, "\n".join([when, *differences]))

    check_answers("after the upgrade")
    with contextlib.closing(Session(agent.port)) as session:
        for table in ("people", "orders", "readings"):
            session.rows(f"ALTER TABLE {table} ADD CONSTRAINT extra CHECK (id > 0)")
            session.rows(f"ALTER TABLE {table} DROP CONSTRAINT extra")
    agent.terminate(60)
    agent.cli("db", "check", agent.database)
    agent.start()
    check_answers("after DDL and a restart")


def test_definitions_keep_their_meaning(workspace: Workspace) -> None:
    """A view and a check that a release stored keep their meaning when this build changes their tables."""
    for_each_release(workspace, "postgres", check_definitions)


def check_definitions(workspace: Workspace, folder: pathlib.Path) -> None:
    session = Session(stored_agent(workspace, folder).port)
    session.rows("ALTER TABLE points ADD secret integer DEFAULT 4")
    check_equal(session.rows("SELECT * FROM scaled"), [["1", "2", "20"]], "the view after its table gained a column")
    change = session.run("ALTER TABLE readings ALTER level TYPE numeric")
    check(change.code in ("", "0A000"), f"the type change failed with {change.code} {change.message}")
    codes = [session.run(f"UPDATE readings SET level = {level}").code for level in (6, 100)]
    check_equal(codes, ["", "23514"], "the check after the type change")


def record(executable: str, folder: pathlib.Path) -> None:
    with contextlib.closing(Workspace(executable)) as workspace:
        agent = new_agent(workspace).start()
        with contextlib.closing(Session(agent.port)) as session:
            for step in parse((folder / "setup.sql").read_text()):
                session.rows(step.sql)
        agent.terminate(60)
        for suffix in ("", "-identities", ".reservation"):
            file = pathlib.Path(f"{agent.database}{suffix}")
            (folder / f"{file.name}.gz").write_bytes(gzip.compress(file.read_bytes(), mtime=0))
        (folder / "answers.jsonl").write_text("\n".join(answers(agent.start(), folder)) + "\n")
