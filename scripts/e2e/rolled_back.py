"""A host starts from files that are not the newest: it uses no version number and no serial key twice, or says that it may have."""

import pathlib
import re
import shutil

from postgres_frames import execute
from postgres_server import Server
from support import Agent, Workspace, check, check_equal, wait_until

ORDERS = "CREATE TABLE orders (id bigserial PRIMARY KEY, who text)"
COLLISION = "may have handed out identity values twice"


def save(agent: Agent) -> dict[pathlib.Path, bytes]:
    """Stops the agent, and returns its files."""
    agent.terminate()
    return {path: path.read_bytes() for path in agent.directory.glob("patina.db*") if path.is_file()}


def roll_back(agent: Agent, files: dict[pathlib.Path, bytes]) -> None:
    """Overwrites the files in place, as a volume's snapshot does, so that not even their inodes change."""
    for path in save(agent).keys() - files.keys():
        path.unlink()
    for path, content in files.items():
        path.write_bytes(content)


def order(host: Server, who: str, count: int = 5) -> list[int]:
    return [int(str(execute(host.port, f"INSERT INTO orders (who) VALUES ('{who}') RETURNING id")[0][0])) for _ in range(count)]


def await_orders(hosts: list[Server], count: int) -> None:
    for host in hosts:
        wait_until(lambda host=host: host.client().scalar("SELECT count(*) FROM orders") == count, 40, f"{host.name} has {count} orders")


def shop(workspace: Workspace, orders: int = 1) -> tuple[Server, Server]:
    first = Server(workspace, "first", shared=True).start()
    execute(first.port, ORDERS)
    order(first, "early", orders)
    second = Server(workspace, "second", first, shared=True).start()
    wait_until(lambda: execute(second.port, "SELECT to_regclass('orders')") == [["orders"]], 20, "the table reaches the second host")
    workspace.wait_for_members([first, second])
    return first, second


def status(host: Agent) -> str:
    return host.client().request("GET", "/v1/status").text


def test_disk_snapshot(workspace: Workspace) -> None:
    """The rows from before and after the rollback end up on both hosts, although the host writes before it hears from its peer."""
    first = Agent(workspace, "first").start()
    second = Agent(workspace, "second", [first]).start()
    workspace.wait_for_members([first, second])
    files = save(first)
    for keys in (range(5), range(5, 10)):
        second.terminate()
        if keys.start:
            roll_back(first, files)
        first.start()
        for key in keys:
            first.client().execute(f"INSERT INTO rows (id) VALUES ({key})")
        second.start()
        for host in (first, second):
            count = keys.stop
            wait_until(lambda host=host, count=count: host.client().scalar("SELECT count(*) FROM rows") == count, 40, f"{count} rows")
    check_equal(first.dump(), second.dump(), "the rows of the two hosts")


def test_restored_host_takes_new_keys(workspace: Workspace) -> None:
    """A host that lost its disk is restored twice from one backup, and inserts while its peer is down."""
    first, second = shop(workspace)
    backup, actor = workspace.directory / "backup.db", first.client().request("GET", "/v1/status").json["actor"]
    first.cli("backup", backup)
    keys = order(first, "before")
    for _ in range(2):
        await_orders([first, second], 1 + len(keys))
        second.terminate()
        for path in save(first):
            path.unlink()
        first.cli("restore", backup, "--actor-id", actor)
        keys += order(first.start(), "restored")
        second.start()
    check_equal(len(set(keys)), 15, f"the different keys among {keys}")
    await_orders([first, second], 16)
    check(COLLISION not in status(first), status(first))


def test_copied_host_takes_new_keys(workspace: Workspace) -> None:
    """A copy of a host's files hands out other keys than the original, before the two have met."""
    first, _ = shop(workspace)
    copy = Server(workspace, "copy", shared=True)
    for path in save(first):
        shutil.copy(path, copy.directory)
    keys = order(first.start(), "original")
    first.terminate()
    keys += order(copy.start(), "copy")
    check_equal(len(set(keys)), 10, f"the different keys among {keys}")


