"""Commands that rewrite keys and configurations: they keep links, modes and layouts, and a failure leaves a working pair."""

import os
import re
import ssl
import stat
import subprocess
import urllib.request
from collections.abc import Callable

from support import Agent, Workspace, check, check_equal, needs_root, run, wait_until

CERTIFICATE, KEY, CA = "server_cert.pem", "server_key.pem", "ca_cert.pem"
RENAMES = "rename,renameat,renameat2"


class Member:
    """A host that `patina init cluster` has set up."""

    def __init__(self, workspace: Workspace, name: str) -> None:
        self.agent = Agent(workspace, name)
        self.folder = self.agent.directory
        self.agent.cli("init", "cluster", f"127.0.0.1:{self.agent.gossip_port}")
        self.certificate, self.key = self.folder / CERTIFICATE, self.folder / KEY

    def configure(self, old: str, new: str) -> None:
        self.agent.configuration.write_text(self.agent.configuration.read_text().replace(old, new))

    def invitation(self) -> str:
        return self.agent.cli("init", "invite", "127.0.0.1").stdout

    def renew(self, invitation: str, prefix: list[str] | None = None) -> "subprocess.CompletedProcess[str]":
        command = [*(prefix or []), str(self.agent.patina), "init", "renew", "--config", str(self.agent.configuration)]
        return subprocess.run(command, input=invitation, text=True, capture_output=True, check=False, timeout=60)

    def check_starts(self) -> None:
        self.agent.start()
        check_equal(self.agent.client().request("GET", "/v1/status").json["problems"], [], f"problems of {self.agent.name}")
        self.agent.kill()

    def files(self) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in self.folder.iterdir() if path.suffix in (".pem", ".der", ".new")}

    def layout(self) -> dict[str, tuple[int, ...]]:
        """The type, mode, owner and number of hard links of each file."""
        found = {name: (self.folder / name).lstat() for name in self.files()}
        return {name: (each.st_mode, each.st_uid, each.st_gid, each.st_nlink) for name, each in found.items()}


def blocks(label: str, text: str) -> list[str]:
    return re.findall(rf"(?s)-----BEGIN {label}-----.+?-----END {label}-----", text)


def two_files(member: Member) -> None:
    member.key.chmod(0o640)


def symbolic_links(member: Member) -> None:
    for path in (member.certificate, member.key):
        path.rename(member.folder / f"real-{path.name}")
        path.symlink_to(f"real-{path.name}")


def bundled(member: Member) -> None:
    """The key file has the certificate too."""
    member.key.write_text(member.certificate.read_text() + member.key.read_text())


def one_file(member: Member) -> None:
    bundled(member)
    member.certificate.unlink()
    member.configure(CERTIFICATE, KEY)


def one_file_by_symbolic_link(member: Member) -> None:
    bundled(member)
    member.certificate.unlink()
    member.certificate.symlink_to(KEY)


def one_file_by_hard_link(member: Member) -> None:
    bundled(member)
    member.certificate.unlink()
    member.certificate.hardlink_to(member.key)


def one_file_with_the_ca(member: Member) -> None:
    one_file(member)
    member.key.write_text(member.key.read_text() + (member.folder / CA).read_text() + (member.folder / "ca_key.pem").read_text())
    member.configure(CA, KEY)


def der(member: Member) -> None:
    for name, command in ((CERTIFICATE, "x509"), (KEY, "pkey"), (CA, "x509")):
        run(["openssl", command, "-in", name, "-outform", "DER", "-out", f"{name}.der"], cwd=member.folder)
        (member.folder / name).unlink()
        member.configure(name, f"{name}.der")


def chain(member: Member) -> None:
    member.certificate.write_text(member.certificate.read_text() + (member.folder / CA).read_text())


def client_with_the_same_key(member: Member) -> None:
    (member.folder / "client.pem").write_text(member.certificate.read_text())
    with member.agent.configuration.open("a") as file:
        file.write(f'\n[gossip.tls.client]\ncert_file = "{member.folder}/client.pem"\nkey_file = "{member.key}"\n')


LAYOUTS: list[Callable[[Member], None]] = [
    two_files, symbolic_links, bundled, one_file, one_file_by_symbolic_link, one_file_by_hard_link, one_file_with_the_ca, der, chain,
    client_with_the_same_key]


