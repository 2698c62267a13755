"""Signers and removals that act on outdated knowledge (docs/guides/hosts.md). Each test waits for periodic work, so they are nightly."""

import json

from admissions import Host, check_replication
from denials import TIMEOUT, back_up, cluster, expect, refusal, remove
from join_tokens import JoiningAgent
from support import Workspace, check, check_equal, free_ports, nightly, wait_until


@nightly
def test_restored_first_host(workspace: Workspace) -> None:
    """The first host becomes ready without peers after a restore, but admits no host until it has met one."""
    (ash, birch), token = cluster(workspace, "ash", "birch")
    register = ash.database.parent / "tls-state.db" / "admissions"
    wait_until(lambda: b"birch" in register.read_bytes(), TIMEOUT, "ash registers birch", 0.2)
    backup = back_up(workspace, ash)
    ash.terminate()
    birch.cli("join-token", "revoke", token, expect=None)
    birch.terminate()
    ash.cli("restore", backup)
    expect("ready", ash.start())
    elm = JoiningAgent(workspace, "elm")
    check("such as birch" in refusal(elm, token), "the missing peer is not named")
    birch.start()
    wait_until(lambda: "join_token_revoked" in refusal(elm, token), TIMEOUT, "ash learns of the revocation")
    check_equal(elm.join(ash.output("join-token", "create").encode()).get("changed"), True, "whether a new token admits elm")


@nightly
def test_host_of_a_removed_signer(workspace: Workspace) -> None:
    """A host that only the removed signer knew learns that its certificate is revoked, although it still reaches that signer."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash)
    ash.add_signer(birch)
    birch.terminate()
    ash.forget(birch)
    cedar = Host(workspace, "cedar").join(ash)
    cedar.wait_for_admissions(3)
    ash.kill()
    cedar.terminate()
    remove("ash", at=birch.start())
    expect("removed", ash.start(), cedar.start())


@nightly
def test_signer_with_a_new_key_and_address(workspace: Workspace) -> None:
    """It stays a signer, and a host that never saw its first key revokes that key and its intermediate CA."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash)
    ash.add_signer(birch)
    ash.wait_for_admissions(2)
    key, address = birch.ca()["certificates"][0]["key"], birch.address
    birch.terminate()
    (birch.gossip_port,) = free_ports(1)
    birch.edit(address, birch.address)
    birch.init("renew", pasted=ash.cli("init", "invite", birch.address).stdout)
    check_replication(ash, birch.start())
    wait_until(lambda: [each["state"] for each in ash.ca()["signers"]] == ["alive"] * 2, TIMEOUT, "birch is found as a signer", 0.2)
    cedar = Host(workspace, "cedar").join(ash)
    cedar.wait_for_admissions(3)
    birch.terminate()
    remove("birch", at=cedar)
    revoked = json.dumps(cedar.client().query("SELECT key FROM __patina_cluster WHERE kind = 'revocation'"))
    check(key in revoked, f"the first key {key} is not among {revoked}")
    wait_until(lambda: [each["host"] for each in ash.ca()["signers"]] == ["ash"], TIMEOUT, "birch is no signer", 0.2)


@nightly
def test_reinstalled_signer(workspace: Workspace) -> None:
    """With a new database too, its removal revokes the intermediate CA, and names the earlier installation, whose key stays valid."""
    ash = Host(workspace, "ash").create_cluster()
    birch = Host(workspace, "birch").join(ash)
    ash.add_signer(birch)
    ash.wait_for_admissions(2)

    def signer() -> str | None:
        return next((each["actor"] for each in ash.ca()["signers"] if each["host"] == "birch" and each["state"] == "alive"), None)

    earlier, address, backup = wait_until(signer, TIMEOUT, "birch is a signer"), birch.address, back_up(workspace, birch)
    birch.terminate()
    birch.cli("restore", backup)
    (birch.gossip_port,) = free_ports(1)
    birch.edit(address, birch.address)
    birch.init("renew", pasted=ash.cli("init", "invite", birch.address).stdout)
    check_replication(ash, birch.start())
    later = wait_until(signer, TIMEOUT, "birch is found as a signer", 0.2)
    birch.kill()
    result = json.loads(ash.cli("cluster", "remove", later, "--force", "--json").stdout)
    check_equal((result["revoked_signer"], result["namesakes"]), (True, [earlier]), "the revoked signer and the namesakes")
