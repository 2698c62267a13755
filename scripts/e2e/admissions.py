"""Hosts that were away get back in, and only keys say who is a member or a signer (docs/guides/certificates.md)."""

import itertools
import json
import shutil
import signal
import subprocess
import time
from typing import Any, Self

from support import SCHEMA, DiskSnapshot, InitAgent, Workspace, check, check_equal, nightly, run, wait_for_equal_dumps, wait_until

ROWS = itertools.count(1)


class Host(InitAgent):
    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.gossip_port}"

    def init(self, *arguments: str, pasted: str = "") -> None:
        api = [] if arguments[0] == "renew" else ["--api-addr", f"127.0.0.1:{self.api_port}"]
        command = [str(self.patina), "init", *arguments, "--config", str(self.configuration), *api]
        done = subprocess.run(command, input=pasted, capture_output=True, text=True)
        check(done.returncode == 0, f"`init {arguments[0]}` fails on {self.name}: {done.stderr}")

    def prepare(self) -> Self:
        (self.directory / "schema" / "schema.sql").write_text(SCHEMA)
        self.configure("gossip", f'host_name = "{self.name}"')
        return self.start()

    def create_cluster(self, *options: str) -> Self:
        self.init("cluster", self.address, *options)
        return self.prepare()

    def join(self, member: "Host", *options: str) -> Self:
        token = member.cli("join-token", "create", *options).stdout.strip()
        self.init("join", "--token", token, "--address", self.address, "--host-name", self.name)
        self.start()
        wait_until(lambda: self.ca()["signers"] and self.name in member.names(), 60, f"{self.name} is a member", 0.2)
        return self

    def ca(self) -> dict[str, Any]:
        return json.loads(self.cli("ca", "status", "--json").stdout)

    def names(self) -> list[str]:
        return [name for (name,) in self.client().query("SELECT host FROM __patina_members")]

    def rotate(self, *options: str) -> str:
        return self.cli("ca", "rotate", "--timeout", "60", *options, timeout=180).stderr

    def add_signer(self, host: "Host") -> None:
        self.cli("ca", "add-signer", host.name)
        wait_until(lambda: host.ca()["is_signer"], 60, f"{host.name} is a signer", 0.2)

    def forget(self, host: "Host") -> None:
        wait_until(lambda: self.cli("cluster", "forget", host.name, expect=None).returncode == 0, 60, f"{host.name} is forgotten", 0.3)

    def wait_for_admissions(self, count: int) -> None:
        query = "SELECT count(*) FROM __patina_cluster WHERE kind = 'admission' AND key LIKE 'host/%'"
        wait_until(lambda: self.client().scalar(query) == count, 60, f"{self.name} has {count} admissions", 0.2)


def check_replication(*hosts: Host) -> None:
    rows = [next(ROWS) for _ in hosts]
    for host, row in zip(hosts, rows, strict=True):
        host.client().execute(["INSERT INTO rows (id) VALUES (?)", [row]])
    dump = wait_for_equal_dumps(hosts, 90).decode()
    check(all(f"rows ({row}," in dump for row in rows), f"a row is missing: {dump}")


@nightly
def test_signer_loses_its_database(workspace: Workspace) -> None:
    """The signer restarts without its database and members. Invitations alone create no records, so it has only its own copy."""
    ash, birch = Host(workspace, "ash").create_cluster("--lifetime", "10s"), Host(workspace, "birch")
    birch.init("join", pasted=ash.cli("init", "invite", birch.address).stdout)
    birch.prepare()
    wait_until(lambda: birch.ca()["renewals"], 60, "birch renews", 0.2)
    copy = ash.database.parent / "tls-state.db" / "admissions"
    wait_until(lambda: copy.exists() and b"birch" in copy.read_bytes(), 60, "ash registers birch", 0.2)
    birch.terminate()
    ash.terminate()
    for file in ash.database.parent.glob("state.db*"):
        shutil.rmtree(file) if file.is_dir() else file.unlink()
    time.sleep(11)
    check_replication(birch.start(), ash.start())


