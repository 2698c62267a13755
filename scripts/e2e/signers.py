"""Signers, automatic renewal and the rotation of the CA (docs/guides/certificates.md)."""

import json
import socket
import ssl
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until


def status(agent: Agent) -> dict[str, Any]:
    return json.loads(agent.cli("ca", "status", "--json").stdout)


def issuer(agent: Agent) -> tuple[str, str | None]:
    certificate = status(agent)["certificates"][0]
    return certificate["root"], certificate["signer"]


def refused(agent: Agent, words: str, *arguments: str) -> None:
    said = agent.cli("ca", *arguments, expect=1).stderr
    check(words in said, f"`ca {' '.join(arguments)}` does not say {words!r}: {said}")


def served(agent: Agent, roots: str) -> dict[str, Any]:
    """The certificate of the HTTPS API, verified by OpenSSL."""
    with ssl.create_default_context(cadata=roots).wrap_socket(socket.socket(), server_hostname="127.0.0.1") as connection:
        connection.connect(("127.0.0.1", agent.api_port))
        return connection.getpeercert()


def test_renewal_and_rotation(workspace: Workspace) -> None:
    """A cluster with certificates from `patina tls` gets signers, loses its root key, and rotates its CA while a host is down."""
    ca = workspace.authority()
    old_root, root_key = (ca.directory / "ca_cert.pem").read_text(), ca.directory / "ca_key.pem"
    agents: list[Agent] = []
    for name in ("ash", "birch", "cedar"):
        agent = Agent(workspace, name, agents[:1], ca)
        (agent.directory / "ca_cert.pem").write_text(old_root)
        text = agent.configuration.read_text().replace(str(ca.directory), str(agent.directory))
        agent.configuration.write_text(text.replace("[gossip]\n", f'[gossip]\nhost_name = "{name}"\n'))
        agents.append(agent.start())
    workspace.wait_for_members(agents)
    ash, birch, cedar = agents
    before = status(cedar)["certificates"]

    refused(ash, "pass --ca-key", "add-signer")
    refused(ash, "there is no member 'oak'", "add-signer", "oak", "--ca-key", str(root_key))
    first = json.loads(ash.cli("ca", "add-signer", "--ca-key", root_key, "--lifetime", "1h", "--json").stdout)
    wait_until(lambda: all(issuer(agent)[1] == first["key"] for agent in agents), 10, "all hosts renew at the signer", pause=0.2)
    after = status(cedar)["certificates"]
    check_equal([each["key"] for each in after], [each["key"] for each in before], "the keys after a renewal")
    refused(birch, "is the last signer", "remove-signer", "ash")
    second = json.loads(ash.cli("ca", "add-signer", "birch", "--ca-key", root_key, "--json").stdout)
    check_equal(second["lifetime_secs"], 3600, "the lifetime of a further signer")
    wait_until(lambda: len(status(cedar)["signers"]) == 2, 10, "cedar learns of the second signer", pause=0.2)
    cedar.cli("ca", "remove-signer", "ash")
    wait_until(lambda: all(issuer(agent)[1] == second["key"] for agent in agents), 10, "all hosts renew at the other signer", pause=0.2)
    check_equal(list(ash.directory.glob("tls-*/*.key")), [], "the keys of a removed signer")

    # The rotation has no root key. It waits for a host that is down, and resumes when that host has restarted with HTTPS.
    cedar.terminate()
    refused(ash, "not a signer", "rotate")
    refused(birch, "cedar (it is down", "rotate", "--timeout", "1")
    check_equal(status(ash)["rotation"], None, "the rotation at a host that can ask no other member about the signer")
    files = {"cert_file": "server_cert.pem", "key_file": "server_key.pem", "ca_file": "ca_cert.pem"}
    tls = "".join(f'{key} = "{cedar.directory / file}"\n' for key, file in files.items())
    cedar.configuration.write_text(f"{cedar.configuration.read_text()}\n[api.tls]\n{tls}")
    cedar.start(wait=False)
    wait_until(lambda: cedar.cli("ca", "status", expect=None).returncode == 0, 20, "cedar starts", pause=0.2)
    wait_until(lambda: status(ash)["rotation"], 20, "ash accepts the new root", pause=0.2)
    refused(ash, "a rotation from birch is unfinished", "rotate", "--ca-key", str(root_key))
    rotation = json.loads(birch.cli("ca", "rotate", "--json", "--timeout", "30").stdout)
    for agent in agents:
        found = status(agent)
        check_equal([root["key"] for root in found["roots"]], [rotation["root"]], f"the roots of {agent.name}")
        check_equal({each["root"] for each in found["certificates"]}, {rotation["root"]}, f"the certificates of {agent.name}")
        check_equal(found["problems"], [], f"problems at {agent.name}")
    check(("IP Address", "127.0.0.1") in served(cedar, rotation["certificate"])["subjectAltName"], "the API's certificate lost its name")
    ash.client().execute(["INSERT INTO rows (id, node) VALUES (1, 'rotated')", []])
    wait_until(lambda: "rotated" in cedar.cli("query", "SELECT node FROM rows").stdout, 10, "a write replicates after the rotation")

    # The rotation has updated the files of its own host, and `ca install` updates those of another.
    refused(ash, "use the new key", "add-signer", "--ca-key", str(root_key))
    check("patina ca install" in cedar.cli("ca", "status").stdout, "nothing says that the configured files are outdated")
    cedar.cli("ca", "install")
    for agent in (birch, cedar):
        check_equal((agent.directory / "ca_cert.pem").read_text(), rotation["certificate"], f"the CA file of {agent.name}")
    check_equal(status(cedar)["outdated_files"], None, "the warning after `ca install`")
    birch.cli("ca", "add-signer", "cedar")

    # Removing a signer cancels the rotation that it began, and the next rotation drops its root.
    wait_until(lambda: status(cedar)["is_signer"], 10, "cedar becomes a signer", pause=0.2)
    cedar.cli("ca", "rotate", "--prepare", "--timeout", "30")
    birch.cli("ca", "remove-signer", "cedar")
    wait_until(lambda: all("was cancelled" in str(status(agent)["problems"]) for agent in agents), 10, "hosts cancel it", pause=0.2)
    refused(cedar, "not a signer", "rotate")
    rotation = json.loads(birch.cli("ca", "rotate", "--json", "--timeout", "30").stdout)
    check_equal([root["key"] for root in status(ash)["roots"]], [rotation["root"]], "the roots after a cancelled rotation")


