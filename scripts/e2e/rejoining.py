"""`patina init join` on a host that is already set up (docs/guides/hosts.md)."""

import json
import shutil
import signal
import time

from denials import expect
from join_tokens import JoiningAgent
from support import SCHEMA, Workspace, check, check_equal, run, time_limit, wait_until


def found(workspace: Workspace, name: str, *options: str) -> JoiningAgent:
    host = JoiningAgent(workspace, name)
    host.cli("init", "cluster", host.address, *host.init_options, *options)
    (host.directory / "schema/schema.sql").write_text(SCHEMA)
    return host.start()


def create_token(host: JoiningAgent, *options: str) -> bytes:
    return host.cli("join-token", "create", *options).stdout.encode()


def token_count(host: JoiningAgent) -> int:
    return len(json.loads(host.output("join-token", "list", "--json"))["tokens"])


def files(host: JoiningAgent) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in host.directory.iterdir() if path.is_file()}


def join(host: JoiningAgent, token: bytes, *options: str) -> None:
    """Joins or repairs a host, and checks that a second run changes nothing."""
    result = host.join(token, *options)
    check(result.get("changed"), f"{host.name} got no credentials: {result}")
    before, result = files(host), host.join(token, *options)
    check(result.get("changed") is False and files(host) == before, f"a second run on {host.name}: {result}")


def refuse(host: JoiningAgent, token: bytes, code: str, *options: str) -> None:
    before, done = files(host), host.init_join(token, "--address", host.address, *options)
    check(done.returncode == 1 and f'"{code}"'.encode() in done.stdout, f"{host.name} was not refused with {code}: {done.stdout!r}")
    check(files(host) == before, f"the refusal {code} changed files")


def write(host: JoiningAgent, row: int) -> None:
    host.client().execute(["INSERT INTO rows (id) VALUES (?)", [row]])


def wait_for_row(host: JoiningAgent, row: int) -> None:
    wait_until(lambda: host.client().query(["SELECT id FROM rows WHERE id = ?", [row]]), 60, f"{host.name} has row {row}", pause=0.2)


@time_limit(240)
def test_missed_rotations(workspace: Workspace) -> None:
    """A host that has missed two rotations gets back in with its key and its unsent write, and only into its own cluster."""
    first, other, host = found(workspace, "first"), found(workspace, "other"), JoiningAgent(workspace, "host")
    old = create_token(first, "--ephemeral")
    join(host, old)
    write(first, 1)
    wait_for_row(host.start(), 1)
    wait_until((host.directory / "data/tls-state.db/ca_state").exists, 60, "the host knows the signer")
    first.cli("join-token", "revoke", old.decode().strip())
    check_equal(host.join(old).get("changed"), False, "whether a working host with a revoked token was changed")
    host.terminate()
    first.started_process.send_signal(signal.SIGSTOP)
    write(host.start(), 2)
    refuse(host, old, "unavailable", "--timeout", "0")
    host.terminate()
    first.started_process.send_signal(signal.SIGCONT)
    for _ in range(2):
        first.cli("ca", "rotate", timeout=120)

    # Trusting another cluster's CA does not make the host one of its members.
    roots, clients = host.directory / "ca_cert.pem", host.directory / "clients.pem"
    unrelated, foreign = files(other)["ca_cert.pem"], create_token(other, "--single-use")
    refuse(host, foreign, "join_token_foreign")
    shutil.copy(roots, clients)
    roots.write_bytes(roots.read_bytes() + unrelated)
    refuse(host, foreign, "join_token_foreign")
    refuse(host, old, "join_token_revoked")

    host.add_listener("api.pg", "addr")
    pair = [f'{kind}_file = "{host.directory}/server_{kind}.pem"' for kind in ("cert", "key")]
    host.configure("api.pg.tls", *pair, f'ca_file = "{clients}"')
    before, current = files(host), files(first)["ca_cert.pem"]
    join(host, create_token(first, "--single-use"))
    changed = sorted(name for name, content in files(host).items() if content != before.get(name))
    check_equal(changed, ["ca_cert.pem", "clients.pem", "server_cert.pem"], "the changed files")
    check_equal((roots.read_bytes(), clients.read_bytes()), (unrelated + current, current), "the trusted roots")
    check_equal(first.client().query("SELECT id FROM rows"), [[1]], "the cluster's rows before the host returns")
    host.start()
    wait_for_row(first, 2)

    host.terminate()
    for name in files(host):
        (host.directory / name).unlink()
    refuse(host, foreign, "join_token_foreign")
    join(host, create_token(first))
    join(JoiningAgent(workspace, "newcomer"), foreign)


