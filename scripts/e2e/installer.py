"""The installer of Debian packages after interruptions, with mock programs. scripts/installing/dependencies.py tests it on real systems."""

import os
import re
import shutil
import subprocess

from support import Skipped, Workspace, check, check_equal, run, wait_until

# The files that the installer changes, relative to the root.
POLICY = "usr/sbin/policy-rc.d"
CLUSTER_SETTINGS = "etc/postgresql-common/createcluster.d/patina.conf"
NEW_SERVICES = "var/lib/patina-deps.pending"
PERMISSIVE_POLICY = "#!/bin/sh\nexit 0\n"

# Stands in for every program that changes the machine. dpkg-query is real, and reads the database that this writes.
MOCK = r"""#!/bin/bash
cd "$ROOT"
allowed() { [ ! -x usr/sbin/policy-rc.d ] || usr/sbin/policy-rc.d "$@"; }
record() {
    printf 'Package: %s\nStatus: install ok %b\nVersion: 2\nArchitecture: all\nMaintainer: a\nDescription: a\n\n' "$1" "$2" >"records/$1"
    printf '%s\n' "${@:3}" >"dpkg/info/$1.list"
    cat records/* >dpkg/status
}
put() {
    local service=${1%-light}
    case $service in
    haproxy | nginx) record "$service" "$2" "/usr/sbin/$service" ;;
    postgresql) record postgresql-15 "$2" /usr/lib/postgresql/15/bin/postgres ;;
    *) return ;;
    esac
    touch "lib/systemd/system/$service.service"
    record "$service-common" installed "$ROOT/lib/systemd/system/$service.service"
    [ "$2" = installed ] || return
    touch "enabled/$service"
    if allowed "$service" start; then touch "running/$service" "started/$service"; fi
    [ "$service" != postgresql ] || [ -e etc/postgresql-common/createcluster.d/patina.conf ] || touch cluster
}
case ${0##*/} in
put) put "$@" ;;
record) record "$@" ;;
invoke-rc.d) if allowed "$2" stop; then rm -f "running/$2"; fi ;;
update-rc.d) [ "$FAULT" != disable ] && rm -f "enabled/$1" || exit 1 ;;
apt-get)
    echo "$*" >>apt.log
    [ "$1" = install ] || exit 0
    [ ! -e etc/postgresql-common ] || touch had-cluster-settings
    for word; do put "$word" "$([[ $FAULT =~ fail|kill ]] && echo unpacked || echo installed)"; done
    case $FAULT in
    fail) exit 100 ;;
    kill) kill -KILL $PPID ;;
    terminate) kill -TERM $PPID && sleep 0.2 && put nginx installed ;;
    wait) touch waiting && until [ -e proceed ]; do sleep 0.05; done ;;
    esac
    ;;
esac
exit 0
"""


