"""What all stand-ins share: three hosts, a release to download, steps, and waits as long as the real caller's."""

import contextlib
import hashlib
import json
import pathlib
import platform
import shutil
import signal
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from harness import Failure, check, check_equal
from namespaces import PATIENCE, SWITCH, Daemon, Host, Lines, Network

ARCHIVE = f"corrosion-{platform.machine()}-unknown-linux-gnu.tar.gz"
RELEASES = f"http://{SWITCH}/download"
# What Uncloud's image has besides the program: the C library and the compiler's.
IMAGE_LIBRARIES = r"/(ld-linux[^/]*|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+)\.so[^/]*)$"
# What every host changes by being one, by logging, and by getting a user.
HOST_FILES = ("/etc/passwd", "/etc/group", "/etc/shadow", "/etc/gshadow", "/etc/subuid", "/etc/subgid", "/etc/.pwd.lock", "/etc/hosts",
              "/var/log/", "/run/systemd/", "/run/mount/", "/usr/local/bin/systemctl")

Result = TypeVar("Result")
# What JSON has.
Value = Any


class Unreadable(Exception):
    """The real caller's reader would refuse an answer. Unlike a `Failure`, that is not waited out."""


class Ended(Exception):
    """A step has failed that the later ones need."""


def demand(condition: object, what: str) -> None:
    if not condition:
        raise Unreadable(what[:1500])


def within(seconds: float, attempt: Callable[[], Result], pause: float = 0.1) -> Result:
    """Tries until there is no `Failure`. A success after the time is none: the real caller has given up by then."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            result = attempt()
        except Failure as failure:
            if time.monotonic() + pause >= deadline:
                raise Failure(f"for {seconds} s: {failure}") from None
            time.sleep(pause)
        else:
            check(time.monotonic() <= deadline, f"it has taken more than {seconds} s")
            return result


def becomes(read: Callable[[], object], expected: object, what: str, seconds: float = PATIENCE) -> None:
    within(seconds, lambda: check_equal(read(), expected, what))


def documents(text: str) -> list[Value]:
    """JSON values one after another. Raises ValueError at anything else."""
    values, decoder, place = [], json.JSONDecoder(), 0
    while (place := json.decoder.WHITESPACE.match(text, place).end()) < len(text):
        value, place = decoder.raw_decode(text, place)
        values.append(value)
    return values


def toml(keys: dict[str, object]) -> str:
    """A configuration with a table for each part of these keys that stands before the last dot."""
    tables: dict[str, list[str]] = {}
    for key, value in keys.items():
        table, name = key.rsplit(".", 1)
        tables.setdefault(table, []).append(f"{name} = {json.dumps(value)}\n")
    return "".join(f"[{table}]\n{''.join(lines)}\n" for table, lines in tables.items())


def unit(**keys: str) -> str:
    return "[Service]\n" + "".join(f"{key}={value}\n" for key, value in keys.items()) + "[Install]\nWantedBy=multi-user.target\n"


class Release:
    """The files that installers download: an archive that is given, or one made of an executable, and its checksums."""

    def __init__(self, folder: pathlib.Path, executable: pathlib.Path, archive: pathlib.Path | None) -> None:
        self.folder = folder
        # An executable of the build is not expected to do without this machine's libraries.
        self.runs_alone = archive is not None
        files = folder / "download"
        files.mkdir(parents=True)
        if archive:
            shutil.copy(archive, files / ARCHIVE)
        else:
            with tarfile.open(files / ARCHIVE, "w:gz", compresslevel=0, dereference=True) as made:
                made.add(executable, "corrosion")
        line = f"{hashlib.sha256((files / ARCHIVE).read_bytes()).hexdigest()}  {ARCHIVE}\n"
        for name in ("checksums.txt", f"{ARCHIVE}.sha256"):
            beside = archive and archive.with_name(name)
            (files / name).write_text(beside.read_text() if beside and beside.exists() else line)


class Play:
    """One run of one stand-in."""

    def __init__(self, network: Network, release: Release, rows: int, verbose: bool) -> None:
        self.network = network
        self.hosts = list(network.hosts)
        self.release = release
        # Of the largest transactions.
        self.rows = rows
        self.verbose = verbose
        self.faults: list[str] = []
        self.steps = 0
        server = [sys.executable, "-u", "-m", "http.server", "--bind", SWITCH, "--directory", str(release.folder), "80"]
        said = Lines(network.spawn(["nsenter", f"--target={network.switch}", "--net", *server])).next()
        check(said and said.startswith("Serving"), f"the release is not served: {said}")

    def others(self, host: Host) -> list[Host]:
        return [other for other in self.hosts if other is not host]

    @contextlib.contextmanager
    def look(self, name: str) -> Iterator[None]:
        """A step that no later one needs: when it fails, the play goes on, and fails at its end."""
        began = time.monotonic()
        self.steps += 1
        try:
            yield
        except (Failure, Unreadable) as fault:
            self.faults.append(f"{name}: {fault}")
        except (ValueError, LookupError, TypeError) as error:
            # Readers take answers apart as the real ones do, and stumble where those do.
            self.faults.append(f"{name}: the answer has another form: {error!r}")
        if self.verbose:
            print(f"        {name} ({time.monotonic() - began:.1f} s)", flush=True)

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        known = len(self.faults)
        with self.look(name):
            yield
        if len(self.faults) > known:
            raise Ended


def check_gone(host: Host, *staying: str) -> None:
    """No agent runs, and no file is left but those whose paths begin so."""
    becomes(lambda: host.shell("grep -ls '^corrosion' /proc/[0-9]*/comm || true"), "", f"agents at {host.name}", 10)
    check_equal([path for path in host.changes() if not path.startswith(HOST_FILES + staying)], [], f"files left at {host.name}")


class Container:
    """What Docker makes of an image without a shell: the program is process 1 in a root that has little else, on the host's network."""

    def __init__(self, play: Play, host: Host, user: str, folders: list[str]) -> None:
        self.host = host
        self.folders = folders
        self.user = host.shell(f"echo $(id -u {user}):$(id -g {user})").strip()
        self.root = "/var/lib/containers/corrosion"
        self.libraries = IMAGE_LIBRARIES if play.release.runs_alone else "."
        self.daemon: Daemon | None = None

    def create(self) -> None:
        self.host.shell(f"""
            mkdir -p {self.root}; cd {self.root}; mkdir -p usr/bin proc dev {" ".join(folder[1:] for folder in self.folders)}
            install -d -m 1777 tmp
            curl -fsSL {RELEASES}/{ARCHIVE} | tar -xz --no-same-owner -C usr/bin corrosion
            ldd usr/bin/corrosion | grep -o '/[^ ]*' | grep -E '{self.libraries}' | xargs -r cp --parents --dereference -t .""")

    def start(self, *command: str) -> None:
        mounts = "".join(f"mount --bind {folder} {self.root}{folder}\n" for folder in ["/dev", *self.folders])
        script = f'{mounts}mount -t proc proc {self.root}/proc\nexec chroot --userspec={self.user} --groups= {self.root} "$@"'
        self.daemon = self.host.daemon("unshare", "--mount", "--pid", "--fork", "sh", "-ec", script, "sh", *command)

    def stop(self) -> None:
        """Docker would kill after 10 s; here that is a fault."""
        check_equal(self.daemon.stop(signal.SIGTERM, 10), 0, f"exit code of the container at {self.host.name}")

    def remove(self) -> None:
        """By force."""
        if self.daemon.exit_code is None:
            self.daemon.stop(signal.SIGKILL)
        self.host.shell(f"rm -r {self.root}")
