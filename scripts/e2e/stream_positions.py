"""A stream resumes only if it can deliver every change since the client's position, and it tells where a transaction ends."""

import contextlib
import http.client
import json
import struct
from collections.abc import Iterator

import shared_schema
from rolled_back import roll_back, save
from subscription_histories import read_until, stream
from support import Agent, Workspace, check, check_equal, wait_until

SCHEMA = "CREATE TABLE s (id INTEGER NOT NULL PRIMARY KEY, port INTEGER);"
DAY = 86_400 * 10**9


@contextlib.contextmanager
def feed(agent: Agent, query: str = "") -> Iterator[http.client.HTTPResponse]:
    with contextlib.closing(agent.client()) as client:
        client.connection.request("GET", f"/v1/changes{query}")
        yield client.connection.getresponse()


def insert(agent: Agent, *keys: int) -> None:
    agent.client().execute(*(f"INSERT INTO s (id) VALUES ({key})" for key in keys))


def check_lost(agent: Agent, position: int, why: str) -> None:
    with feed(agent, f"?after={position}") as response:
        check_equal((response.status, response.getheader("patina-error-code")), (400, "history_lost"), why)


def test_week(workspace: Workspace) -> None:
    """A connected client keeps the history alive. Without one it expires, and its last position is refused."""
    offset = workspace.directory / "offset"
    offset.write_bytes(struct.pack("<q", 0))
    agent = Agent(workspace, "host", schema=SCHEMA, options=["--clock-offset-file", str(offset)]).start()

    def write_on(day: int) -> None:
        with offset.open("r+b") as file:
            file.write(struct.pack("<q", day * DAY))
        insert(agent, day)

    with feed(agent) as response:
        for day in (*range(1, 10), 30):
            write_on(day)
            change = read_until(response, "change")
            check_equal(change["key"], [day], "the next change")
    agent.terminate()
    agent.start()
    write_on(40)
    check_lost(agent, change["id"], "resuming after the history has expired")


def test_rollback(workspace: Workspace) -> None:
    """Positions from before a snapshot survive its rollback and further restarts. Later ones are refused, although the numbers recur."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    with stream(agent) as response, feed(agent) as changes:
        name = response.getheader("corro-query-id")
        read_until(response, "eoq")
        insert(agent, 1)
        read_until(response, "change")
        early = read_until(changes, "change")["id"]
    files = save(agent)
    agent.start()
    with stream(agent, f"/{name}?from=1", None) as kept, stream(agent, f"/{name}?from=1&renew=true", None) as renewed:
        lost_name = renewed.getheader("corro-query-id")
        check(kept.getheader("corro-query-id") == name != lost_name, "only a client that asks gets a new ID")
        with feed(agent, f"?after={early}") as changes:
            insert(agent, 2)
            check_equal(read_until(kept, "change")[3], 2, "the change that the rollback undoes")
            late = read_until(changes, "change")["id"]
    roll_back(agent, files)
    agent.start()
    with stream(agent, f"/{name}?from=1", None) as kept:
        insert(agent, 3)
        check_equal(read_until(kept, "change")[2:], [[3, None], 2], "another change with the same number")
        for path in (f"/{name}?from=2", f"/{name}?from=2&renew=true", f"/{lost_name}?from=2&renew=true"):
            with stream(agent, path, None) as response:
                check_equal(response.status, 404, path)
        with stream(agent, "?from=2") as response:
            check_equal(response.status, 404, "resuming by query")
    check_lost(agent, late, "a position of the feed after the snapshot")
    with feed(agent, f"?after={early}") as changes:
        check_equal(read_until(changes, "change")["key"], [3], "the feed from before the snapshot")
    # Corrosion's clients keep their first ID.
    for last in (2, 3):
        agent.kill()
        insert(agent.start(), 10 + last)
        with stream(agent, f"/{name}?from={last}", None) as kept:
            check_equal(read_until(kept, "change")[2:], [[10 + last, None], last + 1], "resuming after a further restart")


def test_wipe(workspace: Workspace) -> None:
    """The feed of a new database does not take a position of the old one for its own."""
    agent = Agent(workspace, "host", schema=SCHEMA)
    positions = []
    for _ in range(2):
        with feed(agent.start()) as response:
            insert(agent, 1, 2, 3)
            positions.append(read_until(response, "change")["id"])
        if len(positions) == 1:
            roll_back(agent, {})
    check_lost(agent, positions[0], "a position from before the wipe")


def test_schema_changes(workspace: Workspace) -> None:
    """The feed names a table that gets another column or is dropped, and no other."""
    other = SCHEMA.replace(" s ", " other ")
    agent = Agent(workspace, "host", schema=SCHEMA + other).start()
    insert(agent, 1, 2)
    with feed(agent) as response:
        read_until(response, "position")
        for schema in (SCHEMA.replace("port INTEGER", "port INTEGER, zone TEXT") + other, "DROP TABLE IF EXISTS s;" + other):
            (agent.directory / "schema.sql").write_text(schema)
            agent.cli("reload", "--allow-destructive")
            agent.client().execute("REPLACE INTO other (id) VALUES (1)")
            check_equal(json.loads(response.readline()).get("missing", {}).get("tables"), ["s"], schema)
            read_until(response, "change")


def test_replaced_column(workspace: Workspace) -> None:
    """The feed names a table in which one transaction has dropped a column and added another of that name."""
    agents = shared_schema.cluster(workspace, 2)
    agents[0].client().execute(SCHEMA, "INSERT INTO s VALUES (1, 1)")
    wait_until(lambda: agents[1].client().query("SELECT name FROM sqlite_schema WHERE name = 's'"), 60, "the table arrives")
    with feed(agents[0]) as local, feed(agents[1]) as remote:
        for response in (local, remote):
            read_until(response, "position")
        agents[0].client().execute("ALTER TABLE s DROP COLUMN port", "ALTER TABLE s ADD COLUMN port INTEGER DEFAULT 5")
        check_equal([read_until(response, "missing")["tables"] for response in (local, remote)], [["s"]] * 2, "the tables to read again")


def test_redefined_column(workspace: Workspace) -> None:
    """A migration that changes values without writing rows ends a stream of updates on every host, and the feed names the table."""
    agents = shared_schema.cluster(workspace, 2)
    table = "CREATE TABLE s (id INTEGER NOT NULL PRIMARY KEY, a INTEGER, b INTEGER, g INTEGER AS (id * 2))"
    agents[0].client().execute(table, "INSERT INTO s VALUES (1, 1, 2)")
    swap = ["RENAME COLUMN a TO aside", "RENAME COLUMN b TO a", "RENAME COLUMN aside TO b"]
    migrations = [["ALTER a TYPE TEXT"], swap, ["DROP COLUMN a", "ADD COLUMN a INTEGER DEFAULT 5"]]
    migrations.append(["DROP COLUMN g", "ADD COLUMN g INTEGER AS (id * 3)"])
    # The next transaction could give the free name to another column.
    migrations += [["DROP COLUMN a"], ["RENAME COLUMN b TO a"]]
    for key, migration in enumerate(migrations, 2):
        shared_schema.wait_for_content(agents, "the table")
        with contextlib.ExitStack() as cleanup:
            responses, feeds = [], [cleanup.enter_context(feed(agent)) for agent in agents]
            for each in feeds:
                read_until(each, "position")
            for agent in agents:
                connection = cleanup.enter_context(contextlib.closing(agent.client())).connection
                connection.request("POST", "/v1/updates/s")
                responses.append(connection.getresponse())
            agents[0].client().execute(*(f"ALTER TABLE s {change}" for change in migration))
            shared_schema.wait_for_content(agents, "the migration")
            insert(agents[0], key)
            events = [next(iter(json.loads(each.readline()))) for each in responses + feeds]
            check_equal(events, ["error"] * 2 + ["missing"] * 2, f"the events after {migration}")


def test_added_column(workspace: Workspace) -> None:
    """A stream of updates outlasts a column that is added to the shared schema."""
    (agent,) = shared_schema.cluster(workspace, 1)
    agent.client().execute(SCHEMA)
    with contextlib.closing(agent.client()) as client:
        client.connection.request("POST", "/v1/updates/s")
        response = client.connection.getresponse()
        agent.client().execute("ALTER TABLE s ADD COLUMN zone TEXT")
        insert(agent, 1)
        check_equal(list(json.loads(response.readline())), ["notify"], "the next event")


def test_quiet_restarts(workspace: Workspace) -> None:
    """A subscription without changes keeps the IDs that are in use, however many restarts there are."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    with stream(agent) as response:
        names = {"": response.getheader("corro-query-id"), "&renew=true": response.getheader("corro-query-id")}
        read_until(response, "eoq")
    for _ in range(20):
        agent.terminate()
        agent.start()
        for option, name in names.items():
            with stream(agent, f"/{name}?from=0{option}", None) as response:
                check_equal(response.status, 200, f"resuming with {option!r}")
                names[option] = response.getheader("corro-query-id")


