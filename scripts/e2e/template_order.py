"""Templates follow the order of their rows, in the agent and in `patina template`."""

import contextlib
import functools
import random
import sqlite3
import subprocess

from support import Agent, Workspace, wait_until

SCHEMA = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER, s TEXT);"

# The arguments of `sql`. No query selects `n`, so a write to it changes only the order.
QUERIES = [
    "`SELECT s FROM t ORDER BY n, id`",
    "`SELECT s FROM t WHERE id > ? ORDER BY abs(n - ?) DESC, id LIMIT 9; -- all of them`, [0, 3]",
    "`SELECT s, id AS a FROM t ORDER BY \"a\" * n, a`",
    "`SELECT DISTINCT s FROM t ORDER BY n, id`",
    "`SELECT s FROM t GROUP BY s ORDER BY sum(n), s`",
    "`WITH c AS (SELECT s FROM t ORDER BY n, id) SELECT s FROM c UNION ALL SELECT 'last'`",
    "`SELECT o.* FROM (SELECT id, s FROM t) AS o JOIN t ON t.id = o.id ORDER BY t.n, id`",
    "`SELECT s FROM ranked`",
]


def test_order(workspace: Workspace) -> None:
    """After writes that change only the order, every file equals the output of --once. The view is created while its template runs."""
    agent = Agent(workspace, "host", schema=SCHEMA)
    folder = workspace.directory
    numbers = range(len(QUERIES))
    for number, query in enumerate(QUERIES):
        (folder / f"{number}.rhai").write_text(f"<% for row in sql({query}) {{ %><%= row.s %>;<% }} %>")
        with agent.configuration.open("a") as file:
            file.write(f'\n[[template]]\nsource = "{folder}/{number}.rhai"\ndestination = "{folder}/{number}.agent"\n')

    def rules(suffix: str) -> list[str]:
        return [f"{folder}/{number}.rhai:{folder}/{number}.{suffix}" for number in numbers]

    def is_current(number: int, suffix: str) -> bool:
        path = folder / f"{number}.{suffix}"
        return path.exists() and path.read_text() == (folder / f"{number}.once").read_text()

    agent.start()
    workspace.spawn([workspace.patina, "--config", agent.configuration, "template", *rules("command")], stderr=subprocess.DEVNULL)
    wait_until(lambda: "no such table: ranked" in agent.log_text(), 10, "the template waits for its view")
    with contextlib.closing(sqlite3.connect(agent.database, timeout=10)) as database:
        database.execute("CREATE VIEW ranked AS SELECT s FROM t ORDER BY n, id")
    for suffix in ("agent", "command"):
        wait_until((folder / f"{numbers[-1]}.{suffix}").exists, 60, f"the {suffix} renders the view before the first write")
    client = agent.client()
    client.execute("INSERT INTO t VALUES (1, 1, 'primary'), (2, 2, 'standby'), (3, 3, 'spare'), (4, 4, 'remote')")
    generator = random.Random(1)
    for _ in range(12):
        agent.cli("template", "--once", *rules("once"))
        for number in numbers:
            for suffix in ("agent", "command"):
                wait_until(functools.partial(is_current, number, suffix), 10, f"the {suffix}'s file follows {QUERIES[number]}")
        client.execute(f"UPDATE t SET n = {generator.randrange(9)} WHERE id = {generator.randint(1, 4)}")
