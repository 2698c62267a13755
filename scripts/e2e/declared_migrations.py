"""Sessions of migration tools, whose transactions are declared to be migrations."""

import concurrent.futures
import contextlib
import signal
import time
from collections.abc import Callable, Iterator

import postgres_clients
import postgres_server
import shared_schema
from postgres_dialogues import converse
from support import Workspace, check, check_equal, wait_until

MIGRATE = "BEGIN; UPDATE items SET price = price * 100; INSERT INTO django_migrations VALUES ({}); COMMIT"
READ = "SELECT id FROM django_migrations"


def start(workspace: Workspace) -> postgres_clients.Pair:
    hosts = postgres_clients.Pair(workspace)
    hosts.psql(
        "CREATE TABLE django_migrations (id int PRIMARY KEY)", "CREATE TABLE items (id int PRIMARY KEY, price bigint)",
        "CREATE TABLE orders (id int PRIMARY KEY, item int REFERENCES items)", "INSERT INTO items VALUES (1, 5)")
    shared_schema.wait_for_content(hosts.agents, "the tables")
    shared_schema.wait_for_rollout(hosts.agents[0])
    return hosts


@contextlib.contextmanager
def tool(port: int) -> Iterator[Callable[[str], str]]:
    with contextlib.closing(postgres_server.session(port)[0]) as session:
        converse(session, "SET patina.migration = on")
        yield lambda sql: converse(session, sql)


def test_version_read_before_the_block(workspace: Workspace) -> None:
    """Of two tools that have read their version tables before BEGIN, as Django does, only one migrates."""
    hosts = start(workspace)
    with tool(hosts.ports[0]) as first, tool(hosts.ports[1]) as second, tool(hosts.ports[1]) as careful:
        for each in (first, second, careful):
            check("ERROR" not in each(READ), "the read")
        for sql in (MIGRATE.format(1), "BEGIN; ALTER TABLE items ALTER price TYPE numeric; COMMIT", "INSERT INTO items VALUES (2, 0)"):
            check("ERROR" not in first(sql), f"the first tool's {sql}")
        check("ERROR:40001" in second(MIGRATE.format(2)), "the second tool is refused")
        second("ROLLBACK")
        answer = careful(f"BEGIN; {READ}; INSERT INTO django_migrations VALUES (3); COMMIT")
        check("ERROR" not in answer, f"a tool that reads again under the lease: {answer}")
    shared_schema.wait_for_content(hosts.agents, "the migrations")
    check_equal(hosts.psql("SELECT price FROM items WHERE id = 1", node=1), "500", "the price")


def test_second_version_read(workspace: Workspace) -> None:
    """Django reads its version table twice and plans by the first result, so the second read does not excuse a migration in between."""
    hosts = start(workspace)
    with tool(hosts.ports[0]) as first, tool(hosts.ports[1]) as second:
        check("ERROR" not in second(READ), "the first read")
        check("ERROR" not in first(MIGRATE.format(1)), "the other tool's migration")
        shared_schema.wait_for_content(hosts.agents, "the migration")
        check("ERROR" not in second(READ), "the second read")
        check("ERROR:40001" in second(MIGRATE.format(2)), "the second tool is refused")
        second("ROLLBACK")
        for sql in (READ, "INSERT INTO django_migrations VALUES (3)"):
            check("ERROR" not in second(sql), f"{sql} after the refusal")
    check_equal(hosts.psql("SELECT price FROM items", node=1), "500", "the price")


def test_write_without_a_block(workspace: Workspace) -> None:
    """A tool's write outside a block is refused if it has waited for the lease of another host's migration."""
    hosts = start(workspace)
    update = "UPDATE items SET price = price * 100"
    with tool(hosts.ports[0]) as first, tool(hosts.ports[1]) as second, concurrent.futures.ThreadPoolExecutor() as pool:
        for number, sql in enumerate((update, f"{update}; INSERT INTO django_migrations VALUES (9)")):
            check("ERROR" not in second(READ), "the read")
            check("ERROR" not in first(f"BEGIN; {update}"), "the first tool's update")
            waiting = pool.submit(second, sql)
            time.sleep(0.5)
            check("ERROR" not in first(f"INSERT INTO django_migrations VALUES ({number}); COMMIT"), "the commit")
            check("ERROR:40001" in waiting.result(), f"the second tool's {sql} is refused")
    check_equal(hosts.psql("SELECT price FROM items", node=1), "50000", "the price")