def test_rolled_back_host_asks_its_peer_for_keys(workspace: Workspace) -> None:
    """A restart keeps the range. After a rollback the host leaves it, so not even the key of a deleted row is used again."""
    first, second = shop(workspace)
    files = save(first)
    lost = order(first.start(), "lost")
    check(lost[0] < 5_000, f"a restart has left the first range: {lost}")
    await_orders([second], 6)
    execute(first.port, f"DELETE FROM orders WHERE id = {lost[-1]}")
    await_orders([second], 5)
    roll_back(first, files)
    keys = order(first.start(), "new")
    check(not set(keys) & set(lost), f"{keys} repeat some of {lost}")
    await_orders([first, second], 10)


def test_rolled_back_host_without_a_peer(workspace: Workspace) -> None:
    """Without a peer, a host that was rolled back stays writable, and takes its keys from a new range."""
    first, second = shop(workspace)
    files = save(first)
    lost = order(first.start(), "lost")
    await_orders([second], 6)
    second.terminate()
    roll_back(first, files)
    keys = order(first.start(), "new")
    check(not set(keys) & set(lost), f"{keys} repeat some of {lost}")
    await_orders([first, second.start()], 11)
    check(COLLISION not in status(first), status(first))


def test_founder_counts_from_one(workspace: Workspace) -> None:
    """Applications look for the row with the key 1, also if they are installed after other hosts have joined."""
    first, second = shop(workspace, orders=0)
    check(order(second, "other", 1) != [1], "another host has taken the first key")
    check_equal(order(first, "first", 2), [1, 2], "the founder's keys")


def run_without_the_port(host: Server, orders: int) -> None:
    configuration = host.configuration.read_text()
    host.configuration.write_text(re.sub(r"(?m)^\[+api\.pg\]+\n(?:[^\[\n].*\n|\n)*", "", configuration))
    check("api.pg" not in host.configuration.read_text(), "the port is still configured")
    Agent.start(host)
    await_orders([host], orders)
    host.terminate()
    host.configuration.write_text(configuration)


def test_run_without_the_port_does_not_hide_a_rollback(workspace: Workspace) -> None:
    """The first process after a rollback gets the lost rows back, but has no PostgreSQL port. The next one still leaves the range."""
    first, second = shop(workspace)
    files = save(first)
    lost = order(first.start(), "lost")
    await_orders([second], 6)
    roll_back(first, files)
    run_without_the_port(first, orders=6)
    keys = order(first.start(), "new")
    check(not set(keys) & set(lost), f"{keys} repeat some of {lost}")


def test_rollback_to_before_the_first_key(workspace: Workspace) -> None:
    """The same for files that have no range yet. Not even the key of a deleted row is used again, so there is nothing to report."""
    first, second = shop(workspace)
    await_orders([second], 1)
    files = save(second)
    lost = order(second.start(), "lost")
    await_orders([first], 6)
    execute(second.port, f"DELETE FROM orders WHERE id = {lost[-1]}")
    await_orders([first], 5)
    roll_back(second, files)
    run_without_the_port(second, orders=5)
    keys = order(second.start(), "new")
    check(not set(keys) & set(lost), f"{keys} repeat some of {lost}")
    check(COLLISION not in status(second), status(second))


def test_restored_founder_does_not_count_from_one(workspace: Workspace) -> None:
    """A backup from before the first key has no claim, but its host may have handed out the low keys since."""
    host, backup = Server(workspace, "host", shared=True).start(), workspace.directory / "backup.db"
    execute(host.port, ORDERS)
    host.cli("backup", backup)
    check_equal(order(host, "before", 1), [1], "the first key")
    host.terminate()
    host.cli("restore", backup)
    check(order(host.start(), "restored")[0] >= 2**30, "the restored host counts from 1 again")


