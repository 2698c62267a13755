"""What a host may do before it has caught up, and after its removal (docs/guides/availability.md, "What a host may do")."""

import json
import signal
import threading

from support import Agent, Client, DiskSnapshot, InitAgent, Workspace, check, check_equal, nightly, wait_until

TIMEOUT = 60


def named(workspace: Workspace, name: str, *peers: Agent) -> Agent:
    return Agent(workspace, name, peers, lines=f'host_name = "{name}"')


def ready(*hosts: Agent) -> None:
    for host in hosts:
        wait_until(lambda host=host: host.client().request("GET", "/v1/ready").status == 200, TIMEOUT, f"{host.name} is ready")


def snapshot(host: Agent) -> DiskSnapshot:
    host.terminate()
    return DiskSnapshot(host)


def await_status(host: Agent, text: str) -> None:
    wait_until(lambda: text in " ".join(host.cli("status", expect=None).stdout.split()), TIMEOUT, f"{host.name} reports '{text}'", 0.3)


def test_write_after_a_rollback(workspace: Workspace) -> None:
    """The first write after a disk rollback wins over the writes that the host had lost."""
    ash = named(workspace, "ash").start()
    birch = named(workspace, "birch", ash).start()
    birch.client().execute("INSERT INTO rows (id, number) VALUES (1, 0)")
    files = snapshot(birch)
    birch.start()
    for number in range(1, 4):
        birch.client().execute(f"UPDATE rows SET number = {number}")
    birch.terminate()
    files.roll_back()
    # The peer answers only after the write has arrived.
    ash.started_process.send_signal(signal.SIGSTOP)
    birch.start()
    threading.Timer(0.5, ash.started_process.send_signal, [signal.SIGCONT]).start()
    birch.client().execute("UPDATE rows SET number = 99")
    ready(birch)
    for host in (ash, birch):
        wait_until(lambda host=host: host.client().scalar("SELECT number FROM rows") == 99, 20, f"{host.name} has the last write")


def test_hosts_that_start_together(workspace: Workspace) -> None:
    """Two hosts that were rolled back meet each other first, and still wait for the one that kept running."""
    ash = named(workspace, "ash").start()
    birch = named(workspace, "birch", ash).start()
    cedar = named(workspace, "cedar", birch).start()
    workspace.wait_for_members([ash, birch, cedar])
    ready(birch, cedar)
    birch.client().execute("INSERT INTO rows (id, number) VALUES (1, 0)")
    disks = [snapshot(birch), snapshot(cedar)]
    ready(birch.start())
    for number in range(1, 4):
        birch.client().execute(f"UPDATE rows SET number = {number}")
    birch.terminate()
    for files in disks:
        files.roll_back()
    ash.started_process.send_signal(signal.SIGSTOP)
    birch.start(wait=False)
    cedar.start()
    wait_until(birch.answers, TIMEOUT, "birch answers")
    threading.Timer(1, ash.started_process.send_signal, [signal.SIGCONT]).start()
    ready(birch)
    check_equal(birch.client().scalar("SELECT number FROM rows"), 3, "the value at the ready host")


def test_revoked_token(workspace: Workspace) -> None:
    """A token that was revoked while a host was down does not work at its start, and one that is valid does."""
    ash = named(workspace, "ash")
    birch = named(workspace, "birch", ash)
    consul = birch.add_listener("api.consul", "addr")
    for host in (ash, birch):
        host.configure("api", "require_token = true")
        host.start()
    wait_until(lambda: len(ash.members()) >= 1 and "caught up" in birch.log_text(), TIMEOUT, "birch catches up")
    tokens = {name: ash.cli("token", "create", name, "--cluster", "--read", "*").stdout.strip() for name in ("old", "new")}
    birch.terminate()
    ash.cli("token", "revoke", "old", "--cluster", expect=None)
    ash.started_process.send_signal(signal.SIGSTOP)
    birch.start()
    statuses = {}

    def ask(name: str, port: int, path: str) -> None:
        connection = Client(port).connection
        connection.request("GET", path, headers={"authorization": f"Bearer {tokens[name]}"})
        statuses[name, path] = connection.getresponse().status

    targets = ((birch.api_port, "/v1/health"), (consul, "/v1/agent/services"))
    threads = [threading.Thread(target=ask, args=(name, *target)) for name in tokens for target in targets]
    threads.append(threading.Timer(0.5, ash.started_process.send_signal, [signal.SIGCONT]))
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    refused = {key for key, status in statuses.items() if status != 200}
    check_equal((len(statuses), refused), (4, {("old", path) for _, path in targets}), "the requests, and the refused ones")


def test_lost_secret(workspace: Workspace) -> None:
    """After a restore from before a rotation, the status names the token that has no secret left."""
    host, backup = named(workspace, "ash"), workspace.directory / "backup.db"
    host.configure("api", "require_token = true")
    host.start()
    wait_until(lambda: "agent ready" in host.log_text(), TIMEOUT, "the admin socket opens")
    host.cli("token", "create", "web", "--cluster", "--read", "*")
    host.cli("backup", backup)
    host.cli("token", "rotate", "web", "--cluster", "--overlap", "0s")
    host.terminate()
    host.cli("restore", backup)
    await_status(host.start(), "the token web was rotated, but the cluster lacks its new secret")


