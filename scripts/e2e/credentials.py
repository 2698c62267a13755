"""Every listener follows the lifecycle of certificates, roots and tokens (docs/guides/security.md)."""

import dataclasses
import json
import pathlib
import shutil

from join_tokens import JoiningAgent
from rejoining import create_token, found
from support import Client, Workspace, check, check_equal, free_ports, run, time_limit, wait_until


@dataclasses.dataclass(frozen=True)
class Credentials:
    token: str
    roots: pathlib.Path
    # The directory of a client certificate.
    client: pathlib.Path

    def file(self, kind: str) -> pathlib.Path:
        return next(self.client.glob(f"*_{kind}.pem"))


@dataclasses.dataclass(frozen=True)
class Listener:
    name: str
    has_tls: bool
    # The arguments of curl, or the port for psql.
    target: list[str] | int

    def accepts(self, given: Credentials) -> bool:
        certificate, key = given.file("cert"), given.file("key")
        if isinstance(self.target, int):
            login = f"host=127.0.0.1 port={self.target} user={given.token.partition('.')[0]} password={given.token}"
            tls = f"sslmode=verify-full sslrootcert={given.roots} sslcert={certificate} sslkey={key}"
            return run(["psql", "-XAtw", "-c", "SELECT 1", f"{login} {tls}"], expect=None).stdout == "1\n"
        options = ["--cacert", given.roots, "--cert", certificate, "--key", key, "--oauth2-bearer", given.token]
        return run(["curl", "-sf", "--noproxy", "*", *options, *self.target], expect=None).returncode == 0


class SecuredAgent(JoiningAgent):
    """An agent with every listener that takes a certificate or a named token."""

    def answers(self) -> bool:
        check(self.started_process.poll() is None, f"{self.name} has exited\n{self.log_end()}")
        return "agent ready" in self.log_text()

    def add_listeners(self) -> list[Listener]:
        def tls(folder: pathlib.Path) -> str:
            pair = f'cert_file = "{folder}/server_cert.pem", key_file = "{folder}/server_key.pem"'
            return f'tls = {{ {pair}, ca_file = "{folder}/ca_cert.pem", verify_client = true }}'

        socket, copies = self.directory / "api.sock", self.directory / "copies"
        copies.mkdir()
        for file in self.directory.glob("*.pem"):
            shutil.copy(file, copies)
        self.configure("api", tls(self.directory), f'uds_path = "{socket}"', f'tokens_file = "{self.directory}/tokens.toml"')
        listeners = [
            Listener("HTTPS", True, [f"https://127.0.0.1:{self.api_port}/v1/status"]),
            Listener("Unix socket", False, ["--unix-socket", str(socket), "http://localhost/v1/status"]),
            Listener("Consul", False, [f"http://127.0.0.1:{self.add_listener('api.consul', 'addr')}/v1/agent/services"]),
        ]
        sections = {"the host's files": tls(self.directory), "copies": tls(copies), "[api.tls]": ""}
        for (name, section), port in zip(sections.items(), free_ports(len(sections)), strict=True):
            self.configuration.write_text(f'{self.configuration.read_text()}\n[[api.pg]]\naddr = "127.0.0.1:{port}"\n{section}\n')
            listeners.append(Listener(f"PostgreSQL with {name}", True, port))
        return listeners


def issue_client(signer: JoiningAgent, name: str) -> pathlib.Path:
    """Returns a directory with a client certificate from the current root."""
    folder = signer.directory / name
    folder.mkdir()
    authority = ["--ca-cert", signer.directory / "ca_cert.pem", "--ca-key", signer.directory / "ca_key.pem"]
    run([signer.patina, "tls", "api-client", "generate", *authority], cwd=folder)
    (folder / "root.pem").write_bytes((signer.directory / "ca_cert.pem").read_bytes())
    return folder


def expect(listeners: list[Listener], given: Credentials, accepted: bool, what: str) -> None:
    for listener in listeners:
        verb = "accepts" if accepted else "refuses"
        wait_until(lambda each=listener: each.accepts(given) == accepted, 20, f"{listener.name} {verb} {what}", pause=0.3)


@time_limit(300)
def test_every_listener(workspace: Workspace) -> None:
    """Token overlaps, revocations, certificate renewal, a CA rotation and the expiry alert reach each listener."""
    signer, host = found(workspace, "signer", "--lifetime", "15s"), SecuredAgent(workspace, "host")
    check(host.join(create_token(signer)).get("changed"), "the host has not joined")
    listeners, metrics = host.add_listeners(), host.add_listener("telemetry.prometheus", "addr")
    encrypted, rights = [each for each in listeners if each.has_tls], ["--read", "*", "--administer"]
    client = issue_client(signer, "old")
    usual = Credentials(host.output("token", "create", "usual", *rights), client / "root.pem", client)
    host.start()
    expect(listeners, usual, True, "a token")

    for issuer, name, options in ((signer, "shared", ["--cluster"]), (host, "local", [])):
        old, new = (
            dataclasses.replace(usual, token=issuer.cli("token", *words, name, *options).stdout.strip())
            for words in (["create", *rights], ["rotate", "--overlap", "1d"]))
        expect(listeners, new, True, f"the new secret of {name}")
        expect(listeners, old, True, f"the old secret of {name}")
        issuer.cli("token", "revoke", name, *options, expect=None)
        for secret in (old, new):
            expect(listeners, secret, False, f"a revoked secret of {name}")

    is_valid = ["openssl", "x509", "-checkend", "0", "-in", host.directory / "server_cert.pem"]
    wait_until(lambda: run(is_valid, expect=None).returncode, 30, "the first certificate expires", pause=0.5)
    expect(encrypted, usual, True, "a client after the first certificate has expired")

    signer.cli("ca", "rotate", timeout=120)
    client = issue_client(signer, "new")
    rotated = Credentials(usual.token, client / "root.pem", client)
    expect(encrypted, dataclasses.replace(rotated, client=usual.client), False, "a client certificate from the retired root")
    expect(encrypted, rotated, True, "a client certificate from the new root")
    host.cli("ca", "install")
    check_equal((host.directory / "copies/ca_cert.pem").read_text(), rotated.roots.read_text(), "a listener's installed roots")

    signer.terminate()
    scrape = Client(metrics).request("GET", "/metrics").text
    for section in ("gossip", "api", "api.pg", "api.pg2"):
        check_equal(scrape.count(f'patina_certificate_days_left{{use="{section.replace(".", "_")}"}}'), 1, f"metrics of {section}")
        wait_until(
            lambda key=f"({section}.tls.cert_file)": key in str(json.loads(host.output("status", "--json"))["problems"]), 60,
            f"an expiry alert for {section}", pause=0.5)
