"""Patina issues only certificates that the constraints of an operator's own CA allow. OpenSSL makes the CAs and judges the results."""

import json
import pathlib
import shutil
import subprocess
from typing import Any, Self

from support import InitAgent, Workspace, check, check_equal, run, wait_until

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
CA = "basicConstraints=critical,CA:TRUE"
NETWORK = "permitted;IP:127.0.0.0/255.255.255.192"
MEMBER_NAME = "member.patina.internal"


def make_ca(folder: pathlib.Path, *extensions: str, issuer: pathlib.Path | None = None, clock: str = "+0") -> pathlib.Path:
    """Writes ca_cert.pem, named after the folder. An existing ca_key.pem is kept, so a second call reissues the CA."""
    folder.mkdir(exist_ok=True)
    key = ["-key", "ca_key.pem"] if (folder / "ca_key.pem").exists() else [*NEW_KEY, "-keyout", "ca_key.pem"]
    signing = ["-CA", issuer / "ca_cert.pem", "-CAkey", issuer / "ca_key.pem"] if issuer else []
    given = {extension.partition("=")[0]: extension for extension in (CA, "subjectKeyIdentifier=hash", *extensions)}
    added = [word for extension in given.values() for word in ("-addext", extension)]
    run(["faketime", "-f", clock, "openssl", "req", "-x509", "-config", "/dev/null", "-days", "800", "-subj", f"/CN={folder.name}", *key,
         *signing, *added, "-out", "ca_cert.pem"], cwd=folder)
    return folder


def constraints(*subtrees: str) -> str:
    return f"nameConstraints=critical,{','.join(subtrees)}"


def openssl_accepts(chain: pathlib.Path, root: pathlib.Path) -> bool:
    verify = ["openssl", "verify", "-no-CApath", "-no-CAstore", "-CAfile", root / "ca_cert.pem", "-untrusted", chain]
    return all(run([*verify, "-purpose", purpose, chain], expect=None).returncode == 0 for purpose in ("sslserver", "sslclient"))


def check_refused(done: subprocess.CompletedProcess[str], *causes: str) -> None:
    check(done.returncode != 0, f"{done.args} succeeded, but should have named {causes}")
    check(all(cause in done.stderr for cause in causes), f"{done.args} does not name {causes}: {done.stderr}")


class ConstrainedAgent(InitAgent):
    """An agent whose root CA the test supplies."""

    def __init__(self, workspace: Workspace, name: str) -> None:
        super().__init__(workspace, name)
        self.init_options = ["--host-name", name, "--api-addr", f"127.0.0.1:{self.api_port}"]
        self.certificate = self.directory / "server_cert.pem"

    def answers(self) -> bool:
        """The HTTP API responds before the admin socket does."""
        return super().answers() and "agent ready" in self.log_text()

    def attempt(self, *arguments: str, text: str = "") -> subprocess.CompletedProcess[str]:
        command = [self.patina, "--config", self.configuration, *arguments]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=90, check=False)

    def set_up(self, root: pathlib.Path) -> Self:
        """Makes it the only member of a cluster that has this root and no signer."""
        self.cli("init", "cluster", f"127.0.0.1:{self.gossip_port}", *self.init_options)
        shutil.rmtree(self.directory / "data" / "tls-state.db")
        self.trust(root)
        run([self.patina, "tls", "server", "generate", "127.0.0.1", "--force"], cwd=self.directory)
        return self

    def trust(self, root: pathlib.Path) -> None:
        for name in ("ca_cert.pem", "ca_key.pem"):
            shutil.copyfile(root / name, self.directory / name)

    def restart_with(self, root: pathlib.Path) -> None:
        self.terminate(30)
        # `answers` must not find the line of the previous start.
        self.log.unlink()
        self.trust(root)
        self.start()

    def join(self, token: str, address: str, *names: str) -> subprocess.CompletedProcess[str]:
        named = [word for name in names for word in ("--name", name)]
        return self.attempt("init", "join", "--address", f"{address}:{self.gossip_port}", *self.init_options, *named, text=token)

    def status(self) -> dict[str, Any]:
        return json.loads(self.cli("ca", "status", "--json").stdout)

    def files(self) -> list[pathlib.Path]:
        return [path for path in self.directory.rglob("*") if path.is_file()]


