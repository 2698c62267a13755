"""A year of operations in a few minutes, on five agents with short-lived certificates and continuous writes (`make test-year`).

With `--previous`, an earlier executable sets the cluster up, and the year begins with a rolling upgrade.
"""

import argparse
import concurrent.futures
import http.client
import json
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
import time

from support import SCHEMA, Failure, InitAgent, Workspace, check, check_equal, members_alive, run, wait_until
from year_psql import ReconnectingPsql

LIFETIME = 30
EPHEMERAL_HOSTS = 30


class WritingAgent(InitAgent):
    """An agent, and a client that writes to it continuously."""

    def __init__(self, workspace, name, folder=None):
        super().__init__(workspace, name, folder)
        self.address = f"127.0.0.1:{self.gossip_port}"
        self.init_options = ["--config", self.configuration, "--api-addr", f"127.0.0.1:{self.api_port}"]
        self.acknowledged, self.certificates, self.is_retired = [], set(), False

    def join(self, token):
        """Returns the seconds from the empty folder to a ready member."""
        began = time.monotonic()
        run([self.patina, "init", "join", "--token", token, "--address", self.address, "--host-name", self.name, *self.init_options])
        self.start()
        wait_until(lambda: self.client().request("GET", "/v1/ready").status == 200, 60, f"{self.name} is ready")
        return time.monotonic() - began

    def accept(self, invitation):
        arguments = [str(word) for word in (self.patina, "init", "join", *self.init_options)]
        done = subprocess.run(arguments, input=invitation, capture_output=True, text=True)
        check(done.returncode == 0, f"{self.name} refuses its invitation: {done.stderr}")
        self.prepare()

    def prepare(self):
        """Adds what the `init` of an earlier release has no option for."""
        (self.directory / "schema" / "schema.sql").write_text(SCHEMA)
        self.configure("gossip", f'host_name = "{self.name}"')

    def write(self):
        row = self.gossip_port * 1_000_000 + time.monotonic_ns() // 1_000_000 % 1_000_000
        client = self.client(timeout=5)
        try:
            if client.transact([["INSERT INTO rows (id, node) VALUES (?, ?)", [row, self.name]]]).status == 200:
                self.acknowledged.append(row)
                return row
        except (OSError, http.client.HTTPException):
            pass
        finally:
            client.close()

    def keep_writing(self):
        def loop():
            while not self.is_retired:
                self.write()
                self.note_certificate()
                time.sleep(0.1)

        threading.Thread(target=loop, daemon=True).start()

    def note_certificate(self):
        renewed = self.directory / "data" / "tls-state.db" / "server_cert.pem"
        if renewed.exists():
            self.certificates.add(renewed.read_bytes())

    def retire(self):
        self.is_retired = True
        self.kill()

    def has(self, row):
        return bool(self.client().scalar(["SELECT count(*) FROM rows WHERE id = ?", [row]]))

    def member_names(self):
        # A member can be listed before its name is known.
        return sorted(name or "" for (name,) in self.client().query("SELECT host FROM __patina_members"))


def step(text):
    print(f"{time.strftime('%T')} {text}", flush=True)


def settle(hosts, seconds=90):
    """Every host lists exactly these hosts, and `status --check` passes."""
    names = sorted(host.name for host in hosts)
    for host in hosts:
        try:
            wait_until(lambda host=host: host.member_names() == names, seconds, f"{host.name} lists {names}", 0.3)
            wait_until(lambda host=host: host.cli("status", "--check", expect=None).returncode == 0, seconds, f"{host.name} is well", 1)
        except Failure as failure:
            raise Failure(f"{failure}\n{host.cli('status', expect=None).stdout}\n{host.log_end()}") from None


def create_token(host, *options):
    return host.cli("join-token", "create", *options).stdout.strip()


def set_up(hosts):
    first = hosts[0]
    run([first.patina, "init", "cluster", first.address, "--lifetime", f"{LIFETIME}s", *first.init_options])
    first.prepare()
    token = create_token(first.start())
    step("seconds from an empty folder to a ready member: " + ", ".join(f"{host.join(token):.1f}" for host in hosts[1:]))
    for host in hosts:
        host.keep_writing()


