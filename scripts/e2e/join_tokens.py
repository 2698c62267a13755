"""Hosts join with tokens: what they get, and why a token is refused."""

import json
import pathlib
import subprocess

from support import InitAgent, Workspace, check, check_equal, wait_until


class JoiningAgent(InitAgent):
    """An agent that founds or joins a cluster under the name localhost."""

    def __init__(self, workspace: Workspace, name: str) -> None:
        super().__init__(workspace, name)
        self.address = f"localhost:{self.gossip_port}"
        self.init_options = ["--host-name", name, "--api-addr", f"localhost:{self.api_port}", "--json"]

    def answers(self) -> bool:
        """The HTTP API responds before the admin socket does."""
        return super().answers() and "agent ready" in self.log_text()

    def output(self, *arguments: str) -> str:
        return self.cli(*arguments, expect=None).stdout.strip()

    def init_join(self, text: bytes, *arguments: str) -> subprocess.CompletedProcess[bytes]:
        command = [self.patina, "--config", self.configuration, "init", "join", *self.init_options, *arguments]
        return subprocess.run(command, input=text, capture_output=True, check=False, timeout=120)

    def join(self, text: bytes, *arguments: str) -> dict[str, object]:
        return dict(json.loads(self.init_join(text, "--address", self.address, *arguments).stdout))


def contents(folder: pathlib.Path) -> bytes:
    return b"".join(path.read_bytes() for path in sorted(folder.rglob("*")) if path.is_file())


def test_invitations_need_no_records(workspace: Workspace) -> None:
    """An invited host renews at the first signer, and the cluster has no record that would keep an older release from becoming ready."""
    first, second = JoiningAgent(workspace, "first"), JoiningAgent(workspace, "second")
    first.cli("init", "cluster", first.address, *first.init_options)
    invitation = first.output("init", "invite", f"127.0.0.1:{second.gossip_port}")
    second.init_join(invitation.encode()).check_returncode()
    first.start()
    second.start()
    wait_until(lambda: json.loads(second.output("ca", "status", "--json"))["renewals"], 20, "the invited host renews", pause=0.2)
    check_equal(first.output("query", "SELECT count(*) FROM sqlite_schema WHERE name = '__patina_cluster'"), "0", "tables of records")


def test_join_tokens(workspace: Workspace) -> None:
    """A pasted token gives a host the schema and the settings. Used, revoked, expired and foreign tokens are refused with their cause."""
    first, second, third, other = (JoiningAgent(workspace, name) for name in ("first", "second", "third", "other"))
    for host in (first, other):
        host.cli("init", "cluster", host.address, *host.init_options)
    (first.directory / "schema/notes.sql").write_text("CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT);")
    first.configure("gossip", "cluster_id = 7")
    first.start()
    other.start()
    first.output("exec", "INSERT INTO notes VALUES (1, 'hello')")
    brief, single, revoked = (first.output("join-token", "create", *more) for more in (["--ttl", "1s"], ["--single-use"], []))

    pasted = "\ufeff" + "\r\n".join(single[start:start + 40] for start in range(0, len(single), 40)) + "\r\n"
    check_equal(second.join(pasted.encode(), "--region", "ams").get("changed"), True, "whether the host was set up")
    before = contents(second.directory)
    check_equal((second.join(single.encode()).get("changed"), contents(second.directory) == before), (False, True), "a second run")
    second.start()
    wait_until(lambda: "hello" in second.output("query", "SELECT * FROM notes"), 30, "the new host has the row", pause=0.1)
    check("ams" in first.output("status"), "the region is not set")

    second.cli("join-token", "revoke", revoked)
    wait_until(lambda: "expired" in first.output("join-token", "list"), 10, "the brief token expires", pause=0.1)
    for token, code in ((single, "used"), (revoked, "revoked"), (brief, "expired"), (single[:-1], "malformed")):
        check_equal(third.join(token.encode()).get("code"), f"join_token_{code}", "the refusal")
        check(not third.directory.exists(), f"a {code} token leaves files")
    foreign = other.output("join-token", "create")
    check_equal(second.join(foreign.encode()).get("code"), "join_token_foreign", "the refusal of another cluster's token")

    reusable = second.cli("join-token", "create", "--ephemeral").stdout.strip()
    joined = third.join(b"", "--token", reusable)
    check(joined.get("changed") is True, f"a token from a host that is no signer does not work: {joined}")
    check("ephemeral = true" in (third.directory / "config.toml").read_text(), "the host is not ephemeral")
    written = b"".join(contents(host.directory) + host.log.read_bytes() for host in (first, second))
    check(reusable[40:80].encode() not in written, "the token is stored or logged")

    # A token pins a CA that two rotations have since retired.
    late = JoiningAgent(workspace, "late")
    for _ in range(2):
        other.cli("ca", "rotate")
    check_equal(late.join(foreign.encode()).get("changed"), True, "whether a token from before the rotations works")