@time_limit(240)
def test_damaged_credentials(workspace: Workspace) -> None:
    """An expired certificate without a state directory, lost files and a new address are repaired. A removed host is not."""
    first, host = found(workspace, "first", "--lifetime", "10s"), JoiningAgent(workspace, "host")
    token, certificate = create_token(first), host.directory / "server_cert.pem"
    check(host.join(token, "--name", "db.example").get("changed"), "the host has not joined")
    first.cli("ca", "add-signer", "--lifetime", "1d")
    shutil.rmtree(host.directory / "data")
    host.edit(f'bootstrap = ["127.0.0.1:{first.gossip_port}"]', "bootstrap = []")
    wait_until(lambda: run(["openssl", "x509", "-checkend", "0", "-in", certificate], expect=None).returncode, 30, "expiry", pause=0.5)
    # Peers still accept a certificate during the second in which it expires.
    time.sleep(1)
    configured = host.configuration.read_text()
    host.configure("gossip", "cluster_id = 7")
    refuse(host, token, "join_token_foreign")
    host.configuration.write_text(configured)
    join(host, token)

    (host.directory / "server_key.pem").unlink()
    join(host, token)
    check_equal((host.directory / "server_key.pem").stat().st_mode & 0o777, 0o600, "the mode of the new key")
    host.edit(f"127.0.0.1:{host.gossip_port}", f"127.0.0.2:{host.gossip_port}")
    join(host, token)
    names = run(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", certificate]).stdout
    check("db.example" in names and "127.0.0.2" in names, f"the certificate has {names}")
    certificate.write_text("damaged")
    join(host, token)
    write(host.start(), 1)
    wait_for_row(first, 1)

    host.terminate()
    first.cli("cluster", "remove", "host", "--force")
    refuse(host, token, "host_removed")
    certificate.unlink()
    refuse(host, token, "host_removed")


def test_admission_cannot_be_stored(workspace: Workspace) -> None:
    """A signer that cannot store an admission grants no join, because a crash would lock the new host out."""
    first, host = found(workspace, "first"), JoiningAgent(workspace, "host")
    token, register = create_token(first, "--single-use"), first.directory / "data/tls-state.db/admissions"
    wait_until(register.exists, 60, "the signer has stored its register")
    first.terminate()
    register.unlink()
    register.mkdir()
    expect("ready", first.start())
    check_equal(host.join(token, "--timeout", "2").get("code"), "unavailable", "the refusal")
    register.rmdir()
    join(host, token)


@time_limit(240)
def test_removed_signer(workspace: Workspace) -> None:
    """A host whose token names a removed signer first, which runs again, joins the real cluster."""
    first, second, host = found(workspace, "first"), JoiningAgent(workspace, "second"), JoiningAgent(workspace, "host")
    join(second, create_token(first))
    workspace.wait_for_members([first, second.start()])
    wait_until(lambda: first.cli("ca", "add-signer", "second", expect=None).returncode == 0, 60, "a second signer", pause=0.5)
    token = create_token(first)
    # A signer that has never caught up admits no host, and it must know the token.
    expect("ready", second)
    wait_until(lambda: token_count(second) == 2, 60, "the second signer has both tokens", pause=0.2)
    first.kill()
    second.cli("cluster", "remove", "first", "--force")
    first.start()
    join(host, token)
    write(host.start(), 1)
    wait_for_row(second, 1)


def test_short_lifetime(workspace: Workspace) -> None:
    """A lifetime without a unit means seconds, so `init cluster` warns about one that was probably meant in days."""
    for lifetime, warns in (("90", True), ("90d", False)):
        host = JoiningAgent(workspace, f"host-{lifetime}")
        said = host.cli("init", "cluster", host.address, *host.init_options, "--lifetime", lifetime).stderr
        check(("valid for only" in said) == warns, said)
