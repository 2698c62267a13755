"""Hosts of their own on this machine, for what needs real paths, ports and users. Only root can make them.

A host has its own network, processes, users and name. It sees this machine's files, and what it writes stays in memory. Its one cable
leads to a switch that leads nowhere else. It ends with the program that made it.
"""

import contextlib
import os
import pathlib
import select
import signal
import subprocess
import time
from collections.abc import Sequence
from typing import IO

from harness import Failure, check

ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}
# For what has no time limit of its own.
PATIENCE = 60
SWITCH = "10.0.0.254"

# $1: an empty folder, $2: the folder that all hosts share, $3: the name. Prints the process that it is outside.
BOOT = """
read outside _ </proc/self/stat
mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir changes work root
mount -t overlay overlay -o lowerdir=/,upperdir=changes,workdir=work root
cd root
mkdir .former .changes .shared
mount --bind ../changes .changes
mount --bind "$2" .shared
mount -t proc proc proc
for folder in dev run; do mount -t tmpfs -o mode=755 tmpfs $folder; done
mount -t tmpfs tmpfs tmp
for device in "null c 1 3" "zero c 1 5" "random c 1 8" "urandom c 1 9"; do mknod -m 666 dev/$device; done
ln -s /proc/self/fd dev/fd
pivot_root . .former
cd /
umount --lazy /.former
test -d /.changes
# From here on nothing of this machine can be written. What it has installed of the program under test must not count.
rm -rf /etc/corrosion /etc/patina /var/lib/corrosion /var/lib/patina /etc/hosts /etc/resolv.conf
rm -f /usr/bin/corrosion /usr/bin/patina /usr/local/bin/corrosion /usr/local/bin/patina /lib/systemd/system/patina.service
sed -i -E '/^(patina|corrosion):/d' /etc/passwd /etc/group /etc/shadow /etc/gshadow
echo "$3" >/proc/sys/kernel/hostname
printf '127.0.0.1 localhost %s\\n' "$3" >/etc/hosts
mkdir -p /run/systemd/system
echo "$outside"
exec env --ignore-signal=CHLD cat
"""


def possible() -> bool:
    """Whether hosts can be made here; says so when not."""
    if os.geteuid() != 0:
        print("only root can create isolated hosts")
    return os.geteuid() == 0


class Lines:
    """What a process prints, line by line, with a limit on the wait."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.rest = b""

    def next(self, seconds: float = PATIENCE) -> str | None:
        """The next line; None at the end."""
        deadline = time.monotonic() + seconds
        while b"\n" not in self.rest:
            ready = select.select([self.process.stdout], [], [], max(0, deadline - time.monotonic()))[0]
            check(ready, f"no line for {seconds:.0f} s")
            if not (more := os.read(self.process.stdout.fileno(), 1 << 16)):
                return None
            self.rest += more
        line, self.rest = self.rest.split(b"\n", 1)
        return line.decode().rstrip("\r")


class Daemon:
    """A program that runs at a host until it is stopped."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process

    @property
    def exit_code(self) -> int | None:
        return self.process.poll()

    def stop(self, how: signal.Signals = signal.SIGTERM, seconds: float = 10) -> int:
        """Sends the program itself a signal, not those that brought it to its host, and returns its exit code."""
        check(self.exit_code is None, f"the program has ended by itself, with {self.exit_code}")
        parents = {}
        for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                parents[int(path.read_text().rsplit(")", 1)[1].split()[1])] = int(path.parent.name)
        innermost = self.process.pid
        while innermost in parents:
            innermost = parents[innermost]
        os.kill(innermost, how)
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise Failure(f"the program still runs {seconds} s after {how.name}") from None