class Machine:
    """A folder that stands for the root, with copies of the scripts whose system paths point into it."""

    def __init__(self, workspace: Workspace, name: str = "root") -> None:
        if not shutil.which("dpkg-query"):
            raise Skipped("needs dpkg-query")
        self.root = root = workspace.directory / name
        for folder in "bin scripts dpkg/info records enabled running started usr/sbin var/lib run etc lib/systemd/system".split():
            (root / folder).mkdir(parents=True)
        (root / "etc/os-release").write_text("ID=debian\nVERSION_ID=13\n")
        for script in ("install-dependencies.sh", "install-debian-packages.sh"):
            text = (workspace.root / "scripts" / script).read_text()
            self.write(f"scripts/{script}", re.sub(r"(?<![\w*}/])/(?=(etc|lib|run|var|usr/sbin|usr/local)\b)", f"{root}/", text))
        for program in ("put", "record", "invoke-rc.d", "update-rc.d", "apt-get", "swift", "pkg-config"):
            self.write(f"bin/{program}", MOCK)
        self.write("bin/id", "#!/bin/sh\necho 0\n")
        self.environment = {"PATH": f"{root}/bin:{os.environ['PATH']}", "ROOT": str(root), "DPKG_ADMINDIR": f"{root}/dpkg"}
        self.shell("for package in $(scripts/install-dependencies.sh --for build --list); do record $package installed /.; done")

    def write(self, path: str, text: str) -> None:
        (self.root / path).write_text(text)
        (self.root / path).chmod(0o755)

    def shell(self, script: str, expect: int | None = 0) -> str:
        return run(["sh", "-ec", script], cwd=self.root, expect=expect, environment=self.environment).stdout

    def install(self, packages: str, fault: str = "") -> None:
        expect = {"fail": 100, "kill": None, "terminate": 1}.get(fault, 0)
        self.shell(f"FAULT={fault} scripts/install-dependencies.sh --for build {packages}", expect)

    def has(self, path: str) -> bool:
        return (self.root / path).exists()

    def services(self, state: str) -> list[str]:
        return sorted(os.listdir(self.root / state))

    def check_clean(self, *own: str) -> None:
        check_equal((self.services("enabled"), self.services("running")), (list(own), list(own)), "the enabled and running services")
        check_equal([path for path in (POLICY, CLUSTER_SETTINGS, NEW_SERVICES) if self.has(path)], [], "the files that are left")


def test_fresh_machine(workspace: Workspace) -> None:
    """New services never start and are disabled. Only PostgreSQL gets cluster settings, and a run with nothing to do is silent."""
    machine = Machine(workspace)
    machine.install("haproxy nginx-light postgresql-client")
    check(not machine.has("had-cluster-settings"), "the cluster settings were written without PostgreSQL")
    machine.install("postgresql")
    machine.check_clean()
    check(not machine.services("started") and not machine.has("cluster"), "a service started, or a cluster was created")
    check_equal(machine.shell("scripts/install-dependencies.sh --for build haproxy"), "", "the output with nothing to do")


def test_architectures(workspace: Workspace) -> None:
    """A package counts as installed if it is installed for the native architecture, whatever its state for another one."""
    machine = Machine(workspace)
    native = machine.shell("dpkg --print-architecture").strip()
    foreign = "armhf" if native == "i386" else "i386"
    for state, is_missing in (("installed", False), ("unpacked", True)):
        machine.write("records/libsqlite3-dev", "".join(
            f"Package: libsqlite3-dev\nStatus: install ok {status}\nVersion: 2\nArchitecture: {architecture}\nMulti-Arch: same\n"
            "Maintainer: a\nDescription: a\n\n" for architecture, status in ((native, state), (foreign, "installed"))))
        machine.shell("cat records/* >dpkg/status")
        machine.install("")
        check_equal(machine.has("apt.log"), is_missing, f"whether apt ran when the native package was {state}")


def test_backports(workspace: Workspace) -> None:
    """On Debian 12, ngtcp2 comes from the backports, after the other packages."""
    machine = Machine(workspace)
    machine.write("etc/os-release", "ID=debian\nVERSION_ID=12\n")
    machine.shell("scripts/install-debian-packages.sh libngtcp2-dev libzstd-dev")
    installed = re.findall(r"--no-remove (.*)", machine.shell("cat apt.log"))
    check_equal(installed, ["libzstd-dev", "--target-release bookworm-backports libngtcp2-dev"], "what apt installed")
    machine.check_clean()


def test_own_services(workspace: Workspace) -> None:
    """A server is left alone if it was installed, is being upgraded or was set up by hand, and so is the machine's policy."""
    states = ("installed", r"triggers-pending\nTriggers-Pending: reload", r"unpacked\nConfig-Version: 1")
    for number, preparation in enumerate([*(f"put nginx '{state}'" for state in states), "touch lib/systemd/system/nginx.service"]):
        machine = Machine(workspace, str(number))
        machine.write(POLICY, PERMISSIVE_POLICY)
        machine.shell(f"{preparation}; put postgresql installed; rm cluster")
        machine.install("haproxy nginx-light postgresql")
        check_equal(machine.shell(f"cat {POLICY}; rm {POLICY}"), PERMISSIVE_POLICY, "the machine's policy")
        check(not machine.has("cluster"), "a further cluster was created")
        machine.check_clean("nginx", "postgresql")