def test_rotation_with_separate_api_certificate(workspace: Workspace) -> None:
    """A rotation does not retire the root of an HTTPS certificate that no signer renews."""
    ca = workspace.authority()
    agent, root_key, api = Agent(workspace, "ash", [], ca), ca.directory / "ca_key.pem", workspace.directory / "api"
    api.mkdir()
    ca.issue(api)
    tls = f'cert_file = "{api}/server_cert.pem"\nkey_file = "{api}/server_key.pem"\nca_file = "{ca.directory}/ca_cert.pem"\n'
    agent.configuration.write_text(f"{agent.configuration.read_text()}\n[api.tls]\n{tls}")
    agent.start(wait=False)
    wait_until(lambda: agent.cli("ca", "status", expect=None).returncode == 0, 20, "ash starts", pause=0.2)
    (api / "new_ca.pem").write_text(agent.cli("ca", "rotate", "--prepare", "--ca-key", root_key).stdout)
    rotate = ["ca", "rotate", "--ca-key", root_key, "--timeout", "1"]
    wait_until(lambda: "api.tls.cert_file" in agent.cli(*rotate, expect=1).stderr, 20, "the rotation waits for the API's certificate")
    new_root = ["--ca-cert", api / "new_ca.pem", "--ca-key", f"{root_key}.new"]
    agent.cli("tls", "server", "generate", "127.0.0.1", *new_root, "--out", api, "--force")
    agent.cli("reload")
    agent.cli("ca", "rotate", "--ca-key", root_key, "--timeout", "30")
    check_equal(agent.cli("query", "SELECT 1").stdout.strip(), "1", "a query over HTTPS after the rotation")
