"""Revocations, a host's own removal and the cluster identity outlive restarts, restores and a full disk."""

import json
import pathlib

from cluster_tokens import QUERY, curl, host
from join_tokens import JoiningAgent
from reused_address import CALLED
from support import Agent, Workspace, check, check_equal, members_alive, wait_until

TIMEOUT = 60


def readiness(agent: Agent) -> str:
    answer = agent.client().request("GET", "/v1/ready")
    return "ready" if answer.status == 200 else "removed" if "was removed" in answer.text else "waiting"


def expect(state: str, *agents: Agent) -> None:
    wait_until(lambda: all(readiness(agent) == state for agent in agents), TIMEOUT, f"{[each.name for each in agents]} are {state}", 0.2)


def cluster(workspace: Workspace, *names: str) -> tuple[list[JoiningAgent], str]:
    """Running hosts, of which the first is the signer, and the token with which the others joined."""
    first, *others = hosts = [JoiningAgent(workspace, name) for name in names]
    first.cli("init", "cluster", first.address, *first.init_options)
    token = first.start().output("join-token", "create")
    for other in others:
        check_equal(other.join(token.encode()).get("changed"), True, f"whether {other.name} has joined")
        other.start()
    workspace.wait_for_members(hosts)
    expect("ready", *hosts)
    return hosts, token


def refusal(newcomer: JoiningAgent, token: str) -> str:
    result = newcomer.init_join(token.encode(), "--address", newcomer.address, "--timeout", "3")
    check(result.returncode != 0, f"{newcomer.name} was admitted")
    return result.stdout.decode()


def back_up(workspace: Workspace, agent: Agent) -> pathlib.Path:
    path = workspace.directory / "backup.db"
    agent.cli("backup", path)
    return path


def lose_database(agent: Agent) -> None:
    agent.kill()
    for path in agent.database.parent.glob(f"{agent.database.name}*"):
        path.unlink()


def remove(name: str, at: Agent) -> None:
    """The exit code is 1 while another dead host still counts as alive."""
    result = at.cli("cluster", "remove", name, "--force", "--wait", "0", expect=None)
    check("Removed" in result.stdout, result.stderr)


def test_removed_signer(workspace: Workspace) -> None:
    """Two hosts are removed while they are down. They do not form a second cluster, even once no member is left to refuse them."""
    (ash, birch, cedar), token = cluster(workspace, "ash", "birch", "cedar")
    for removed in (ash, cedar):
        removed.terminate()
    for removed in (ash, cedar):
        remove(removed.name, at=birch)
    expect("removed", ash.start())
    newcomer = JoiningAgent(workspace, "elm")
    check("ash was removed" in refusal(newcomer, token), "the cause is not named")
    check("no member has confirmed its credentials" in refusal(birch, token), "a removed host makes a member look locked out")
    expect("removed", cedar.start())
    for each in (ash, birch, cedar):
        each.terminate()
    for removed in (ash, cedar):
        check_equal(readiness(removed.start()), "removed", f"{removed.name} after a restart")
    check("ash was removed" in refusal(newcomer, token), "the cause is not named")
    for removed in (ash, cedar):
        check("run the command on a member" in removed.cli("token", "create", "web", "--cluster", expect=1).stderr, "a new token")


def test_newcomer_knows_revocations(workspace: Workspace) -> None:
    """A new host refuses a removed one although it has never synced."""
    (ash, birch), token = cluster(workspace, "ash", "birch")
    birch.terminate()
    remove("birch", at=ash)
    elm = JoiningAgent(workspace, "elm")
    elm.join(token.encode())
    ash.terminate()
    elm.edit(f":{ash.gossip_port}", f":{birch.gossip_port}")
    birch.start()
    elm.start()
    wait_until(lambda: "revoked" in elm.log_text(), TIMEOUT, "the new host refuses the removed one", 0.2)
    check_equal(readiness(elm), "waiting", "the new host, which has met only a removed one")
    elm.terminate()
    elm.edit(f":{birch.gossip_port}", f":{ash.gossip_port}")
    expect("ready", ash.start(), elm.start())


