"""The executable that runs alone: out of the archive in a root that has nothing else, and in the image."""

import contextlib
import hashlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import threading
from collections.abc import Iterator

import pins
from contents import check_pinned
from harness import Client, Failure, check, check_equal, run, wait_until
from hosts import OWN_ADDRESS, client_of

SCHEMA = "CREATE TABLE notes (id INTEGER PRIMARY KEY NOT NULL, text TEXT);"
# Nobody has this number, in the roots or in the image.
USER = 4711
MEMBER = """
db = {{ path = "/{name}/state.db", schema_paths = ["/schema.sql"] }}
api.addr = "127.0.0.1:808{number}"
admin.path = "/{name}/admin.sock"
[gossip]
addr = "127.0.0.1:400{number}"
bootstrap = {bootstrap}
tls = {{ cert_file = "/{name}/server_cert.pem", key_file = "/{name}/server_key.pem", ca_file = "/first/ca_cert.pem" }}
"""
AS_UNCLOUD = """
db = { path = "/var/lib/uncloud/corrosion/store.db", schema_paths = ["/var/lib/uncloud/corrosion/schema.sql"] }
gossip = { addr = "127.0.0.1:51001", max_mtu = 1232, plaintext = true }
api.addr = "127.0.0.1:51002"
admin.path = "/run/uncloud/corrosion/admin.sock"
"""


def archive(dist: pathlib.Path, work: pathlib.Path) -> None:
    """the archive's one file needs no library: three agents find each other by DNS and by /etc/hosts, and replicate with TLS"""
    (file,) = dist.glob("corrosion-*-unknown-linux-gnu.tar.gz")
    digest = hashlib.sha256(file.read_bytes()).hexdigest()
    check_equal(file.with_name(f"{file.name}.sha256").read_text().split()[0], digest, "the first word of the .sha256")
    check(f"{digest}  {file.name}" in (dist / "checksums.txt").read_text().splitlines(), "checksums.txt lacks the archive")
    with tarfile.open(file) as content:
        check_equal([(entry.name, entry.isfile(), entry.mode) for entry in content], [("corrosion", True, 0o755)], "the archive's entries")
    root = work / "root"
    (root / "etc").mkdir(parents=True)
    (root / "proc").mkdir()
    run(["tar", "-xzf", file, "-C", root])
    # The tutorial's commands, from `sim new` to `compare`, in an empty folder.
    tests = pathlib.Path(__file__).resolve().parents[1] / "e2e/run.py"
    patina = shutil.copy(root / "corrosion", work / "patina")
    run([sys.executable, tests, "--patina", patina, "getting_started.first_simulation"], timeout=300)
    (root / "schema.sql").write_text(SCHEMA)
    (root / "etc/hosts").write_text("127.0.0.1 listed\n")
    (root / "etc/resolv.conf").write_text(f"nameserver {OWN_ADDRESS}\n")
    # Modules of another C library, which must not be asked.
    (root / "etc/nsswitch.conf").write_text("hosts: mymachines resolve\npasswd: sss\n")

    def inside(folder: str, *arguments: str) -> list[str | pathlib.Path]:
        # On a busy machine, Swift's thread pool looks for its threads in /proc, and traps if it cannot find them.
        place = [f"--root={root}", "--mount-proc", f"--wd=/{folder}"]
        return ["unshare", *place, f"--setuid={USER}", f"--setgid={USER}", "/corrosion", *arguments]

    with contextlib.ExitStack() as stack:
        stack.enter_context(_name_server(b"\x05asked\x04test\x00"))
        clients = []
        for number, (name, bootstrap) in enumerate({"first": [], "second": ["asked.test:4000"], "third": ["listed:4000"]}.items()):
            (root / name).mkdir()
            os.chown(root / name, USER, USER)
            if not clients:
                run(inside(name, "tls", "ca", "generate"))
            run(inside(name, "tls", "server", "generate", "127.0.0.1", "--ca-key", "/first/ca_key.pem", "--ca-cert", "/first/ca_cert.pem"))
            (root / name / "config.toml").write_text(MEMBER.format(name=name, number=number, bootstrap=json.dumps(bootstrap)))
            clients.append(client_of("127.0.0.1", 8080 + number))
            stack.enter_context(_agent(inside(name, "agent", "-c", "config.toml"), clients[-1], work / f"{name}.log"))
            clients[-1].execute(f"INSERT INTO notes VALUES ({number}, '{name}')")
        wait_until(lambda: all(client.scalar("SELECT count(*) FROM notes") == 3 for client in clients), 60, "each has the rows of all")
        check_equal(run(inside("third", "query", "-c", "config.toml", "SELECT text FROM notes WHERE id = 0")).stdout, "first\n", "the row")
    check_pinned(run(inside("first", "version", "--json")).stdout, ngtcp2=pins.NGTCP2, sqlite=pins.SQLITE)
    notices = file.with_name(file.name.replace(".tar.gz", ".licenses.txt")).read_text()
    check(all(" ".join(pin.source) in notices for pin in (pins.NGTCP2, pins.SQLITE)), "the notices lack a pinned library")