def test_stranger_at_the_address(workspace: Workspace) -> None:
    """A failed host stays a problem when a host of another name takes its address."""
    def check_code() -> int:
        return ash.cli("status", "--check", expect=None).returncode

    ash = named(workspace, "ash").start()
    birch = named(workspace, "birch", ash).start()
    workspace.wait_for_members([ash, birch])
    ready(birch)
    birch.kill()
    wait_until(lambda: check_code() != 0, TIMEOUT, "ash reports the failure", 0.3)
    cedar = named(workspace, "cedar", ash)
    cedar.edit(f":{cedar.gossip_port}", f":{birch.gossip_port}")
    ready(cedar.start())
    await_status(ash, "cedar")
    check(check_code() != 0, "the failure is no longer reported")


def cluster(workspace: Workspace, *names: str) -> tuple[list[InitAgent], str]:
    """Running hosts with certificates, of which the first is the signer, and their join token."""
    first, *others = hosts = [InitAgent(workspace, name) for name in names]
    first.cli("init", "cluster", f"127.0.0.1:{first.gossip_port}", "--host-name", first.name, "--api-addr", f"127.0.0.1:{first.api_port}")
    (first.directory / "schema/notes.sql").write_text("CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY);")
    first.start()
    wait_until(lambda: "agent ready" in first.log_text(), TIMEOUT, "the admin socket opens")
    token = first.cli("join-token", "create").stdout.strip()
    for other in others:
        check_equal(join(other, token).get("changed"), True, f"whether {other.name} has joined")
        other.start()
    workspace.wait_for_members(hosts)
    ready(*hosts)
    return hosts, token


def join(host: InitAgent, token: str) -> dict[str, object]:
    options = ["--address", f"127.0.0.1:{host.gossip_port}", "--host-name", host.name, "--api-addr", f"127.0.0.1:{host.api_port}"]
    return dict(json.loads(host.cli("init", "join", "--token", token, *options, "--timeout", "3", "--json", expect=None).stdout))


def test_removed_host(workspace: Workspace) -> None:
    """A host that a member has refused accepts no write, and is no evidence for a member that missed its removal."""
    (ash, birch, cedar), _ = cluster(workspace, "ash", "birch", "cedar")
    cedar.client().execute("INSERT INTO notes VALUES (1)")
    for host in (cedar, birch):
        host.terminate()
    ash.cli("cluster", "remove", "cedar", "--force", "--wait", "0", expect=None)
    consul = cedar.add_listener("api.consul", "addr")
    cedar.start()
    wait_until(lambda: "was removed" in cedar.client().request("GET", "/v1/ready").text, TIMEOUT, "cedar learns of its removal")
    ash.terminate()
    for answer in (
        cedar.client().request("POST", "/v1/transactions", '["DELETE FROM notes"]'),
        Client(consul).request("PUT", "/v1/catalog/register", '{"Node": "mail", "Address": "192.0.2.1"}'),
        Client(consul).request("POST", "/v1/query", '{"Name": "web", "Service": {"Service": "web"}}'),
    ):
        check(answer.status != 200 and "was removed" in answer.text, answer.text)
    check_equal(cedar.client().scalar("SELECT count(*) FROM notes"), 1, "the rows that cedar still serves")
    birch.start().client(timeout=15).execute("INSERT INTO notes VALUES (2)")
    check_equal(birch.client().request("GET", "/v1/ready").status, 503, "birch's readiness once it has given up waiting")


@nightly
def test_empty_peer(workspace: Workspace) -> None:
    """A rolled-back signer that meets only an empty host is unready, admits nobody, says so, and later learns that the token is revoked."""
    (ash, birch, cedar), token = cluster(workspace, "ash", "birch", "cedar")
    files = snapshot(ash)
    ready(ash.start())
    ash.cli("join-token", "revoke", token)
    for host in (ash, birch, cedar):
        host.terminate()
    files.roll_back()
    for path in birch.database.parent.glob("*state.db*"):
        if path.is_file():
            path.unlink()
    ash.start()
    birch.start()
    workspace.wait_for_members([ash, birch])
    await_status(ash, "this signer has not caught up")
    birch.terminate()
    birch.start()
    workspace.wait_for_members([ash, birch])
    elm = InitAgent(workspace, "elm")
    check_equal(join(elm, token).get("changed"), None, "whether elm was admitted")
    check_equal([host.client().request("GET", "/v1/ready").status for host in (ash, birch)], [503, 503], "the readiness")
    cedar.start()
    ready(ash, birch)
    wait_until(lambda: join(elm, token).get("code") == "join_token_revoked", TIMEOUT, "ash learns of the revocation")
