"""Real agents behind slow links. `make test-thin-link` runs this file as a program, with a larger catch-up than the test's."""

import argparse
import dataclasses
import random
import statistics
import sys
import time
from collections.abc import Callable

from harness import Agent, Failure, Workspace, check, check_equal, wait_for_equal_dumps, wait_until
from shaped_network import ShapedNetwork, reset_connections

ROW_BYTES = 4_000


@dataclasses.dataclass
class CatchUp:
    """What a new node has to fetch, and over which link."""

    total_bytes: int = 20_000_000
    value_bytes: int = 8_000_000
    bits_per_second: int = 1_000_000
    reset_seconds: float = 20
    queue_bytes: int = 64 << 10
    # The run fails beyond this multiple of bytes / bandwidth.
    most: float = 2


def write_blob(agent: Agent, name: str, size: int) -> None:
    """SQLite's random bytes cannot be compressed."""
    agent.client().execute(["INSERT INTO shared (name, data) VALUES (?, randomblob(?))", [name, size]])


def has(agent: Agent, name: str) -> bool:
    return bool(agent.client().scalar(["SELECT count(*) FROM shared WHERE name = ?", [name]]))


def wait_for_features(agents: list[Agent]) -> None:
    """A member's features arrive with its host name. Until then it counts as an older release, to which large values are pushed."""
    named = "SELECT count(host) FROM __patina_members"
    wait_until(lambda: all(agent.client().scalar(named) == len(agents) for agent in agents), 20, "all members know each other's features")


def small_write_latencies(writer: Agent, reader: Agent, goes_on: Callable[[], bool]) -> list[float]:
    """Writes small rows one at a time, and returns the seconds from each commit until the reader has the row."""
    source, target, latencies = writer.client(), reader.client(), []
    while goes_on():
        row = random.getrandbits(48)
        source.execute(["INSERT INTO rows (id) VALUES (?)", [row]])
        began = time.monotonic()
        wait_until(lambda row=row: target.scalar(["SELECT count(*) FROM rows WHERE id = ?", [row]]), 60, "a small write arrives", 0.002)
        latencies.append(time.monotonic() - began)
        time.sleep(0.2)
    return latencies