def test_layouts(workspace: Workspace) -> None:
    """`init renew` writes every layout that an agent reads, and changes nothing but the certificate and the key."""
    for arrange in LAYOUTS:
        member = Member(workspace, arrange.__name__)
        old = [*blocks("PRIVATE KEY", member.key.read_text()), *blocks("CERTIFICATE", member.certificate.read_text())]
        arrange(member)
        before, layout, invitation = member.files(), member.layout(), member.invitation()
        new = [*blocks("PRIVATE KEY", invitation), blocks("CERTIFICATE", invitation)[0]]
        done = member.renew(invitation)
        check_equal(done.returncode, 0, f"{arrange.__name__}: the exit code ({done.stderr})")
        check_equal(member.layout(), layout, f"{arrange.__name__}: links, modes and owners")
        for name, content in member.files().items():
            if name.endswith(".der"):
                check(content[0] == 0x30 and (content == before[name]) == name.startswith(CA), f"{name} is not what it should be")
            else:
                expected = before[name].decode().replace(old[0], new[0]).replace(old[1], new[1])
                check(content.decode() == expected, f"{arrange.__name__}: {name} is not what it should be")
        member.check_starts()


@needs_root
def test_owner(workspace: Workspace) -> None:
    """`init renew` keeps the owner and group of a key that belongs to another user."""
    member = Member(workspace, "member")
    two_files(member)
    os.chown(member.key, 4321, 1234)
    old_key, layout = member.key.read_text(), member.layout()
    done = member.renew(member.invitation())
    check_equal(done.returncode, 0, f"the exit code ({done.stderr})")
    check(member.key.read_text() != old_key, "the key was not replaced")
    check_equal(member.layout(), layout, "links, modes and owners")
    member.check_starts()


def test_interruptions(workspace: Workspace) -> None:
    """After a kill at any rename the agent starts; after a failure the files are as before; the next renewal cleans up."""
    for arrange in (two_files, der, one_file_by_hard_link, client_with_the_same_key):
        member = Member(workspace, arrange.__name__)
        arrange(member)
        strace = ["strace", "-f", "-o", "/dev/null", "-e", f"trace={RENAMES}", "-e"]
        before = member.files()
        failed = member.renew(member.invitation(), [*strace, f"inject={RENAMES}:error=EIO:when=2"])
        check(failed.returncode == 1 and member.files() == before, f"{arrange.__name__}: a failure changed files ({failed.stderr})")
        step = 2
        while member.renew(member.invitation(), [*strace, f"inject={RENAMES}:signal=KILL:when={step}"]).returncode != 0:
            check(step < 8, "no renewal succeeds")
            for name, content in member.files().items():
                is_public = (member.folder / name).stat().st_mode & stat.S_IROTH
                check(not (is_public and b"PRIVATE KEY" in content), f"all users may read the key in {name}")
            member.check_starts()
            step += 1
        check(step > 2, "no renewal was interrupted")
        if arrange is not der:
            check_equal(len(blocks("PRIVATE KEY", member.key.read_text())), 1, "keys after a complete renewal")


def test_intermediate_ca(workspace: Workspace) -> None:
    """A certificate from an intermediate CA is written with its chain, and one from another CA changes nothing."""
    member, inviter = Member(workspace, "member"), Member(workspace, "inviter")
    before = member.files()
    refused = member.renew(inviter.invitation())
    check("another cluster" in refused.stderr and member.files() == before, f"an invitation of another cluster: {refused.stderr}")
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=intermediate",
         "-CA", member.folder / CA, "-CAkey", member.folder / "ca_key.pem", "-keyout", "ca_key.pem", "-out", CA], cwd=inviter.folder)
    for invitation, count in ((inviter.invitation(), 2), (inviter.invitation(), 2), (member.invitation(), 1)):
        check_equal(member.renew(invitation).returncode, 0, "the exit code")
        check_equal(len(blocks("CERTIFICATE", member.certificate.read_text())), count, "certificates in the chain")
        member.check_starts()