def test_cluster_returns_after_expiry(workspace: Workspace) -> None:
    """The signer has forgotten the other host, as it would after a long time. Each host's certificates have their own subject."""
    ash = Host(workspace, "ash").create_cluster("--lifetime", "10s")
    birch = Host(workspace, "birch").join(ash)
    birch.terminate()
    ash.forget(birch)
    ash.terminate()
    time.sleep(11)
    check_replication(birch.start(), ash.start())
    for host in (ash, birch):
        certificate = host.ca()["certificates"][0]
        for file in (certificate["file"], host.directory / "server_cert.pem"):
            subject = run(["openssl", "x509", "-noout", "-subject", "-in", file]).stdout
            check(certificate["key"] in subject, f"the subject of {file} lacks its key ID: {subject}")


def test_missed_rotations(workspace: Workspace) -> None:
    """A forgotten host follows two rotations, one of them without the root key. A removed one does not."""
    ash = Host(workspace, "ash").create_cluster()
    birch, cedar = Host(workspace, "birch").join(ash), Host(workspace, "cedar").join(ash, "--ephemeral")
    for host in (birch, cedar):
        host.terminate()
    ash.forget(birch)
    said = ash.rotate()
    (ash.directory / "ca_key.pem").unlink()
    ash.rotate()
    ash.cli("cluster", "remove", "cedar")
    check_refused(cedar, "the certificate is revoked")
    check_replication(ash, birch.start())
    check("birch, cedar" in said, f"the rotation does not name the absent hosts: {said}")
    wait_until(lambda: birch.ca()["roots"] == ash.ca()["roots"], 60, "birch retires the old roots", 0.2)

    birch.terminate()
    ash.forget(birch)
    check("must join again if they miss the rotation: birch" in ash.rotate("--lock-out-absent"), "the rotation does not name birch")
    ash.rotate()
    check_refused(birch, "not from the cluster's CA")


def check_refused(host: Host, reason: str) -> None:
    host.start()
    wait_until(lambda: reason in host.log_text(), 60, f"{host.name} is told that {reason}", 0.2)
    check_equal(host.ca()["renewals"], 0, f"the renewals of {host.name}")
    host.kill()


def test_signer_is_its_key(workspace: Workspace) -> None:
    """A signer with a new host key stays one, and a new machine with a dead signer's name and address does not become one."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash)
    ash.add_signer(birch)
    birch.terminate()
    birch.init("renew", pasted=ash.cli("init", "invite", birch.address).stdout)
    check_replication(ash, birch.start())
    ash.rotate()
    check(birch.ca()["is_signer"], "a signer with a new host key lost its role")

    birch.kill()
    newcomer = Host(workspace, "birch", "newcomer")
    newcomer.gossip_port = birch.gossip_port
    newcomer.join(ash, "--ephemeral")
    ash.rotate()
    check_equal([signer["host"] for signer in ash.ca()["signers"]], ["ash"], "the signers")
    check(not newcomer.ca()["is_signer"], "the rotation made the newcomer a signer")


def test_last_signer(workspace: Workspace) -> None:
    """`cluster remove` takes the last signer only with --force."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash)
    ash.terminate()
    wait_until(lambda: "ash is the last signer" in birch.cli("cluster", "remove", "ash", expect=1).stderr, 60, "a refusal", 0.3)
    check(json.loads(birch.cli("cluster", "remove", "ash", "--force", "--json").stdout)["revoked_signer"], "the signer is not revoked")