def describe(latencies: list[float]) -> str:
    p99 = sorted(latencies)[len(latencies) * 99 // 100]
    return f"median {statistics.median(latencies) * 1000:.0f} ms, p99 {p99 * 1000:.0f} ms ({len(latencies)} writes)"


def fill(agent: Agent, plan: CatchUp) -> None:
    """Inserts rows and one large value, then overwrites a cell of every row and the contents of every fourth."""
    client, count = agent.client(), (plan.total_bytes - plan.value_bytes) // ROW_BYTES
    batches = [range(first, min(first + 10, count)) for first in range(0, count, 10)]
    for batch in batches:
        client.execute(*[["INSERT INTO shared (name, value, data) VALUES (?, 0, randomblob(?))", [f"r{n}", ROW_BYTES]] for n in batch])
    write_blob(agent, "large", plan.value_bytes)
    update = "UPDATE shared SET value = 1, data = CASE WHEN ? THEN randomblob(length(data)) ELSE data END WHERE name = ?"
    for batch in batches:
        client.execute(*[[update, [int(n % 4 == 0), f"r{n}"]] for n in batch])


def catch_up(workspace: Workspace, plan: CatchUp) -> None:
    with ShapedNetwork(workspace) as network:
        first, second = network.agent("node-1").start(), network.agent("node-2").start()
        workspace.wait_for_members([first, second])
        fill(first, plan)
        wait_for_equal_dumps([first, second], 120)
        rounds = iter(range(int(plan.reset_seconds) * 2, -1, -1))
        before = small_write_latencies(first, second, lambda: next(rounds) > 0)

        new = network.agent("new")
        network.limit(new, plan.bits_per_second, queue_bytes=plan.queue_bytes)
        new.start()
        summary = "SELECT count(*), sum(value), sum(length(data)) FROM shared"
        expected, client = first.client().query(summary), new.client()
        ideal, began = plan.total_bytes * 8 / plan.bits_per_second, time.monotonic()
        resets, lag = 0, 0.0

        def is_behind() -> bool:
            nonlocal resets, lag
            if client.query(summary) == expected:
                return False
            elapsed = time.monotonic() - began
            check(elapsed < plan.most * ideal, f"after {elapsed:.0f} s it has {client.query(summary)} of {expected}\n{new.log_end()}")
            lag = max(lag, client.request("GET", "/v1/health").json["response"]["p99_lag"])
            if elapsed >= (resets + 1) * plan.reset_seconds:
                resets += 1
                reset_connections(new)
            return True

        during = small_write_latencies(first, second, is_behind)
        took, carried = time.monotonic() - began, network.downlinks[new.gossip_port].carried
        print(f"    catch-up: {took:.1f} s, {took / ideal:.2f} times bytes / bandwidth; {resets} resets; {carried / 1e6:.1f} MB carried")
        print(f"    highest reported lag of the new node: {lag:.1f} s")
        print(f"    between the other nodes before: {describe(before)}; meanwhile: {describe(during)}")
        wait_for_equal_dumps([first, second, new], 60)
        check(resets > 0, "the link was never reset")
        check(lag > 0, "the new node reported no lag while it was behind")
        check(max(during) < 2, f"a write between the other nodes took {max(during):.1f} s")
        for agent in (first, second):
            check("member is down" not in agent.log_text(), f"the busy link looked like a failure\n{agent.log_end()}")


def test_catch_up(workspace: Workspace) -> None:
    """A new node gets a value that takes longer than its connections last, reports its lag, and disturbs no other node."""
    catch_up(workspace, CatchUp(total_bytes=3_000_000, value_bytes=2_000_000, bits_per_second=4_000_000, reset_seconds=3, most=10))


def test_small_writes_overtake(workspace: Workspace) -> None:
    """Small writes arrive while a large value is crossing the same link, and the value crosses it once."""
    with ShapedNetwork(workspace) as network:
        agents = [network.agent(f"node-{number}").start() for number in (1, 2, 3)]
        workspace.wait_for_members(agents)
        wait_for_features(agents)
        network.limit(agents[2], 4_000_000)
        write_blob(agents[0], "large", 1_500_000)
        latencies = small_write_latencies(agents[0], agents[2], lambda: not has(agents[2], "large"))
        carried = network.downlinks[agents[2].gossip_port].carried
        print(f"    small writes: {describe(latencies)}; {carried / 1e6:.1f} MB carried")
        check(len(latencies) >= 3, f"only {len(latencies)} small writes arrived before the large value")
        check(carried < 2_200_000, f"{carried} bytes crossed the link for a value of 1,500,000")


def test_stop_hands_over(workspace: Workspace) -> None:
    """SIGTERM right after a large write waits until a peer has it. A write that reaches no peer is named in the log."""
    with ShapedNetwork(workspace) as network:
        peer, *writers = [network.agent(f"node-{number}", "[perf]\nshutdown_timeout = 20").start() for number in (1, 2, 3)]
        workspace.wait_for_members([peer, *writers])
        network.limit(writers[0], 20_000_000)
        write_blob(writers[0], "large", 2_000_000)
        check_equal(writers[0].terminate(25)[0], 0, f"exit code\n{writers[0].log_end()}")
        check("no peer has confirmed" not in writers[0].log_text(), f"a false warning\n{writers[0].log_end()}")
        wait_until(lambda: has(peer, "large"), 10, f"a peer has the write\n{writers[0].log_end()}")

        network.limit(writers[1], 1, queue_bytes=0)
        write_blob(writers[1], "lost", 100)
        code, took = writers[1].terminate(25)
        check_equal(code, 0, f"exit code\n{writers[1].log_end()}")
        check(took < 15, f"the agent waited {took:.0f} s without progress")
        check("writes to reach a peer" in writers[1].log_text(), f"the agent waited silently\n{writers[1].log_end()}")
        check("no peer has confirmed" in writers[1].log_text(), f"no warning\n{writers[1].log_end()}")


def test_stop_hands_over_every_version(workspace: Workspace) -> None:
    """A stop without a warning has delivered a large write that more than 512 small ones overtook."""
    with ShapedNetwork(workspace) as network:
        peer, writer = [network.agent(f"node-{number}", "[perf]\nshutdown_timeout = 60").start() for number in (1, 2)]
        workspace.wait_for_members([peer, writer])
        wait_for_features([peer, writer])
        network.limit(writer, 1_000_000)
        client = writer.client()
        for row in range(530):
            if row == 5:
                write_blob(writer, "large", 1_500_000)
            client.execute(["INSERT INTO rows (id) VALUES (?)", [row]])
        check_equal(writer.terminate(65)[0], 0, f"exit code\n{writer.log_end()}")
        check("no peer has confirmed" not in writer.log_text(), f"a false warning\n{writer.log_end()}")
        check(has(peer, "large"), f"the peer lacks the large write\n{writer.log_end()}")
        check_equal(peer.client().scalar("SELECT count(*) FROM rows"), 530, "the peer's small rows")


def main() -> int:
    parser = argparse.ArgumentParser(description="A new agent catches up over a thin link that resets its connections.")
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    parser.add_argument("--keep", action="store_true", help="keep the agents' directories")
    for field in dataclasses.fields(CatchUp):
        parser.add_argument("--" + field.name.replace("_", "-"), type=field.type, default=field.default, help="default: %(default)s")
    options = vars(parser.parse_args())
    workspace = Workspace(options.pop("patina"), keep=options.pop("keep"))
    try:
        catch_up(workspace, CatchUp(**options))
    except Failure as failure:
        print(f"FAILED: {failure}")
        return 1
    finally:
        workspace.close()
    print("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