def test_names_and_client(workspace: Workspace) -> None:
    """A renewal keeps the certificate's other names or refuses, and also replaces a separate client certificate."""
    member = Member(workspace, "member")
    narrow = member.invitation()
    for holder in (["server", "generate", "127.0.0.1", "db.internal", "--force"], ["client", "generate"]):
        run([workspace.patina, "tls", *holder], cwd=member.folder)
    with member.agent.configuration.open("a") as file:
        file.write(f'\n[gossip.tls.client]\ncert_file = "{member.folder}/client_cert.pem"\nkey_file = "{member.folder}/client_key.pem"\n')
    before = member.files()
    refused = member.renew(narrow)
    check("--name db.internal" in refused.stderr and member.files() == before, f"a name is lost: {refused.stderr}")
    check_equal(member.renew(member.invitation()).returncode, 0, "the exit code")
    check("db.internal" in run(["openssl", "x509", "-noout", "-text", "-in", member.certificate]).stdout, "the name is lost")
    check(member.files()["client_cert.pem"] == member.files()[CERTIFICATE] != before[CERTIFICATE], "the client's certificate is old")


def test_key_of_the_api(workspace: Workspace) -> None:
    """A renewal does not remove a key that another certificate needs, and HTTPS reads a key file that still has two keys."""
    member = Member(workspace, "member")
    run(["openssl", "req", "-x509", "-key", KEY, "-subj", "/CN=api", "-out", "api.pem"], cwd=member.folder)
    member.configure("[admin]", f'[api.tls]\ncert_file = "{member.folder}/api.pem"\nkey_file = "{member.key}"\n[admin]')
    before = member.files()
    refused = member.renew(member.invitation())
    check("api.tls.key_file" in refused.stderr and member.files() == before, f"the API's key is not protected: {refused.stderr}")

    member.configure("api.pem", CERTIFICATE)
    old_key = member.key.read_text()
    check_equal(member.renew(member.invitation()).returncode, 0, "the exit code with a shared pair")
    member.key.write_text(old_key + member.key.read_text())
    member.agent.start(wait=False)
    wait_until(lambda: "agent ready" in member.agent.log_text() or member.agent.process.poll() is not None, 60, "the agent starts")
    context = ssl.create_default_context(cafile=member.folder / CA)
    with urllib.request.urlopen(f"https://127.0.0.1:{member.agent.api_port}/v1/status", context=context, timeout=30) as answer:
        check_equal(answer.status, 200, "the status over HTTPS")


def test_linked_configuration(workspace: Workspace) -> None:
    """`init cluster` changes a private configuration behind its link, and `init invite` warns of a public file."""
    agent = Agent(workspace, "alone")
    real = agent.configuration.rename(agent.directory / "real.toml")
    real.chmod(0o600)
    agent.configuration.symlink_to(real.name)
    agent.cli("init", "cluster", f"127.0.0.1:{agent.gossip_port}")
    check(agent.configuration.is_symlink() and "cert_file" in real.read_text(), "the link was replaced")
    check_equal(stat.S_IMODE(real.stat().st_mode), 0o600, "the mode of the configuration")
    for umask, is_warned in (("022", True), ("077", False)):
        script = f'umask {umask}; "$0" init invite 127.0.0.2 --config config.toml > {umask}.txt'
        check_equal("chmod 600" in run(["sh", "-c", script, workspace.patina], cwd=agent.directory).stderr, is_warned, f"umask {umask}")


def test_generate(workspace: Workspace) -> None:
    """`tls … generate --force` keeps links, layouts and owners, closes a public key file, and checks both files before it writes one."""
    def generate(member: Member, expect: int = 0) -> None:
        run([workspace.patina, "tls", "server", "generate", "127.0.0.1", "--force"], cwd=member.folder, expect=expect)

    for arrange in (two_files, symbolic_links, one_file_by_symbolic_link, one_file_by_hard_link):
        member = Member(workspace, arrange.__name__)
        arrange(member)
        layout, key = member.layout(), member.key.read_text()
        generate(member)
        check(member.key.read_text() != key, "the key is the old one")
        check_equal(member.layout(), layout, f"{arrange.__name__}: links, modes and owners")
        member.check_starts()
    member = Member(workspace, "public")
    member.key.chmod(0o644)
    generate(member)
    check_equal(stat.S_IMODE(member.key.stat().st_mode), 0o600, "the mode of a key that was public")
    key = member.key.read_text()
    member.certificate.unlink()
    member.certificate.mkdir()
    generate(member, expect=1)
    check(member.key.read_text() == key, "the key was replaced without its certificate")