def test_removed_before_a_rotation(workspace: Workspace) -> None:
    """Two removed hosts that have also missed a CA rotation learn of their removal, and admit no host."""
    (ash, birch, cedar), token = cluster(workspace, "ash", "birch", "cedar")
    cedar.terminate()
    ash.cli("ca", "add-signer", "birch")
    wait_until(lambda: json.loads(birch.output("ca", "status", "--json"))["is_signer"], TIMEOUT, "birch is a signer", 0.2)
    ash.terminate()
    for removed in (ash, cedar):
        remove(removed.name, at=birch)
    birch.cli("ca", "rotate", timeout=120)
    expect("removed", ash.start(), cedar.start())
    check("ash was removed" in refusal(JoiningAgent(workspace, "elm"), token), "the cause is not named")
    check_equal(readiness(birch), "ready", "the remaining member")


def test_removed_by_a_cut_off_signer(workspace: Workspace) -> None:
    """The hosts that a cut-off signer has removed recover by removing it, and keep the certificates that it issued."""
    (ash, birch, cedar), _ = cluster(workspace, "ash", "birch", "cedar")
    for each in (birch, cedar):
        each.terminate()
    for each in (birch, cedar):
        remove(each.name, at=ash)
    expect("removed", birch.start(), cedar.start())
    wait_until(lambda: "Removed" in birch.output("cluster", "remove", "ash", "--force"), TIMEOUT, "the signer is removed", 0.5)
    expect("ready", birch, cedar)
    cedar.terminate()
    expect("ready", cedar.start())


def test_signer_without_peers(workspace: Workspace) -> None:
    """A signer admits no host until it has caught up, or its peers are removed. A removed machine then joins with a new key."""
    (ash, birch), token = cluster(workspace, "ash", "birch")
    birch.kill()
    ash.terminate()
    ash.start()
    check("has not caught up" in refusal(JoiningAgent(workspace, "elm"), token), "the cause is not named")
    remove("birch", at=ash)
    expect("removed", birch.start())
    birch.terminate()
    for path in list(birch.directory.rglob("*")):
        if path.is_file() and path.name != "denials-state.db":
            path.unlink()
    check_equal(birch.join(token.encode()).get("changed"), True, "whether the machine has joined again")
    expect("ready", ash, birch.start())


def test_signer_without_peers_repairs(workspace: Workspace) -> None:
    """A signer that has not caught up repairs an admitted host, although it has never seen that host as a member."""
    (ash, birch), token = cluster(workspace, "ash", "birch")
    elm = JoiningAgent(workspace, "elm")
    check_equal(elm.join(token.encode()).get("changed"), True, "whether elm has joined")
    query = "SELECT count(*), sum(key LIKE 'key/%') FROM __patina_cluster WHERE kind = 'admission'"
    wait_until(lambda: ash.client().query(query) == [[3, 1]], TIMEOUT, "the admissions are stored", 0.2)
    birch.kill()
    ash.terminate()
    ash.start()
    (elm.directory / "server_cert.pem").write_text("damaged")
    check_equal(elm.join(token.encode()).get("changed"), True, "whether elm was repaired")
    check_equal(readiness(ash), "waiting", "the signer's readiness")


def test_whole_cluster_restored(workspace: Workspace) -> None:
    """A host and a join token that were revoked after the backup stay revoked, also for a host that joins later."""
    (ash, birch), token = cluster(workspace, "ash", "birch")
    backup = back_up(workspace, ash)
    birch.terminate()
    remove("birch", at=ash)
    ash.cli("join-token", "revoke", token)
    lose_database(ash)
    ash.cli("restore", backup)
    birch.start()
    ash.start()
    elm = JoiningAgent(workspace, "elm")
    check("join_token_revoked" in refusal(elm, token), "the cause is not named")
    expect("removed", birch)
    expect("ready", ash)
    check_equal(elm.join(ash.output("join-token", "create").encode()).get("changed"), True, "whether a new token works")
    expect("ready", elm.start())
    check_equal([each["host"] for each in json.loads(elm.output("cluster", "removed", "--json"))["hosts"]], ["birch"], "the removals")
    check("revoked" in elm.output("join-token", "list"), "the new host lacks the token's revocation")