def check_replicates(first: ConstrainedAgent, second: ConstrainedAgent) -> None:
    """The second host becomes a member: it learns of the signer, which takes a handshake and replication."""
    second.start()
    wait_until(lambda: [each["state"] for each in second.status()["signers"]] == ["alive"], 30, "the new host sees the signer", pause=0.2)
    check_equal((first.status()["problems"], second.status()["problems"]), ([], []), "problems")


def test_join_with_address_constraints(workspace: Workspace) -> None:
    """A signer refuses an address that its root forbids, names the constraint, and leaves a single-use token unused."""
    excluded = ("excluded;IP:127.0.0.32/255.255.255.240", "excluded;IP:fd00:0:0:0:0:0:0:0/ffff:0:0:0:0:0:0:0")
    root = make_ca(workspace.directory / "root", constraints(NETWORK, *excluded))
    first, second = ConstrainedAgent(workspace, "first").set_up(root).start(), ConstrainedAgent(workspace, "second")
    first.cli("ca", "add-signer")
    token = first.cli("join-token", "create", "--single-use").stdout
    for address, names, causes in (
        ("127.0.0.200", (), ("forbid 127.0.0.200", "permit only 127.0.0.0/26", '"root"')),
        ("127.0.0.33", (), ("forbid 127.0.0.33", "exclude 127.0.0.32/28")),
        ("127.0.0.2", ("10.1.2.3",), ("forbid 10.1.2.3",)),
        ("127.0.0.2", ("fd00::7",), ("forbid fd00::7", "exclude fd00::/16")),
        ("[::1]", (), ("forbid ::1", "permit only 127.0.0.0/26")),
    ):
        check_refused(second.join(token, address, *names), *causes)
        check_equal(second.files(), [], "the files of a refused host")
    check_refused(first.attempt("init", "invite", "127.0.0.200"), "forbid 127.0.0.200")

    check_equal(second.join(token, "127.0.0.1").returncode, 0, "the exit code of a join with the same token")
    check(openssl_accepts(second.certificate, root), "OpenSSL rejects the chain")
    check_replicates(first, second)


def test_signer_with_dns_constraints(workspace: Workspace) -> None:
    """A root that permits the member name can have signers, and can be rotated."""
    subtrees = ("permitted;DNS:patina.internal", "permitted;DNS:corp.example", "excluded;DNS:secret.corp.example")
    root = make_ca(workspace.directory / "root", constraints(*subtrees))
    first, second = ConstrainedAgent(workspace, "first").set_up(root).start(), ConstrainedAgent(workspace, "second")
    first.cli("ca", "add-signer")
    token = first.cli("join-token", "create").stdout
    check_refused(second.join(token, "127.0.0.1", "db.example"), "forbid db.example", "permit only patina.internal, corp.example")
    check_refused(second.join(token, "127.0.0.1", "a.SECRET.corp.example"), "exclude secret.corp.example")
    check_equal(second.join(token, "127.0.0.1", "db.corp.example").returncode, 0, "the exit code of a join with a permitted name")
    check(openssl_accepts(second.certificate, root), "OpenSSL rejects the chain")
    check_replicates(first, second)

    # Without the root key, the signer's intermediate CA vouches for the new root.
    (first.directory / "ca_key.pem").unlink()
    rotation = json.loads(first.cli("ca", "rotate", "--json", "--timeout", "60").stdout)
    check_equal([each["root"] for each in second.status()["certificates"]], [rotation["root"]], "the root after a rotation")


def test_unfit_roots(workspace: Workspace) -> None:
    """`ca add-signer` names what prevents a root from having signers, and stores nothing."""
    root = make_ca(workspace.directory / "root")
    host = ConstrainedAgent(workspace, "host").set_up(root).start()
    for extension, causes in (
        (constraints("permitted;DNS:corp.example"), (f"forbid {MEMBER_NAME}", "permit only corp.example")),
        (constraints("excluded;DNS:internal"), (f"forbid {MEMBER_NAME}", "exclude internal")),
        (f"{CA},pathlen:0", ("path length is 0",)),
        ("keyUsage=critical,digitalSignature", ("keyCertSign",)),
        ("1.3.6.1.4.1.32473.1=critical,ASN1:NULL", ("critical extension",)),
    ):
        host.restart_with(make_ca(root, extension))
        check_refused(host.attempt("ca", "add-signer"), *causes)
        check_equal((host.status()["signers"], list(host.directory.rglob("signer-*"))), ([], []), "signers and their keys")
    host.restart_with(make_ca(root, f"{CA},pathlen:1", constraints(f"permitted;DNS:{MEMBER_NAME}")))
    host.cli("ca", "add-signer")
    renewed = host.directory / "data" / "tls-state.db" / "server_cert.pem"
    wait_until(renewed.exists, 30, "the host renews its certificate")
    check(openssl_accepts(renewed, root), "OpenSSL rejects the renewed chain")


