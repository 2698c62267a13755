"""Instances that have dropped out stay out while a host cannot write, and while their agent stops repeatedly."""

import concurrent.futures
import contextlib
import json
import socket
import sqlite3
import time
from collections.abc import Iterator

from support import CatalogAgent, Client, Workspace, check, check_equal, wait_until

PATIENCE = 60
# More than fit into a health report.
MANY = 33
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) INSERT INTO rows (id, number) SELECT 1, count(*) FROM n"


def pair(workspace: Workspace) -> tuple[CatalogAgent, CatalogAgent]:
    observer = CatalogAgent(workspace, "observer", lines='host_name = "observer"').start()
    return observer, CatalogAgent(workspace, "owner", [observer], lines='host_name = "owner"').start()


def put(agent: CatalogAgent, path: str, **body: object) -> None:
    answer = Client(agent.consul_port, PATIENCE).request("PUT", f"/v1/agent/{path}", json.dumps(body) if body else None)
    check_equal(answer.status, 200, path)


def ports(agent: CatalogAgent) -> list[int] | None:
    answer = Client(agent.consul_port).request("GET", "/v1/health/service/web?passing")
    return sorted(each["Service"]["Port"] for each in answer.json) if answer.status == 200 else None


def wait_for_ports(agent: CatalogAgent, expected: list[int], what: str) -> None:
    wait_until(lambda: ports(agent) == expected, PATIENCE, what)


@contextlib.contextmanager
def locked(agent: CatalogAgent) -> Iterator[None]:
    with contextlib.closing(sqlite3.connect(agent.database, isolation_level=None)) as connection:
        connection.execute("BEGIN IMMEDIATE")
        yield


def test_setbacks_last(workspace: Workspace) -> None:
    """No new address, later deregistration or restart brings an instance back. Further drains show that the reports arrive."""
    observer, owner = pair(workspace)
    for port in range(1, 6):
        put(owner, "service/register", Name="web", ID=f"web{port}", Port=port)
    wait_for_ports(observer, [1, 2, 3, 4, 5], "the instances")
    with locked(observer):
        put(owner, "service/deregister/web1")
        wait_for_ports(observer, [2, 3, 4, 5], "the deregistration")
        put(owner, "service/register", Name="web", ID="web1", Port=9)
        put(owner, "service/maintenance/web2?enable=true")
        wait_for_ports(observer, [3, 4, 5], "the old address stays out")
        for job in range(MANY):
            put(owner, "service/register", Name=f"job{job}")
            put(owner, f"service/deregister/job{job}")
        put(owner, "service/maintenance/web3?enable=true")
        wait_for_ports(observer, [4, 5], "the displaced setbacks hold")
        owner.terminate()
        owner.start()
        put(owner, "service/maintenance/web4?enable=true")
        wait_for_ports(observer, [5], "the setbacks of the earlier process hold")
    wait_for_ports(observer, [5, 9], "the new address")


def test_drains_before_a_restart(workspace: Workspace) -> None:
    """Drains that come faster than the health reports are not lost when their agent stops at once."""
    observer, owner = pair(workspace)
    # It takes the owner's writes, so the stop does not wait.
    third = CatalogAgent(workspace, "third", [observer], lines='host_name = "third"').start()
    for port in range(1, 6):
        put(owner, "service/register", Name="web", ID=f"web{port}", Port=port)
    for agent in (observer, third):
        wait_for_ports(agent, [1, 2, 3, 4, 5], "the instances")
    with locked(observer):
        for port in range(1, 5):
            put(owner, f"service/maintenance/web{port}?enable=true")
        owner.terminate()
        owner.start()
        wait_for_ports(observer, [5], "the drains")


def test_too_many_withdrawals(workspace: Workspace) -> None:
    """When the waiting deregistrations no longer fit into a report, the named ones stay out."""
    observer, owner = pair(workspace)
    for port in range(1, MANY + 1):
        put(owner, "service/register", Name="web", ID=f"web{port}", Port=port)
    wait_for_ports(observer, list(range(1, MANY + 1)), "the instances")
    with concurrent.futures.ThreadPoolExecutor(MANY + 1) as pool, contextlib.ExitStack() as ending:
        ending.callback(owner.kill)
        pool.submit(owner.client(PATIENCE).execute, ENDLESS)
        time.sleep(0.5)
        for port in range(1, MANY):
            pool.submit(put, owner, f"service/deregister/web{port}")
        wait_for_ports(observer, [MANY], "the waiting deregistrations")
        pool.submit(put, owner, f"service/deregister/web{MANY}")
        wait_for_ports(owner, [], "the last one")
        for _ in range(30):
            check(ports(observer) in ([], [MANY], None), "an instance has come back")
            time.sleep(0.1)


def test_stop_without_a_result(workspace: Workspace) -> None:
    """An agent that stops again before its hanging check has a result fails that check. Otherwise each stop would prolong the old one."""
    observer, owner = pair(workspace)
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/"
        put(owner, "service/register", Name="web", Port=1, Check={"HTTP": url, "Interval": "1s", "Timeout": "1h", "Status": "passing"})
        wait_for_ports(observer, [1], "the instance")
        owner.terminate()
        # The stored result becomes stale.
        time.sleep(7.5)
        owner.start()
        time.sleep(3.5)
        owner.terminate()
    critical = "SELECT count(*) FROM consul_checks WHERE service_id = 'web' AND status = 'critical'"
    wait_until(lambda: observer.client().scalar(critical) == 1, 10, "the check has failed")


def test_outdated_rows(workspace: Workspace) -> None:
    """A moved instance, one with a new failing check, and a failure behind many drained jobs stay out."""
    observer, owner = pair(workspace)
    for port in range(1, 6):
        put(owner, "service/register", Name="web", ID=f"web{port}", Port=port)
    wait_for_ports(observer, [1, 2, 3, 4, 5], "the instances")
    with locked(observer):
        put(owner, "service/register", Name="web", ID="web1", Port=9)
        put(owner, "check/register", Name="new", ServiceID="web2", TTL="1h")
        put(owner, "service/maintenance/web3?enable=true")
        wait_for_ports(observer, [4, 5], "the outdated instances")
        for job in range(MANY):
            put(owner, "service/register", Name=f"job{job}")
            put(owner, f"service/maintenance/job{job}?enable=true")
            put(owner, f"service/deregister/job{job}")
        put(owner, "service/maintenance/web4?enable=true")
        put(owner, "service/maintenance/web5?enable=true")
        put(owner, "service/maintenance/web5?enable=false")
        wait_for_ports(observer, [5], "the forgotten setbacks hold")
    wait_for_ports(observer, [5, 9], "the new address")
