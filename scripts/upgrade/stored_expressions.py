"""The functions of the PostgreSQL port in checks, indexes and generated columns, beside a release that may lack them."""

import pathlib

from postgres_definitions import error_code
from postgres_frames import execute
from postgres_server import Server
from support import Workspace, check, check_equal, wait_until

FOLDING = "CREATE TABLE {} (id int PRIMARY KEY, s text, k text GENERATED ALWAYS AS (lower(s)) STORED)"
PATTERN = "CREATE TABLE matched (s text CHECK (s ~ 'a'))"
LABELS = "CREATE TYPE mood AS ENUM ('sad', 'happy'); CREATE TABLE moods (m mood)"


def stored_expressions_in_rolling_upgrade(workspace: Workspace, old: pathlib.Path, new: pathlib.Path) -> None:
    """Stored expressions use the port's functions once all hosts have them, and an old host that joins later catches up when upgraded"""

    def start(name: str, executable: pathlib.Path, *peers: Server) -> Server:
        server = Server(workspace, name, *peers, shared=True)
        server.patina = executable
        return server.start()

    def upgrade(server: Server) -> None:
        server.terminate(60)
        server.patina = new
        server.start()

    def succeed(server: Server, sql: str) -> None:
        wait_until(lambda: error_code(server.port, sql) is None, 120, f"{server.name} runs {sql}")

    def receive(server: Server, table: str, value: str) -> None:
        succeed(server, f"SELECT 1 / count(*) FROM {table}")
        check_equal(execute(server.port, f"SELECT k FROM {table}"), [[value]], f"{table} on {server.name}")

    first = start("first", old)
    succeed(first, "CREATE TABLE ready (id int)")
    if error_code(first.port, PATTERN) is None:
        print("the earlier build already has the functions")
        return
    second = start("second", new, first)
    succeed(second, FOLDING.format("early"))
    succeed(second, "INSERT INTO early VALUES (1, 'ÉA')")
    succeed(second, "CREATE VIEW bound AS TABLE early")
    receive(first, "bound", "Éa")
    check_equal(error_code(second.port, PATTERN), "0A000", "a pattern beside an old host")
    check_equal(error_code(second.port, LABELS), "0A000", "an enumeration beside an old host")
    direct = second.client().transact(["CREATE INDEX direct ON early (patina_expression_or_null('text -> key: lower(c1)', s))"])
    check(direct.status == 503, f"the same over HTTP: {direct.text}")

    upgrade(first)
    for sql in (PATTERN, LABELS, FOLDING.format("late"), "INSERT INTO late VALUES (1, 'ÉA')"):
        succeed(second, sql)
    receive(first, "late", "éa")
    receive(first, "early", "Éa")

    third = start("third", old, first)
    wait_until(lambda: "patina_expression" in third.log_text(), 120, "the old host reports the missing function")
    receive(third, "early", "Éa")
    upgrade(third)
    receive(third, "late", "éa")