def test_renewal(workspace: Workspace) -> None:
    """When a reissued root forbids a host's name, the signer says so instead of renewing its certificate."""
    root = make_ca(workspace.directory / "root")
    host = ConstrainedAgent(workspace, "host").set_up(root).start()
    host.cli("ca", "add-signer")
    renewed = host.directory / "data" / "tls-state.db" / "server_cert.pem"
    wait_until(renewed.exists, 30, "the host renews its certificate")
    before = renewed.read_text()
    host.restart_with(make_ca(root, constraints("permitted;IP:10.0.0.0/255.0.0.0")))
    check(not openssl_accepts(renewed, root), "OpenSSL accepts a forbidden address")
    host.cli("ca", "add-signer", "--lifetime", "1h")
    wait_until(lambda: "forbid 127.0.0.1" in str(host.status()["certificates"][0]["error"]), 30, "the status names the cause", pause=0.2)
    check_equal(renewed.read_text(), before, "the certificate")


def test_invitation_from_intermediate_ca(workspace: Workspace) -> None:
    """`init renew` verifies an invitation's whole chain against the host's own root before it replaces anything."""
    root = make_ca(workspace.directory / "root", constraints(NETWORK))
    host, inviter = ConstrainedAgent(workspace, "host").set_up(root), ConstrainedAgent(workspace, "inviter").set_up(root)
    before = host.certificate.read_text()

    def renew(*names: str, extensions: tuple[str, ...] = ()) -> subprocess.CompletedProcess[str]:
        inviter.trust(make_ca(workspace.directory / "intermediate", *extensions, issuer=root))
        return host.attempt("init", "renew", text=inviter.cli("init", "invite", f"127.0.0.1:{host.gossip_port}", *names).stdout)

    check_refused(renew("--name", "10.1.2.3"), '"root" forbid 10.1.2.3')
    check_refused(renew(extensions=("extendedKeyUsage=serverAuth",)), '"intermediate" lacks clientAuth')
    host.trust(make_ca(root, f"{CA},pathlen:0"))
    check_refused(renew(), "path length is 0")
    check_equal(host.certificate.read_text(), before, "the certificate after refusals")
    host.trust(make_ca(root, constraints(NETWORK)))
    check_equal(renew().returncode, 0, "the exit code of a valid renewal")
    check(host.certificate.read_text() != before and openssl_accepts(host.certificate, root), "no valid chain was written")


def test_tls_commands(workspace: Workspace) -> None:
    """`patina tls` writes no certificate that its CA's constraints or dates make invalid."""
    root, out = workspace.directory / "root", workspace.directory / "out"

    def generate(ca: pathlib.Path, kind: str, *names: str) -> subprocess.CompletedProcess[str]:
        return run([workspace.patina, "tls", kind, "generate", *names, "--out", out], cwd=ca, expect=None)

    make_ca(root, constraints(NETWORK, "permitted;DNS:.patina.internal"))
    check_refused(generate(root, "server", "10.0.0.1"), "forbid 10.0.0.1", "permit only 127.0.0.0/26")
    check_refused(generate(root, "server", "127.0.0.1", "patina.internal"), "forbid patina.internal")
    bundle = make_ca(workspace.directory / "bundle", "subjectAltName=DNS:ca.patina.internal", issuer=root)
    (bundle / "ca_cert.pem").write_text((bundle / "ca_cert.pem").read_text() + (root / "ca_cert.pem").read_text())
    check_refused(generate(bundle, "server", "10.0.0.1"), '"root" forbid 10.0.0.1')
    other = workspace.directory / "other"
    check_refused(generate(make_ca(other, constraints("permitted;DNS:corp.example")), "client"), f"forbid {MEMBER_NAME}")
    check_refused(generate(make_ca(other, "keyUsage=critical,cRLSign"), "api-client"), "keyCertSign")
    check_refused(generate(make_ca(other, clock="+2d"), "server", "127.0.0.1"), "not valid before")
    check(not out.exists(), "a refused command wrote files")

    check_equal(generate(root, "server", "127.0.0.63", "db.patina.internal").returncode, 0, "the exit code with permitted names")
    check(openssl_accepts(out / "server_cert.pem", root), "OpenSSL rejects the certificate")