def test_disabled_services(workspace: Workspace) -> None:
    """The policy does not start a disabled service, for which invoke-rc.d puts the action in parentheses. Nor does a leftover policy."""
    machine = Machine(workspace)
    ask = f'for action in start "(start)" "(restart)"; do {POLICY} --quiet cron "$action" 2 && echo 0 || echo $?; done'
    machine.write("bin/apt-get", MOCK.replace('echo "$*" >>apt.log', f"{ask} >answers"))
    machine.install("haproxy", "kill")
    check_equal(machine.shell("cat answers").split(), ["0", "101", "101"], "the answers during the installation")
    check_equal(machine.shell(ask).split(), ["0", "101", "101"], "the answers of the leftover policy")


def test_leftover_unit(workspace: Workspace) -> None:
    """A unit file does not make a service the developer's own if its daemon was removed or only unpacked."""
    machine = Machine(workspace)
    machine.shell("put nginx installed; record nginx config-files /etc/nginx; rm running/nginx; put haproxy unpacked")
    machine.install("haproxy nginx-light")
    machine.check_clean()


def test_repeated_installation(workspace: Workspace) -> None:
    """After a failed or killed run, the next one holds back the services again and removes the files of both."""
    for fault in ("fail", "kill"):
        machine = Machine(workspace, fault)
        machine.install("haproxy postgresql", fault)
        machine.install("haproxy postgresql")
        machine.check_clean()
        check(not machine.services("started") and not machine.has("cluster"), "a service started, or a cluster was created")


def test_nothing_missing(workspace: Workspace) -> None:
    """If dpkg has completed an interrupted installation, the next run disables its services without apt, but no other service."""
    for fault in ("fail", "kill", "disable"):
        machine = Machine(workspace, fault)
        machine.install("haproxy postgresql", fault)
        machine.shell("for package in haproxy postgresql nginx; do put $package installed; done; rm apt.log")
        machine.install("")
        machine.check_clean("nginx")
        check(not machine.has("apt.log"), "apt ran")


def test_terminated(workspace: Workspace) -> None:
    """After SIGTERM, the installer cleans up only when apt has ended."""
    machine = Machine(workspace)
    machine.install("nginx-light", "terminate")
    machine.check_clean()


def test_closed_output(workspace: Workspace) -> None:
    """The installer stops and disables new services even if nothing reads its output any longer, as after `| head -1`."""
    machine = Machine(workspace)
    machine.write(POLICY, PERMISSIVE_POLICY)
    reader, writer = os.pipe()
    os.close(reader)
    command = [machine.root / "scripts/install-debian-packages.sh", "haproxy", "nginx-light"]
    code = workspace.spawn(command, env=os.environ | machine.environment, stdout=writer, stderr=writer).wait()
    os.close(writer)
    machine.shell(f"rm {POLICY}")
    check_equal(machine.services("started"), ["haproxy", "nginx"], "the services that the machine's policy let start")
    machine.check_clean()
    check_equal(code, 0, "the exit code")


def test_concurrent_runs(workspace: Workspace) -> None:
    """A second run does not remove the policy of a run that is still installing."""
    machine = Machine(workspace)
    command, environment = [machine.root / "scripts/install-debian-packages.sh"], os.environ | machine.environment
    first = workspace.spawn([*command, "haproxy"], env=environment | {"FAULT": "wait"}, stdout=subprocess.DEVNULL)
    wait_until(lambda: machine.has("waiting"), 60, "apt runs")
    machine.shell("timeout 1 scripts/install-debian-packages.sh", expect=124)
    check(machine.has(POLICY), "the policy was removed")
    machine.shell("touch proceed")
    check_equal(first.wait(), 0, "the exit code of the first run")
    machine.check_clean()
