#!/usr/bin/python3 -IS
"""Stands in for systemctl at the hosts of namespaces.py, where no systemd runs.

It starts the command of a unit as systemd would: as its user, with its folders, and behind the walls that the unit asks for. It starts
nothing again by itself, and an agent that has to be killed is an error.
"""

import glob
import os
import pathlib
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys

STATE = "/run/systemd"
# systemd's own, for the start and for the end.
TIMEOUT_SECONDS = 90


def settings(unit: str) -> dict[str, str]:
    for folder in ("/etc/systemd/system", "/lib/systemd/system"):
        if os.path.exists(f"{folder}/{unit}"):
            paths = [f"{folder}/{unit}", *sorted(glob.glob(f"/etc/systemd/system/{unit}.d/*.conf"))]
            lines = [line for path in paths for line in pathlib.Path(path).read_text().splitlines()]
            return dict(line.strip().split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
    sys.exit(f"Unit {unit} not found.")


def process(unit: str) -> int | None:
    """A descriptor of the unit's process, while that runs."""
    try:
        with open(f"{STATE}/{unit}.pid") as file:
            return os.pidfd_open(int(file.read()))
    except (FileNotFoundError, ProcessLookupError):
        return None


def folders(service: dict[str, str], key: str, below: str) -> list[str]:
    return [f"{below}/{name}" for name in service.get(key, "").split()]


def walls(service: dict[str, str], writable: list[str]) -> list[str]:
    """Commands that take from the unit's own view of the files what it is not to have."""
    protected = {"strict": ["/", "/run", "/tmp"], "full": ["/usr", "/etc"], "true": ["/usr"], "yes": ["/usr"]}
    commands = [f"mount --bind {folder} {folder}" for folder in writable]
    for folder in protected.get(service.get("ProtectSystem", ""), []):
        commands += [f"mountpoint -q {folder} || mount --rbind {folder} {folder}", f"mount -o remount,bind,ro {folder}"]
    if service.get("PrivateTmp") in ("true", "yes"):
        commands += [f"mount -t tmpfs tmpfs {folder}" for folder in ("/tmp", "/var/tmp")]
    if service.get("ProtectHome") in ("true", "yes"):
        commands += [f"mount -t tmpfs -o ro,mode=000 tmpfs {folder}" for folder in ("/root", "/home")]
    return commands


def listen(unit: dict[str, str]) -> socket.socket:
    path, listener = unit["ListenStream"], socket.socket(socket.AF_UNIX)
    pathlib.Path(path).unlink(missing_ok=True)
    listener.bind(path)
    shutil.chown(path, unit["SocketUser"])
    os.chmod(path, int(unit["SocketMode"], 8))
    listener.listen()
    return listener


def start(unit: str) -> None:
    """A socket unit starts its service at once, not at the first connection."""
    service = settings(unit.replace(".socket", ".service"))
    if process(unit) is not None:
        return
    user, environment, writable = service.get("User", "root"), {"PATH": os.environ["PATH"]}, []
    for kind, below in (("State", "/var/lib"), ("Runtime", "/run")):
        for folder in folders(service, f"{kind}Directory", below):
            os.makedirs(folder, exist_ok=True)
            shutil.chown(folder, user, user)
            environment[f"{kind.upper()}_DIRECTORY"] = folder
            writable.append(folder)
    notices = None
    if service.get("Type") == "notify":
        notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        notices.bind(f"\0{unit}")
        environment["NOTIFY_SOCKET"] = f"@{unit}"
    become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups", *(["--no-new-privs"] * ("NoNewPrivileges" in service))]
    for capability in service.get("AmbientCapabilities", "").lower().split():
        become += [f"--{kind}-caps=+{capability.removeprefix('cap_')}" for kind in ("inh", "ambient")]
    listener = listen(settings(unit)) if unit.endswith(".socket") else None
    activation = ["exec 3<&0 </dev/null", "export LISTEN_FDS=1 LISTEN_PID=$$"] if listener else []
    script = "\n".join([*walls(service, writable), *activation, f"cd {service.get('WorkingDirectory', '/')}", 'exec "$@"'])
    # A unit without a sandbox sees later mounts, such as the network namespaces of containers.
    private = ["unshare", "--mount"] if walls(service, writable) else []
    with open(f"/var/log/{unit}.out", "ab") as log:
        child = subprocess.Popen(
            [*private, "sh", "-ec", script, "sh", *become, *shlex.split(service["ExecStart"])],
            stdin=listener.fileno() if listener else subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True)
    with open(f"{STATE}/{unit}.pid", "w") as file:
        file.write(str(child.pid))
    while notices:
        if notices not in select.select([notices, os.pidfd_open(child.pid)], [], [], TIMEOUT_SECONDS)[0]:
            sys.exit(f"Job for {unit} failed.")
        if b"READY=1" in notices.recv(4096):
            return


def stop(unit: str) -> None:
    if (running := process(unit)) is not None:
        signal.pidfd_send_signal(running, signal.SIGTERM)
        if not select.select([running], [], [], TIMEOUT_SECONDS)[0]:
            sys.exit(f"{unit} still runs {TIMEOUT_SECONDS} s after SIGTERM.")
        os.remove(f"{STATE}/{unit}.pid")
    for folder in folders(settings(unit), "RuntimeDirectory", "/run"):
        shutil.rmtree(folder, ignore_errors=True)


def main() -> None:
    verb, *names = (word for word in sys.argv[1:] if not word.startswith("--"))
    if verb not in ("daemon-reload", "reset-failed", "enable", "disable", "start", "stop", "restart", "is-active"):
        sys.exit(f"this stand-in of systemctl does not know {verb}")
    for unit in (name if name.endswith(".socket") else name.removesuffix(".service") + ".service" for name in names):
        settings(unit)
        if verb == "is-active" and process(unit) is None:
            sys.exit(3)
        if verb in ("stop", "restart") or (verb == "disable" and "--now" in sys.argv):
            stop(unit)
        if verb in ("start", "restart") or (verb == "enable" and "--now" in sys.argv):
            start(unit)


if __name__ == "__main__":
    main()
