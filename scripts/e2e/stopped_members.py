"""A permanent member that is stopped counts until it is removed, although the protocol forgets it (docs/guides/availability.md)."""

import concurrent.futures
import signal
import threading
import time

from postgres_frames import execute
from support import Agent, DiskSnapshot, Workspace, check, check_equal, nightly, wait_until

TIMEOUT = 60
WARNING = "no peer has confirmed"
# An agent saves its members 5 seconds after a change.
UNTIL_SAVED = 6.5


class Shop(Agent):
    def __init__(self, workspace: Workspace, name: str, *peers: Agent, lines: str = "") -> None:
        super().__init__(workspace, name, peers, schema="", lines=f'host_name = "{name}"\n{lines}')
        self.edit(f'schema_paths = ["{self.directory}/schema.sql"]', 'schema = "shared"')
        self.pg_port = self.add_listener("api.pg", "addr")

    def serve(self) -> "Shop":
        self.start()
        wait_until(lambda: self.client().request("GET", "/v1/ready").status == 200, TIMEOUT, f"{self.name} is ready")
        return self

    def order(self, count: int) -> set[int]:
        return {int(str(execute(self.pg_port, "INSERT INTO orders DEFAULT VALUES RETURNING id")[0][0])) for _ in range(count)}

    def await_orders(self, count: int) -> None:
        wait_until(lambda: self.client().scalar("SELECT count(*) FROM orders") == count, TIMEOUT, f"{self.name} has {count} rows")

    def take_snapshot(self) -> None:
        self.terminate()
        self.snapshot = DiskSnapshot(self)

    def roll_back(self) -> None:
        self.terminate()
        self.snapshot.roll_back()

    def count_catch_ups(self) -> int:
        return self.log_text().count("caught up with the cluster")


def shops(workspace: Workspace, *names: str, lines: str = "") -> list[Shop]:
    """Running hosts with one order. The first is the founder, and has the configuration's `lines`."""
    hosts = [Shop(workspace, names[0], lines=lines).serve()]
    execute(hosts[0].pg_port, "CREATE TABLE orders (id bigserial PRIMARY KEY, who text)")
    hosts[0].order(1)
    for name in names[1:]:
        hosts.append(Shop(workspace, name, *hosts).serve())
        hosts[-1].await_orders(1)
    workspace.wait_for_members(hosts)
    wait_until(hosts[0].count_catch_ups, TIMEOUT, "the founder has synced with its peers")
    return hosts


def test_founder_waits(workspace: Workspace) -> None:
    """A founder is rolled back to a time when its peer was stopped. It waits for that peer's call, and repeats no key."""
    ash, birch = shops(workspace, "ash", "birch")
    birch.terminate()
    time.sleep(UNTIL_SAVED)
    ash.take_snapshot()
    ash.start()
    birch.serve()
    lost = ash.order(5)
    birch.await_orders(6)
    ash.roll_back()
    birch.started_process.send_signal(signal.SIGSTOP)
    ash.start()
    threading.Timer(1, birch.started_process.send_signal, [signal.SIGCONT]).start()
    check_equal(ash.order(5) & lost, set(), "the repeated keys")
    birch.await_orders(11)


def test_handover_warns(workspace: Workspace) -> None:
    """Two hosts retire with a write that a stopped member lacks. They are warned at each attempt, until that member is removed."""
    ash, *pair = shops(workspace, "ash", "birch", "cedar")
    ash.terminate()
    time.sleep(UNTIL_SAVED)
    pair[0].order(1)
    pair[1].await_orders(2)

    def restart_warns() -> bool:
        before = sum(host.log_text().count(WARNING) for host in pair)
        for host in pair:
            host.terminate(TIMEOUT)
        is_warned = sum(host.log_text().count(WARNING) for host in pair) > before
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(Shop.serve, pair))
        return is_warned

    check_equal([restart_warns(), restart_warns()], [True, True], "whether the first and the second attempt warn")
    pair[0].cli("cluster", "remove", "ash")
    check(not restart_warns(), "a removed host is still expected to have the data")


@nightly
def test_own_copy(workspace: Workspace) -> None:
    """A rolled-back host does not return to its old serial keys because it is level with a host that has copied it."""
    ash, birch = shops(workspace, "ash", "birch", lines="strict_readiness = false")
    ash.take_snapshot()
    lost = ash.serve().order(5)
    birch.await_orders(6)
    birch.kill()
    ash.roll_back()
    before = ash.serve().count_catch_ups()
    Shop(workspace, "cedar", ash).serve().order(1)
    wait_until(lambda: ash.count_catch_ups() > before, 90, "ash is level with its copy")
    check_equal(ash.order(5) & lost, set(), "the repeated keys")


@nightly
def test_forgotten_member(workspace: Workspace) -> None:
    """The same, if the host that has the lost keys was no longer a member at the time of the snapshot. The status names that host."""
    ash, birch = shops(workspace, "ash", "birch", lines="forget_after_secs = 1")
    birch.terminate()
    wait_until(lambda: ash.client().scalar("SELECT count(*) FROM __patina_members") == 1, 90, "ash forgets birch")
    time.sleep(UNTIL_SAVED)
    ash.take_snapshot()
    ash.serve()
    wait_until(lambda: "birch was stopped" in " ".join(ash.cli("status", expect=None).stdout.split()), TIMEOUT, "ash names birch", 0.5)
    birch.serve()
    lost = ash.order(5)
    birch.await_orders(6)
    birch.kill()
    ash.roll_back()
    before = ash.count_catch_ups()
    Shop(workspace, "cedar", ash.start()).serve()
    wait_until(lambda: ash.count_catch_ups() > before, 90, "ash is level with an empty host")
    check_equal(ash.order(5) & lost, set(), "the repeated keys")