class Host:
    """Number N has the name host-N and the addresses 10.0.0.N and fd00::N. Its `systemctl` is the stand-in beside this file."""

    def __init__(self, network: "Network", number: int) -> None:
        self.network = network
        self.number = number
        self.name, self.address, self.address6 = f"host-{number}", f"10.0.0.{number}", f"fd00::{number}"
        folder = network.folder / self.name
        folder.mkdir()
        kinds = ["--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child"]
        self.process = network.hold(["unshare", *kinds, "sh", "-ec", BOOT, "sh", str(folder), str(network.shared), self.name])
        network.at_switch(f"ip link add {self.name} master switch up type veth peer name eth0 netns {self.process}")
        self.shell(f"ip link set lo up; ip link set eth0 up; ip address add {self.address}/24 dev eth0")
        self.shell(f"ip address add {self.address6}/64 dev eth0 nodad")
        self.write("/usr/local/bin/systemctl", pathlib.Path(__file__).with_name("systemctl.py").read_text(), mode="755")

    def entering(self, arguments: Sequence[str], user: str | None = None) -> list[str]:
        """The command of this machine that runs one at the host."""
        become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups"] if user else []
        return ["nsenter", f"--target={self.process}", "--mount", "--net", "--uts", "--ipc", "--pid", *become, *arguments]

    def run(
        self, *arguments: str, user: str | None = None, text: str | bytes = "", seconds: float = PATIENCE, expect: int | None = 0,
        mixed: bool = False,
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command with `text` as its input. It must end in time, with `expect` unless that is None. `mixed`: 2>&1."""
        shown = f"`{' '.join(arguments)[:400]}` at {self.name}"
        try:
            done = subprocess.run(
                self.entering(arguments, user), input=text.encode() if isinstance(text, str) else text, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT if mixed else subprocess.PIPE, timeout=seconds, env=ENVIRONMENT, umask=0o022)
        except subprocess.TimeoutExpired:
            raise Failure(f"{shown} has not ended after {seconds} s") from None
        output, errors = done.stdout.decode(errors="replace"), (done.stderr or b"").decode(errors="replace")
        check(expect in (None, done.returncode), f"{shown} exited {done.returncode}\nstdout: {output[-1000:]}\nstderr: {errors[-1000:]}")
        return subprocess.CompletedProcess(arguments, done.returncode, output, errors)

    def shell(self, script: str, seconds: float = PATIENCE) -> str:
        """What a script prints, of which every command must succeed."""
        return self.run("sh", "-ec", script, seconds=seconds).stdout

    def write(self, path: str, content: str | bytes, mode: str = "644", owner: str = "root") -> None:
        self.run("install", "-D", "-m", mode, "-o", owner, "-g", owner, "/dev/fd/0", path, text=content)

    def spawn(
        self, *arguments: str, user: str | None = None, stdin: int | IO[bytes] = subprocess.DEVNULL, stdout: int = subprocess.PIPE
    ) -> subprocess.Popen[bytes]:
        return self.network.spawn(self.entering(arguments, user), stdin=stdin, stdout=stdout)

    def daemon(self, *arguments: str, user: str | None = None) -> Daemon:
        """Starts a program, whose output `logs` has."""
        self.shell("touch /var/log/daemons.out; chmod 666 /var/log/daemons.out")
        return Daemon(self.spawn("sh", "-c", 'exec "$@" >>/var/log/daemons.out 2>&1', "sh", *arguments, user=user))

    def outside(self, path: str) -> str:
        """Where this machine finds a file of the host. Links are followed there: here they would lead to this machine's files."""
        return f"/proc/{self.process}/root{self.run('realpath', '--canonicalize-missing', path).stdout.strip()}"

    def changes(self) -> list[str]:
        """All files that were made or changed at the host, and are still there."""
        found = self.shell("find /.changes /run /tmp -xdev ! -type d ! -type c").splitlines()
        return sorted(path.removeprefix("/.changes") for path in found)

    def logs(self) -> str:
        ends = self.run("sh", "-c", "tail -n 12 /var/log/daemons.out /var/log/*.service.out", expect=None).stdout
        return f"--- end of the logs of {self.name}\n{ends}"


class Network:
    """A switch and its hosts. `shared` is the folder that every host has as /.shared."""

    def __init__(self, folder: pathlib.Path, count: int) -> None:
        self.folder = folder
        self.shared = folder / "shared"
        self.shared.mkdir(parents=True)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.hosts: list[Host] = []
        try:
            self.switch = self.hold(["unshare", "--net", "sh", "-c", "echo $$; exec cat"])
            self.at_switch(f"ip link add switch up type bridge mcast_snooping 0 && ip address add {SWITCH}/24 dev switch")
            for _ in range(count):
                self.add()
        except BaseException:
            self.close()
            raise

    def add(self) -> Host:
        self.hosts.append(Host(self, len(self.hosts) + 1))
        return self.hosts[-1]

    def spawn(
        self, arguments: Sequence[str], stdin: int | IO[bytes] = subprocess.DEVNULL, stdout: int = subprocess.PIPE
    ) -> subprocess.Popen[bytes]:
        """A process that `close` ends, with its errors among its output."""
        process = subprocess.Popen(
            arguments, stdin=stdin, stdout=stdout, stderr=subprocess.STDOUT, env=ENVIRONMENT, umask=0o022, start_new_session=True)
        self.processes.append(process)
        return process

    def hold(self, arguments: Sequence[str]) -> int:
        """Starts what keeps namespaces until its input ends, and returns the process that it names."""
        said = Lines(self.spawn(arguments, stdin=subprocess.PIPE)).next()
        check(said and said.isdigit(), f"this machine makes no hosts: {said}")
        return int(said)

    def at_switch(self, script: str) -> None:
        done = subprocess.run(["nsenter", f"--target={self.switch}", "--net", "sh", "-c", script], env=ENVIRONMENT, capture_output=True)
        check(done.returncode == 0, f"`{script}` at the switch: {done.stderr.decode()}")

    def logs(self) -> str:
        return "".join(host.logs() for host in self.hosts)

    def close(self) -> None:
        # The latest first: a host ends only when those that have entered it are gone.
        for process in reversed(self.processes):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            for stream in (process.stdin, process.stdout):
                if stream:
                    stream.close()