def test_caught_refusal(workspace: Workspace) -> None:
    """A data migration that skips the rows that fail, or a tool that retries its transaction, does not get past the refusal."""
    hosts = start(workspace)
    with tool(hosts.ports[0]) as first, tool(hosts.ports[1]) as second:
        check("ERROR" not in second(READ), "the read")
        check("ERROR" not in first(MIGRATE.format(1)), "the other tool's migration")
        check("ERROR" not in second("BEGIN; SAVEPOINT one"), "the start")
        for attempt in range(2):
            check("ERROR:40001" in second("UPDATE items SET price = price * 100"), f"update {attempt} is refused")
            second("ROLLBACK TO one")
        second("ROLLBACK")
        check("ERROR:40001" in second(MIGRATE.format(2)), "the retry is refused")
        second("ROLLBACK")
        for sql in ("SET patina.migration = off", "INSERT INTO items VALUES (2, 0)"):
            check("ERROR" not in second(sql), f"{sql} after the refusal")
    check_equal(hosts.psql("SELECT price FROM items WHERE id = 1", node=1), "500", "the price")


def test_migration_in_a_snapshot(workspace: Workspace) -> None:
    """A tool that has read its version table on a returning host is refused if the migration then arrives in a snapshot."""
    hosts = start(workspace)
    source, returning = hosts.agents
    hosts.psql("CREATE TABLE bulk (id int PRIMARY KEY, filler text)")
    shared_schema.wait_for_content(hosts.agents, "the table")
    returning.terminate()
    returning.configure("perf", "copy_above_mb = 1")
    hosts.psql(*(f"INSERT INTO bulk SELECT {n}0 + g, repeat(md5(g::text), 3000) FROM generate_series(0, 9) g" for n in range(60)))
    hosts.psql("SET patina.migration = force", MIGRATE.format(1))
    source.started_process.send_signal(signal.SIGSTOP)
    returning.start()
    with tool(hosts.ports[1]) as second:
        check("ERROR" not in second(READ), "the read")
        source.started_process.send_signal(signal.SIGCONT)
        wait_until(lambda: "snapshot installed" in returning.log_text(), 60, "the snapshot is installed")
        wait_until(lambda: returning.client().request("GET", "/v1/ready").status == 200, 60, "the host is ready")
        check("ERROR:40001" in second(MIGRATE.format(2)), "the second tool is refused")
    check_equal(hosts.psql("SELECT price FROM items", node=1), "500", "the price")


def test_held_child(workspace: Workspace) -> None:
    """An insert that a migration has held finds that its parent is gone."""
    hosts = start(workspace)
    with tool(hosts.ports[0]) as migration, concurrent.futures.ThreadPoolExecutor() as pool:
        check("ERROR" not in migration("BEGIN; DELETE FROM items"), "the deletion")
        insert = pool.submit(hosts.agents[1].client(60).transact, ["INSERT INTO orders VALUES (1, 1)"])
        time.sleep(0.5)
        check("ERROR" not in migration("INSERT INTO django_migrations VALUES (1); COMMIT"), "the commit")
        check(insert.result().status != 200, "the insert has succeeded")
    check_equal(hosts.psql("SELECT count(*) FROM orders", node=1), "0", "the orphans")


def test_held_ddl(workspace: Workspace) -> None:
    """DDL that a migration has held changes the table that replaces the old one."""
    hosts = start(workspace)
    copy = "BEGIN; CREATE TABLE copy (id int PRIMARY KEY, item int); INSERT INTO copy SELECT * FROM orders"
    with tool(hosts.ports[0]) as migration, concurrent.futures.ThreadPoolExecutor() as pool:
        check("ERROR" not in migration(copy), "the copy")
        ddl = pool.submit(hosts.agents[1].client(60).transact, ["ALTER TABLE orders ADD COLUMN note TEXT"])
        time.sleep(0.5)
        check("ERROR" not in migration("DROP TABLE orders; ALTER TABLE copy RENAME TO orders; COMMIT"), "the commit")
        check_equal(ddl.result().status, 200, "the status of the DDL")
    shared_schema.wait_for_content(hosts.agents, "both changes")
    check_equal(hosts.psql("SELECT count(note) FROM orders", node=1), "0", "the new column")
