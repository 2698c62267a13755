"""Runs docs/guides/containers.md with real Podman and Traefik on two isolated hosts. See `make test-containers`."""

import contextlib
import json
import os
import pathlib
import re
import shutil
from collections.abc import Iterator

from namespaces import Host, Network
from support import Failure, Workspace, check, check_equal, needs_root, only_by_name, time_limit, wait_until

MARKS = [only_by_name, needs_root, time_limit(900)]
IMAGE = "docker.io/library/busybox"
# The hosts have no registry, no journal and no cgroups of their own. crun refuses to run without a cgroup2 mount.
PREPARATION = f"""
mount -t sysfs -o ro sysfs /sys
mount -t cgroup2 -o ro none /sys/fs/cgroup
mkdir -p /dev/shm /tmp/image/bin
touch /etc/resolv.conf
cat > /etc/containers/storage.conf <<END
[storage]
driver = "vfs"
graphroot = "/run/storage"
runroot = "/run/containers"
END
cat > /etc/containers/containers.conf <<END
containers = {{ cgroups = "disabled", default_ulimits = [], log_driver = "k8s-file" }}
network = {{ network_backend = "netavark" }}
engine = {{ cgroup_manager = "cgroupfs", events_logger = "file" }}
END
cp /bin/busybox /tmp/image/bin
for name in sh httpd mkdir nslookup touch; do ln -s busybox /tmp/image/bin/$name; done
tar -C /tmp/image -cf /tmp/image.tar .
podman import --quiet /tmp/image.tar {IMAGE}
ln -sf /.shared/patina /.shared/traefik /usr/bin
"""


class Guide:
    """Runs the guide's blocks of commands in order, each on the hosts that its comments name."""

    def __init__(self, workspace: Workspace, network: Network) -> None:
        self.hosts = network.hosts
        self.blocks: list[str] = re.findall(r"(?s)```sh\n(.*?)```", (workspace.root / "docs/guides/containers.md").read_text())

    def run(self, block: str) -> str:
        """Returns the output of the last part. A part's input is the last line of the part before, which pastes the token."""
        output = ""
        for addresses, script in re.findall(r"(?ms)^# On ([^\n]*)\n(.*?)(?=^# On |\Z)", block):
            for host in self.hosts:
                if host.address in addresses.split():
                    output = host.run("sh", "-ec", script, text=output.strip().rpartition("\n")[2] + "\n", seconds=180).stdout
        return output

    def step(self) -> str:
        return self.run(self.blocks.pop(0))

    def repeat_until(self, *texts: str) -> None:
        """For a block that only reads, and that a person would type later than a test does."""
        block = self.blocks.pop(0)

        def prints_all() -> bool:
            with contextlib.suppress(Failure):
                output = self.run(block)
                return all(text in output for text in texts)
            return False

        wait_until(prints_all, 60, f"{block} prints {texts}")


@contextlib.contextmanager
def podman_hosts(workspace: Workspace) -> Iterator[Guide]:
    """Two hosts with the package's unit, set up as far as the guide's first container."""
    with contextlib.closing(Network(workspace.directory / "hosts", 2)) as network:
        programs = pathlib.Path(os.environ.get("PATINA_TEST_PROGRAMS", workspace.root / ".venv/programs"))
        shutil.copy(workspace.patina, network.shared / "patina")
        shutil.copy(programs / "traefik/bin/traefik", network.shared)
        for host in network.hosts:
            host.shell(PREPARATION)
            host.write("/lib/systemd/system/patina.service", (workspace.root / "packaging/systemd/patina.service").read_text())
        guide = Guide(workspace, network)
        try:
            while "podman run" not in guide.blocks[0]:
                guide.step()
            yield guide
        except Failure as failure:
            raise Failure(f"{failure}\n{network.logs()}") from None


def expect(observer: Host, service: str, health: dict[str, bool], when: str) -> None:
    """Waits until exactly these hosts have an instance, and it passes or fails."""
    def matches() -> bool:
        done = observer.run("curl", "-sf", f"http://127.0.0.1:8500/v1/health/service/{service}", expect=None)
        return done.returncode == 0 and health == {
            each["Node"]["Node"]: all(one["Status"] == "passing" for one in each["Checks"]) for each in json.loads(done.stdout)}

    wait_until(matches, 60, f"{service} is {health} {when}")


def test_from_nothing_to_traefik(workspace: Workspace) -> None:
    """The guide works as printed, and containers that die leave the healthy set, also while the agent or the engine is down."""
    with podman_hosts(workspace) as guide:
        first, second = guide.hosts
        check("10.88.0.1" not in second.shell("ip address"), "the agent must start before the bridge exists")
        guide.step()
        expect(second, "web", {first.name: True, second.name: True}, "after the start")
        guide.repeat_until("Address: 10.0.0.1", "Address: 10.0.0.2")
        guide.step()
        guide.repeat_until("Hello from host-1", "Hello from host-2")
        guide.step()
        check_equal(guide.blocks, [], "the blocks that were not run")
        expect(first, "web", {first.name: True}, "after a clean stop")
        # Podman cannot inspect a container while it exports it. This outlasts `containers.critical_after_secs`.
        export = first.daemon("sh", "-c", "podman export web | { sleep 40; cat >/dev/null; }")
        while export.exit_code is None:
            check("10.0.0.1" in second.shell("curl -sf 127.0.0.1:8500/v1/health/service/web?passing; sleep 1"), "web during an export")
        twice = "curl -s -H 'Host: web.example.com' http://10.0.0.1/ http://10.0.0.1/"
        wait_until(lambda: second.shell(twice) == "Hello from host-1\n" * 2, 30, "Traefik uses only the first host")

        def change(script: str, passes: bool | None) -> None:
            second.shell(script, seconds=180)
            expect(first, "api", {} if passes is None else {second.name: passes}, f"after `{script}`")

        start = f"podman run -d --name api -p 80 -p 127.0.0.1::81 --dns 10.88.0.1 -e SERVICE_NAME=api %s {IMAGE} httpd -f"
        change(start % "--health-cmd 'test -e /ready' --health-interval disable", False)
        change("podman exec api touch /ready; podman healthcheck run api", True)
        check("Address: 10.0.0.1" in second.shell("podman exec api nslookup -type=a web.service.consul"), "DNS on the recreated bridge")
        change("podman kill api", False)
        change("podman rm api", None)
        for unit in ("patina", "patina-podman.socket"):
            change(start % "-e SERVICE_CHECK_TCP=true -e SERVICE_CHECK_INTERVAL=1s", True)
            change(f"systemctl stop {unit}; podman kill api; podman wait api; systemctl start {unit}", False)
            change("podman start api", True)
            # The catalog omits a host whose agent has left.
            change(f"systemctl stop {unit}; podman rm --force --time 0 api", None if unit == "patina" else False)
            change(f"systemctl start {unit}", None)
            rows = "SELECT count(*) FROM consul_services WHERE name = 'api'"
            wait_until(lambda rows=rows: first.run("patina", "query", rows).stdout.strip() == "0", 60, "the row is deleted")
        wait_until(lambda: "container" not in second.run("patina", "status", expect=None).stdout, 30, "no problem is left")