def set_up_and_upgrade(hosts, previous):
    first, current = hosts[0], hosts[0].patina
    for host in hosts:
        host.patina = previous
    run([previous, "init", "cluster", first.address, *first.init_options])
    first.prepare()
    for host in hosts[1:]:
        host.accept(first.cli("init", "invite", host.address).stdout)
    for host in hosts:
        host.start().keep_writing()
    for host in hosts:
        wait_until(lambda: all(members_alive(other) == len(hosts) for other in hosts), 60, "all hosts see each other")
        host.terminate()
        host.patina = current
        host.start()
    settle(hosts)
    step("upgraded host by host")
    first.cli("ca", "add-signer", "--lifetime", f"{LIFETIME}s")


def rotate(workspace, hosts):
    """No host is declared down meanwhile, and afterwards a certificate from the old CA no longer gets in."""
    outsider = WritingAgent(workspace, "outsider")
    outsider.accept(hosts[0].cli("init", "invite", outsider.address).stdout)
    offsets, began = [len(host.log_text()) for host in hosts], time.monotonic()
    hosts[0].cli("ca", "rotate", timeout=180)
    step(f"rotated the CA in {time.monotonic() - began:.1f} s")
    row = outsider.start().write()
    time.sleep(5)
    outsider.retire()
    check(row and not any(host.has(row) for host in hosts), "a host with a certificate from the old CA wrote to the cluster")
    for host, offset in zip(hosts, offsets, strict=True):
        check("member is down" not in host.log_text()[offset:], f"an outage during the rotation\n{host.log_end()}")


def revoke(stolen, remover, cut_off, others):
    """One member is suspended during the removal. Returns the rows that the stolen host wrote afterwards."""
    cut_off.process.send_signal(signal.SIGSTOP)
    time.sleep(8)
    check(remover.cli("cluster", "remove", stolen.name, expect=None).returncode != 0, "a live host was removed without --force")
    began, arrivals = time.monotonic(), []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        removal = pool.submit(remover.cli, "cluster", "remove", stolen.name, "--force")
        while time.monotonic() - began < 3:
            arrivals.append((time.monotonic() - began, stolen.write()))
            time.sleep(0.02)
        removal.result()
    accepted = [moment for moment, row in arrivals if row and any(host.has(row) for host in others)]
    step(f"the last accepted write of the removed host came {max(accepted, default=0):.2f} s after the command began")
    cut_off.process.send_signal(signal.SIGCONT)
    wait_until(lambda: stolen.name not in cut_off.member_names(), 60, "the suspended host learns of the removal")
    time.sleep(2)
    known = len(stolen.acknowledged)
    secret = wait_until(remover.write, 10, "a write")
    time.sleep(5)
    check(not stolen.write(), "the removed host accepts a write")
    stolen.kill()
    check(not stolen.start().has(secret), "the removed host still receives rows")
    time.sleep(5)
    # An empty database gives the thief a new actor ID, so only the certificate can stop it.
    stolen.kill()
    for file in stolen.database.parent.glob("state.db*"):
        shutil.rmtree(file) if file.is_dir() else file.unlink()
    (stolen.database.parent / "denials-state.db").unlink(missing_ok=True)
    # A host that learns of its removal refuses writes, so the thief writes before it calls a member.
    configuration = stolen.configuration.read_text()
    stolen.configuration.write_text(re.sub(r"(?ms)^bootstrap = \[.*?\]$", "bootstrap = []", configuration))
    wait_until(stolen.start().write, 30, "the thief writes")
    stolen.kill()
    stolen.configuration.write_text(configuration)
    stolen.start()
    time.sleep(5)
    check(not stolen.has(secret), "the removed host joined again with an empty database")
    stolen.retire()
    check(len(stolen.acknowledged) > known, "the removed host wrote nothing, so the test shows nothing")
    return stolen.acknowledged[known:]


def autoscale(workspace, hosts, token):
    """Groups of five join at once, write and are killed. No permanent host reports them as down."""
    for first in range(0, EPHEMERAL_HOSTS, 5):
        group = [WritingAgent(workspace, f"spot-{number}") for number in range(first, first + 5)]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: host.join(token), group))
        for host in group:
            check(host.write(), f"{host.name} refuses a write")
            host.retire()
        status = hosts[0].cli("status", "--check", expect=None)
        check(status.returncode != 4, f"a killed ephemeral host raises an alarm\n{status.stdout}")


