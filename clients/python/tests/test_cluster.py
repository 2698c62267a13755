"""The cluster that the plug-in for pytest gives to tests."""

import os
import signal
import socket
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from harness import wait_until
from stand_ins import PATIENCE

from patina_client import ConnectionFailed
from patina_client.launching import free_port
from pytest_patina import Cluster, ClusterError, admin
from pytest_patina.relay import Relay

SCHEMA = "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT NOT NULL DEFAULT '')"


@pytest.fixture(scope="module")
def shared() -> Iterator[Cluster]:
    with Cluster(sql=SCHEMA, settings={"api": {"authorization": {"bearer-token": "secret"}}}) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared: Cluster) -> Cluster:
    shared.heal()
    for node in shared:
        node.start()
    shared.settle()
    shared[0].client.execute("DELETE FROM notes")
    shared.settle()
    return shared


def notes(cluster: Cluster) -> list[list[object]]:
    return [[row[0] for row in node.client.query("SELECT id FROM notes ORDER BY id")] for node in cluster if node.is_running]


def write(cluster: Cluster, number: int, at: int) -> None:
    cluster[at].client.execute("INSERT INTO notes (id) VALUES (?)", [number])


def test_settled_is_seen_everywhere(cluster: Cluster) -> None:
    assert all(client.ready() for client in cluster.clients)
    for number in range(12):
        write(cluster, number, at=number % 3)
        cluster.settle()
        assert notes(cluster) == [list(range(number + 1))] * 3


def test_partition_and_heal(cluster: Cluster) -> None:
    cluster.partition(cluster[0])
    write(cluster, 1, at=0)
    write(cluster, 2, at=1)
    cluster.settle()
    assert notes(cluster) == [[1], [2], [2]]
    cluster._sides = [0, 0, 0]  # As if it had been healed, and the nodes did not find each other.
    with pytest.raises(ClusterError, match=r"has not settled within 0\.05 s: node \d"):
        cluster.settle(timeout=0.05)
    cluster.heal()
    cluster.settle()
    assert notes(cluster) == [[1, 2]] * 3


def test_kill_stop_and_start(cluster: Cluster) -> None:
    write(cluster, 1, at=0)
    cluster.settle()
    cluster[0].kill()
    with pytest.raises(ConnectionFailed):
        cluster[0].client.health()
    with socket.socket() as stranger, pytest.raises(OSError, match="in use"):
        stranger.bind(("127.0.0.1", int(cluster[0].url.rpartition(":")[2])))
    write(cluster, 2, at=1)
    cluster.settle()
    assert notes(cluster) == [[1, 2]] * 2
    cluster[0].start()
    process = cluster[2]._process
    cluster[2].restart()
    cluster.settle()
    assert notes(cluster) == [[1, 2]] * 3
    assert process is not None
    assert process.returncode >= 0, "it has ended by itself"
    wait_until(lambda: cluster[2].log().count("agent ready") == 2, PATIENCE, "the log has both starts")


def test_sides_that_make_no_sense(shared: Cluster) -> None:
    for sides, words in (([], "one side"), ([[0, 1, 2]], "one side"), ([[0], [0, 1]], "named twice"), ([3], "no node 3")):
        with pytest.raises((ValueError, IndexError), match=words):
            shared.partition(*sides)


def test_an_agent_that_ends_by_itself_is_noticed() -> None:
    with Cluster(1, sql=SCHEMA) as cluster:
        assert cluster[0]._process is not None
        os.kill(cluster[0]._process.pid, signal.SIGKILL)
        wait_until(lambda: not cluster[0].is_running, PATIENCE, "it has ended")
        with pytest.raises(ClusterError, match="node 0 has ended with signal 9"):
            cluster.settle()
    assert not cluster[0].directory.exists()


def test_a_port_that_was_taken_meanwhile(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (deep := tmp_path / ("longer than the path of a socket " * 4)).mkdir()
    with socket.socket(type=socket.SOCK_DGRAM) as stranger:
        stranger.bind(("127.0.0.1", 0))
        taken = [stranger.getsockname()[1]]
        monkeypatch.setattr("pytest_patina.node.free_port", lambda kind: taken.pop() if taken else free_port(kind))
        with Cluster(1, sql=SCHEMA, directory=deep) as cluster:
            assert "in use" in cluster[0].log()
            assert notes(cluster) == [[]]


@pytest.mark.parametrize(
    ("options", "kind", "words"),
    [
        ({"nodes": 0}, ValueError, "1 to 64 nodes"),
        ({"settings": {"gossip": {"bootstrap": []}}}, ValueError, r"sets gossip\.bootstrap itself"),
        ({"schema": "missing.sql"}, FileNotFoundError, r"no schema file /.*missing\.sql"),
        ({"nodes": 2, "sql": "CREATE TABLE keyless (a)"}, ClusterError, r"(?s)node 0 has not started.*keyless"),
    ],
)
def test_what_cannot_start(options: dict[str, Any], kind: type[Exception], words: str) -> None:
    with pytest.raises(kind, match=words):
        Cluster(**options)


def test_versions_that_were_only_heard_of_do_not_count() -> None:
    need = {"a": [{"start": 8, "end": 9}, {"start": 3, "end": 4}], "b": [{"start": 1, "end": 2}]}
    state = {"heads": {"a": 9, "b": 2, "c": 1}, "need": need, "partial_need": {"a": {"3": [], "6": []}}}
    assert admin.versions(state) == {"a": [(1, 2), (5, 5), (7, 7)], "c": [(1, 1)]}


def test_the_relay_passes_on_what_members_of_one_side_send() -> None:
    ends = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(4)]
    with closing(Relay(3)) as relay, ends[0] as receiver, ends[1] as friend, ends[2] as cut_off, ends[3] as stranger:
        for node, end in enumerate(ends[:3]):
            end.bind(("127.0.0.1", 0))
            relay.connect(node, end.getsockname()[1])
        relay.divide([0, 0, 1])
        for end, word in ((stranger, b"stranger"), (cut_off, b"cut off"), (friend, b"friend")):
            end.sendto(word, ("127.0.0.1", relay.ports[0]))
        receiver.settimeout(PATIENCE)
        assert receiver.recvfrom(100) == (b"friend", ("127.0.0.1", relay.ports[1]))


@pytest.mark.parametrize("key", ["api.authz.bearer", "api.authz.bearer-token", "api.authorization.bearer_token"])
def test_clients_know_every_spelling_of_the_token(key: str) -> None:
    with Cluster(1, settings={key: "secret"}) as cluster:
        assert cluster[0].client.query("SELECT 1").all() == [(1,)]