def test_host_that_the_signer_never_met(workspace: Workspace) -> None:
    """A new signer waits for a host that failed before it joined, keeps it admitted when the old signer goes, and renews it."""
    ash = Host(workspace, "ash").create_cluster()
    birch, cedar = (Host(workspace, name).join(ash) for name in ("birch", "cedar"))
    check_replication(ash, birch, cedar)
    cedar.wait_for_admissions(3)
    cedar.kill()
    for host in (ash, birch):
        host.kill()
    check_replication(ash.start(), birch.start())
    dogwood = Host(workspace, "dogwood").join(ash)
    ash.add_signer(dogwood)
    ash.terminate()
    wait_until(lambda: dogwood.cli("cluster", "remove", "ash", expect=None).returncode == 0, 60, "ash is removed", 0.3)
    check_equal([host["host"] for host in dogwood.ca()["absent"]], ["cedar"], "the absent hosts")
    advice = "`patina cluster remove cedar`"
    wait_until(lambda: advice in dogwood.cli("ca", "rotate", "--timeout", "1", expect=1).stderr, 60, "the rotation waits for cedar")
    birch.forget(cedar)
    dogwood.rotate()
    check_replication(birch, dogwood, cedar.start())
    wait_until(lambda: cedar.ca()["roots"] == dogwood.ca()["roots"], 60, "cedar retires the old root", 0.2)


@nightly
def test_signer_misses_rotation(workspace: Workspace) -> None:
    """A signer and another host miss a rotation together. Both return, although they can also reach each other."""
    ash = Host(workspace, "ash").create_cluster("--lifetime", "20s")
    birch, cedar = (Host(workspace, name).join(ash) for name in ("birch", "cedar"))
    ash.add_signer(birch)
    for host in (cedar, birch):
        host.terminate()
        ash.forget(host)
    check("the signer birch" in ash.rotate(), "the rotation does not name the absent signer")
    ash.terminate()
    time.sleep(21)
    birch.start()
    cedar.start()
    wait_until(lambda: cedar.ca()["renewals"], 60, "cedar renews under the old root", 0.2)
    check_replication(ash.start(), birch, cedar)
    wait_until(lambda: birch.ca()["roots"] == cedar.ca()["roots"] == ash.ca()["roots"], 60, "both retire the old root", 0.2)
    ash.add_signer(birch)


def test_only_signer_is_rolled_back_past_a_rotation(workspace: Workspace) -> None:
    """It is locked out, and names the repair instead of advising to remove its peers."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash)
    ash.terminate()
    files = DiskSnapshot(ash)
    check_replication(ash.start(), birch)
    ash.rotate()
    key = shutil.copy(ash.directory / "ca_key.pem", workspace.directory)
    ash.terminate()
    files.roll_back()
    check(ash.start().client().request("GET", "/v1/ready").status == 503, "a host that is locked out is ready")
    advice = "run `patina ca add-signer` with the new root key"
    wait_until(lambda: advice in ash.cli("ca", "status", expect=None).stdout, 60, "ash names the repair", 0.5)
    check("gone for good" not in " ".join(ash.ca()["problems"]), "ash advises to remove its peers")
    birch.cli("ca", "add-signer", "birch", "--ca-key", key)
    check_replication(ash, birch)


@nightly
def test_cut_off_during_rotation(workspace: Workspace) -> None:
    """An ephemeral host that was suspended during a rotation returns without a restart."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash, "--ephemeral")
    birch.started_process.send_signal(signal.SIGSTOP)
    ash.rotate()
    birch.started_process.send_signal(signal.SIGCONT)
    check_replication(ash, birch)
    wait_until(lambda: birch.ca()["roots"] == ash.ca()["roots"], 60, "birch retires the old root", 0.2)


def test_rotation_with_a_clock_ahead(workspace: Workspace) -> None:
    """No host confirms a root that is not valid yet, joins go on, and the next run replaces that root."""
    ash = Host(workspace, "ash").create_cluster()
    clock = ["faketime", "-m", "--exclude-monotonic", "-f", "+3h", "env", "FAKETIME_FORCE_MONOTONIC_FIX=0"]
    said = run([*clock, ash.patina, "--config", ash.configuration, "ca", "rotate", "--timeout", "0"], expect=1).stderr
    check("not valid by its clock" in said and "2/4" not in said, f"the rotation got past its first step: {said}")
    early = ash.ca()["rotation"]["root"]
    birch = Host(workspace, "birch").join(ash)
    ash.rotate()
    check(early in birch.ca()["retired"], "the early root is not retired")
    check_replication(ash, birch)
