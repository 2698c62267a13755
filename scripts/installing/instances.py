"""Instances of a machine image that contains the Debian package (docs/guides/hosts.md, "Autoscaling groups")."""

import concurrent.futures
import contextlib
import pathlib

from debians import INSTALL, PATINA, Debian
from harness import check_equal, run, wait_until
from hosts import Host, booted

WARNING = "no peer has confirmed"
ROWS_PER_INSTANCE = 20


def one_image(debian: Debian, work: pathlib.Path) -> None:
    """three instances of one image join together under writes and lose nothing; two that retire behind a cut link are warned"""
    image = _make_image(debian, work)
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
        founder, *instances = hosts = [stack.enter_context(booted(number, image, work)) for number in (1, 2, 3, 4)]
        founder.shell(f"{PATINA} init cluster {founder.address}; systemctl restart patina")
        token = founder.shell(f"{PATINA} join-token create --ephemeral")

        def launch(host: Host) -> None:
            host.put("/srv/join-token", token)
            host.shell(f"{PATINA} init join --token-file /srv/join-token")
            _insert(host, range(ROWS_PER_INSTANCE))

        launches, count = [pool.submit(launch, host) for host in instances], 0
        while concurrent.futures.wait(launches, 0.05).not_done:
            _insert(founder, range(count, count + 1))
            count += 1
        for each in launches:
            each.result()
        count += len(instances) * ROWS_PER_INSTANCE
        _await_rows(hosts, count)
        check_equal(founder.shell(f"{PATINA} query 'SELECT count(*) FROM __patina_members'"), "4", "the number of members")

        run(["ip", "link", "set", founder.name, "down"])
        _insert(instances[0], range(ROWS_PER_INSTANCE, ROWS_PER_INSTANCE + 5))
        _await_rows(instances, count + 5)
        logs = pool.map(lambda host: host.shell("systemctl stop patina; journalctl --sync; journalctl --unit patina"), instances[:2])
        check_equal([WARNING in log for log in logs], [True, True], "whether the writer and its neighbour are warned")

        run(["ip", "link", "set", founder.name, "up"])
        _await_rows([founder], count + 5)


def _make_image(debian: Debian, work: pathlib.Path) -> pathlib.Path:
    """The disk of a host on which the package's agent has run."""
    with booted(5, debian.bare, work) as host:
        host.put("/srv/patina.deb", debian.program)
        host.shell(f"{INSTALL} /srv/patina.deb")
        host.put("/etc/patina/schema/notes.sql", "CREATE TABLE notes (id TEXT PRIMARY KEY NOT NULL);")
        host.shell("systemctl restart patina; systemctl stop patina; test -s /var/lib/patina/state.db")
        run(["cp", "--archive", host.root, work / "image"], timeout=None)
    return work / "image"


def _insert(host: Host, numbers: range) -> None:
    host.shell("; ".join(f"{PATINA} exec \"INSERT INTO notes VALUES ('{host.name}/{number}')\"" for number in numbers))


def _await_rows(hosts: list[Host], count: int) -> None:
    query = f"{PATINA} query 'SELECT count(*) FROM notes'"
    for host in hosts:
        wait_until(lambda host=host: host.shell(query) == str(count), 90, f"{host.name} has {count} rows\n{host.log_end()}", pause=0.2)