def test_batches(workspace: Workspace) -> None:
    """The end of a batch is announced on request, also to a client that catches up, and a filtered feed ends its commits too."""
    agent = Agent(workspace, "host", schema=SCHEMA + SCHEMA.replace(" s ", " other ")).start()
    with stream(agent, "?batches=true") as marked, stream(agent) as plain, feed(agent, "?tables=s") as changes:
        for response in (marked, plain):
            read_until(response, "eoq")
        agent.client().execute("INSERT INTO s (id) VALUES (1), (2), (3)", "INSERT INTO other (id) VALUES (1)")
        check_equal(json.loads(marked.readline()), {"batch_end": 3}, "the announcement")
        check_equal([list(json.loads(plain.readline())) for _ in range(3)], [["change"]] * 3, "the stream of Corrosion's clients")
        with stream(agent, "?from=1&batches=true") as resumed:
            check_equal(json.loads(resumed.readline()), {"batch_end": 3}, "the announcement in the middle of a batch")
        events = [read_until(changes, "change") for _ in range(3)]
        check_equal([event["commit"] for event in events], [events[-1]["id"]] * 3, "the end of the commit in the feed")


def test_waiting_reads(workspace: Workspace) -> None:
    """More reads wait for a version than there are query slots, and other queries still run."""
    agent = Agent(workspace, "host", schema=SCHEMA).start()
    done = agent.client().execute("INSERT INTO s (id) VALUES (1)")
    path = f"/v1/queries?after={done['actor_id']}:{done['version'] + 1}"
    with contextlib.ExitStack() as cleanup:
        waiting = [cleanup.enter_context(contextlib.closing(agent.client())).connection for _ in range(140)]
        for connection in waiting:
            connection.request("POST", path, '"SELECT count(*) FROM s"', {"content-type": "application/json"})
        for _ in range(20):
            check_equal(agent.client().scalar("SELECT count(*) FROM s"), 1, "another query")
        insert(agent, 2)
        check_equal({connection.getresponse().status for connection in waiting}, {200}, "the reads that waited")