def switch_off(hosts, signer):
    """The whole cluster is off until every certificate has expired. The signer starts first, last, and at a random place."""
    others = [host for host in hosts if host is not signer]
    for place in (0, len(others), random.randrange(1, len(others))):
        random.shuffle(others)
        for host in others:
            host.terminate(60)
            # With real lifetimes, a host is forgotten long before its certificate expires.
            forget = ("cluster", "forget", host.name)
            wait_until(lambda forget=forget: signer.cli(*forget, expect=None).returncode == 0, 60, f"{host.name} is forgotten", 0.5)
        signer.terminate(60)
        time.sleep(LIFETIME + 1)
        order = random.sample(others, len(others))
        order.insert(place, signer)
        step(f"all certificates have expired; stopped {[host.name for host in others]}, starting {[host.name for host in order]}")
        for host in order:
            host.start()
        settle(hosts, 180)


def year(workspace, previous):
    hosts = ash, birch, cedar, dogwood, elm = [WritingAgent(workspace, name) for name in ("ash", "birch", "cedar", "dogwood", "elm")]
    set_up_and_upgrade(hosts, previous) if previous else set_up(hosts)
    ash.cli("ca", "add-signer", birch.name)
    # Both tokens have to outlive the CA and the signer that issued them.
    token, ephemeral_token = create_token(ash), create_token(ash, "--ephemeral")
    psql = ReconnectingPsql(cedar)
    settle(hosts)

    wait_until(lambda: all(len(host.certificates) >= 3 for host in hosts), 4 * LIFETIME, "every host has renewed three times", 1)
    step("every host has renewed its certificate three times")
    rotate(workspace, hosts)
    settle(hosts)

    ash.retire()
    wait_until(lambda: birch.cli("cluster", "remove", ash.name, expect=None).returncode == 0, 60, "the dead first host is removed", 1)
    fir = WritingAgent(workspace, "fir")
    fir.join(token)
    fir.keep_writing()
    settle([birch, cedar, dogwood, elm, fir])
    step("lost the first host, which was a signer and had the root key")
    renewals = {host: len(host.certificates) for host in (birch, cedar, fir)}

    dogwood.retire()
    dogwood = WritingAgent(workspace, dogwood.name, "dogwood-2")
    dogwood.join(token)
    dogwood.keep_writing()
    settle([birch, cedar, dogwood, elm, fir])
    step("replaced a host under its name, at another address")

    barred = revoke(elm, cedar, fir, [birch, cedar, dogwood])
    gum = WritingAgent(workspace, "gum")
    gum.join(token)
    gum.keep_writing()
    hosts = [birch, cedar, dogwood, fir, gum]
    settle(hosts)

    autoscale(workspace, hosts, ephemeral_token)
    step(f"{EPHEMERAL_HOSTS} ephemeral hosts joined and were killed")
    settle(hosts, 400)
    switch_off(hosts, birch)

    for host in hosts:
        host.is_retired = True
    time.sleep(1)
    wanted = {row for host in hosts for row in host.acknowledged}
    for host in hosts:
        wait_until(lambda host=host: wanted <= {row for (row,) in host.client().query("SELECT id FROM rows")}, 30, "no write is lost")
        check(not any(host.has(row) for row in barred), f"{host.name} has a row that the removed host wrote afterwards")
        check_equal(host.client().request("GET", "/v1/health?gaps=0").status, 200, f"gaps at {host.name}")
        check_equal(json.loads(host.cli("status", "--json").stdout)["problems"], [], f"problems at {host.name}")
        host.cli("status", "--check")
    check(all(len(host.certificates) > count for host, count in renewals.items()), "no renewal after the first signer was lost")
    step(f"all five hosts have all {len(wanted)} acknowledged writes, and `status --check` passes")
    step(psql.finish())


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    parser.add_argument("--previous", help="an earlier executable, which sets the cluster up")
    parser.add_argument("--keep", action="store_true", help="keep the agents' directories")
    arguments = parser.parse_args()
    workspace = Workspace(arguments.patina, keep=arguments.keep)
    try:
        year(workspace, arguments.previous)
    except Failure as failure:
        print(f"FAILED: {failure}")
        return 1
    finally:
        workspace.close()
    print("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