def image(dist: pathlib.Path, work: pathlib.Path) -> None:
    """the image has no shell, and runs by itself, as any user, and with the command and the folders that Uncloud gives it"""
    (file,) = dist.glob("patina-*.oci.tar")
    layout, bundle = work / "layout", work / "bundle"
    layout.mkdir()
    run(["tar", "-xf", file, "-C", layout])
    run(["umoci", "unpack", "--image", f"{layout}:{run(['umoci', 'list', '--layout', layout]).stdout.strip()}", bundle])
    check((bundle / "rootfs/usr/share/doc/patina/index.html").is_file(), "the image lacks the manual")
    programs = [path.name for path in sorted((bundle / "rootfs").rglob("*")) if path.is_file() and os.access(path, os.X_OK)]
    check_equal(programs, ["corrosion", "patina"], "the programs of the image")
    (named,) = json.loads((layout / "manifest.json").read_text())
    check(not json.loads((layout / named["Config"]).read_text())["config"].get("Entrypoint"), "the image has an entry point")

    process = json.loads((bundle / "config.json").read_text())["process"]

    def contained(access: str, mounts: list[str], command: list[str]) -> list[str | pathlib.Path]:
        script = pathlib.Path(__file__).with_name("contain.sh")
        settings = [bundle / "rootfs", access, str(USER), process["cwd"], *mounts]
        return ["unshare", "--mount", "--pid", "--kill-child", script, *settings, "--", *process["env"], *command]

    check_pinned(run(contained("rw", [], ["patina", "version", "--json"])).stdout, ngtcp2=pins.NGTCP2, sqlite=pins.SQLITE)
    with _agent(contained("rw", [], process["args"]), client_of("127.0.0.1"), work / "alone.log"):
        with socket.socket() as visitor:
            check(visitor.connect_ex((OWN_ADDRESS, 8080)), "the API is open to others without being told so")
        check_equal(run(contained("rw", [], ["corrosion", "query", "SELECT 1"])).stdout, "1\n", "the answer of corrosion")
    opened = ["API__BIND_ADDR=0.0.0.0:8080", "API__AUTHZ__BEARER=sesame"]
    with _agent(contained("rw", [], [*opened, *process["args"]]), client_of(OWN_ADDRESS), work / "opened.log", status=401):
        check_equal(run(contained("rw", [], [*opened, "patina", "query", "SELECT 1"])).stdout, "1\n", "the answer to who has the token")

    for folder in ("var/lib", "run"):
        (work / folder).mkdir(0o700, parents=True)
        os.chown(work / folder, USER, USER)
    (work / "var/lib/config.toml").write_text(AS_UNCLOUD)
    (work / "var/lib/schema.sql").write_text(SCHEMA)
    mounts = [f"{work / folder}:/{folder}/uncloud/corrosion" for folder in ("var/lib", "run")]
    command = contained("ro", mounts, ["corrosion", "agent", "-c", "/var/lib/uncloud/corrosion/config.toml"])
    for count in (1, 2):
        client = client_of("127.0.0.1", 51002)
        with _agent(command, client, work / "uncloud.log"):
            client.execute("INSERT INTO notes (text) VALUES ('a')")
            check_equal(client.scalar("SELECT count(*) FROM notes"), count, "rows of this container and the one before")
            check((work / "run/admin.sock").is_socket(), "there is no admin socket in the mounted folder")


@contextlib.contextmanager
def _agent(words: list[str | pathlib.Path], client: Client, log: pathlib.Path, status: int = 200) -> Iterator[None]:
    """Runs from its first answer with this status until SIGTERM, which it must take well."""

    def answers() -> bool:
        check(process.poll() is None, f"the agent exited {process.returncode}")
        with contextlib.suppress(OSError, http.client.HTTPException):
            return client.request("GET", "/v1/health").status == status
        return False

    with open(log, "w") as file:
        process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    try:
        wait_until(answers, 60, "the agent answers")
        yield
    except Failure as failure:
        raise Failure(f"{failure}\n--- {log.name}\n{log.read_text()[-2000:]}") from None
    finally:
        if process.poll() is None:
            # In a container it is the child of the process that has made the namespaces.
            children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
            os.kill(int(children[0]) if children else process.pid, signal.SIGTERM)
        code = process.wait(60)
    check_equal(code, 0, f"the exit code after SIGTERM\n{log.read_text()[-2000:]}")


@contextlib.contextmanager
def _name_server(name: bytes) -> Iterator[None]:
    """Says that this name, as DNS spells it, is 127.0.0.1, and has no records for any other question."""

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                query, asker = listener.recvfrom(512)
                question = query[12 : query.index(0, 12) + 5]
                is_known = question == name + b"\0\1\0\1"
                record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4\x7f\0\0\1" if is_known else b""
                listener.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([is_known]) + bytes(4) + question + record, asker)

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener:
        listener.bind((OWN_ADDRESS, 53))
        threading.Thread(target=serve, daemon=True).start()
        yield