def test_skipped_numbers_are_no_gap_after_a_restart(workspace: Workspace) -> None:
    """A host that stops right after its peer has restarted remembers which numbers the peer skipped."""
    first, second = workspace.cluster(2)
    for key in (1, 2):
        first.terminate()
        first.start().client().execute(f"INSERT INTO rows (id) VALUES ({key})")
        wait_until(lambda key=key: second.client().scalar("SELECT count(*) FROM rows") == key, 40, "the row arrives", 0.01)
    wait_until(lambda: second.client().request("GET", "/v1/status").json["gaps"] == 0, 40, "the peer knows of the skip", 0.01)
    second.terminate()
    first.terminate()
    check_equal(second.start().client().request("GET", "/v1/status").json["gaps"], 0, "the gaps without a peer")


def roll_back_with_its_peer(workspace: Workspace) -> tuple[Server, Server]:
    """The first host repeats a key, because only an ephemeral host has its lost writes. That is the second one, which is down."""
    first, second = shop(workspace)
    second.terminate()
    second.edit("[gossip]\n", "[gossip]\nephemeral = true\n")
    workspace.wait_for_members([first, second.start()])
    third = Server(workspace, "third", first, shared=True).start()
    wait_until(lambda: third.client().request("GET", "/v1/ready").status == 200, 20, "the third host is ready")
    wait_until(lambda: first.client().scalar("SELECT count(*) FROM __patina_members") == 3, 20, "the first host knows the third")
    files = save(first)
    first.start()
    wait_until(lambda: first.client().request("GET", "/v1/ready").status == 200, 20, "the first host is ready")
    workspace.wait_for_members([first, second, third])
    third.terminate()
    lost = order(first, "lost")
    await_orders([second], 6)
    second.terminate()
    roll_back(first, files)
    third.start()
    check_equal(order(first.start(), "new", 1), lost[:1], "the key of a host that cannot know of its rollback")
    return first, second


def test_collision_is_reported(workspace: Workspace) -> None:
    """A host that has repeated a key reports that once its lost writes return, and moves on."""
    first, second = roll_back_with_its_peer(workspace)
    second.start()
    wait_until(lambda: COLLISION in status(first), 40, "the host reports the collision")
    check(order(first, "later")[0] >= 2**30, "the host has kept its range")


def test_restart_does_not_hide_a_collision(workspace: Workspace) -> None:
    """A host that is killed as soon as its lost writes have returned still reports the collision, and leaves its range."""
    first, second = roll_back_with_its_peer(workspace)
    second.start()
    wait_until(lambda: first.client().scalar("SELECT count(*) FROM orders") == 6, 40, "the lost rows return", 0.002)
    first.kill()
    # A restart clears a problem that the previous process has reported.
    check(order(first.start(), "later")[0] >= 2**30, "the host has kept its range")
    check(COLLISION in first.log_text(), first.log_end())


def test_restart_after_a_restore_keeps_the_new_range(workspace: Workspace) -> None:
    """The writes that a restore lost are no reason to retire the range that the host claimed after it."""
    first, second = shop(workspace)
    backup = workspace.directory / "backup.db"
    first.cli("backup", backup)
    order(first, "before")
    await_orders([second], 6)
    second.terminate()
    first.terminate()
    first.cli("restore", backup, "--self-actor-id")
    keys = order(first.start(), "restored")
    first.terminate()
    first.start()
    second.start()
    await_orders([first, second], 11)
    # A start looks at the returned writes before it hands out a key.
    first.terminate()
    check_equal(order(first.start(), "later")[0] >> 30, keys[0] >> 30, "the range")
    check(COLLISION not in first.log_text(), first.log_end())


def test_hosts_that_are_rolled_back_together(workspace: Workspace) -> None:
    """They do not vouch for each other's ranges while the host that has their lost writes is down."""
    first, second = shop(workspace)
    third = Server(workspace, "third", first, shared=True).start()
    wait_until(lambda: execute(third.port, "SELECT to_regclass('orders')") == [["orders"]], 20, "the table reaches the third host")
    await_orders([third], 1)
    workspace.wait_for_members([first, second, third])
    order(second, "early", 1)
    await_orders([first, third], 2)
    third.terminate()
    files = save(second)
    lost = order(second.start(), "lost")
    await_orders([first], 7)
    first.kill()
    roll_back(second, files)
    third.start()
    keys = order(second.start(), "new")
    check(not set(keys) & set(lost), f"{keys} repeat some of {lost}")