def create_token(agent: Agent, name: str) -> str:
    wait_until(lambda: agent.cli("token", "list", "--cluster", expect=None).returncode == 0, TIMEOUT, "the admin socket", 0.2)
    return agent.cli("token", "create", name, "--cluster", "--read", "rows").stdout.strip()


def accepts(workspace: Workspace, agent: Agent, token: str) -> bool:
    return bool(curl(workspace, agent.api_port, token).ask(*QUERY)[0] == 200)


def test_api_tokens(workspace: Workspace) -> None:
    """A restore brings back neither a revoked nor a replaced secret. A damaged denial file is not taken for an empty one."""
    ash = host(workspace, "ash", []).start()
    tokens = [create_token(ash, name) for name in ("revoked", "rotated", "kept")]
    backup = back_up(workspace, ash)
    ash.cli("token", "revoke", "revoked")
    ash.cli("token", "rotate", "rotated", "--overlap", "0s")
    ash.kill()
    ash.cli("restore", backup)
    ash.start()
    check_equal([accepts(workspace, ash, token) for token in tokens], [False, False, True], "the first requests")
    check(accepts(workspace, ash, create_token(ash, "revoked")), "the name cannot be used again")
    ash.terminate()
    file = ash.directory / "denials-patina.db"
    file.write_bytes(file.read_bytes()[:-1])
    result = ash.cli("agent", expect=None)
    check(result.returncode != 0 and f"cannot read {file}" in result.stdout + result.stderr, result.stderr)


def test_full_disk(workspace: Workspace) -> None:
    """A host that cannot store a revocation obeys it, and still does not confirm it."""
    ca = workspace.authority()
    ash = Agent(workspace, "ash", [], ca)
    birch, cedar = (Agent(workspace, name, [ash], ca) for name in ("birch", "cedar"))
    birch.configure("api", "require_token = true")
    letters = birch.refusing()
    for each in (ash, birch, cedar):
        each.start()
    wait_until(lambda: members_alive(ash) == 3, TIMEOUT, "the cluster has formed", 0.2)
    token, address = create_token(ash, "web"), f"127.0.0.1:{cedar.gossip_port}"
    wait_until(lambda: accepts(workspace, birch, token) and address in str(birch.members()), TIMEOUT, "birch knows both", 0.2)
    letters.write_text("d")
    ash.client().execute("INSERT INTO rows (id) VALUES (1)")
    ash.cli("token", "revoke", "web", expect=1)
    wait_until(lambda: not accepts(workspace, birch, token), TIMEOUT, "the token is refused", 0.2)
    remove(address, at=ash)
    wait_until(lambda: address not in str(birch.members()), TIMEOUT, "cedar is dropped", 0.2)
    letters.write_text("")
    file = birch.directory / "denials-patina.db"
    wait_until(lambda: b"revoked/" in file.read_bytes() and b"revocation" in file.read_bytes(), TIMEOUT, "the denials are saved", 0.2)


def test_cluster_identity(workspace: Workspace) -> None:
    """A restored host whose peers are down stays apart from another cluster that remembers its address."""
    caller, gone = workspace.cluster(2)
    gone.kill()
    caller.terminate()
    restored = Agent(workspace, "restored")
    restored.gossip_port = gone.gossip_port
    restored.write_configuration([], None)
    peer = Agent(workspace, "peer", [restored])
    workspace.wait_for_members([restored.start(), peer.start()])
    backup = back_up(workspace, restored)
    for each in (peer, restored):
        each.terminate()
    restored.cli("restore", backup)
    restored.start()
    caller.start()
    wait_until(lambda: CALLED in restored.log_text() or members_alive(caller) > 1, TIMEOUT, "the address is called", 0.2)
    check(members_alive(caller) < 2, "the clusters have merged")
    workspace.wait_for_members([restored, peer.start()])
