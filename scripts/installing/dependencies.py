"""What scripts/install-dependencies.sh does to a developer's machine."""

import pathlib
import shutil

from harness import check, check_equal, run
from hosts import ENVIRONMENT, PATIENCE_SECONDS, Host, booted

SCRIPTS = pathlib.Path(__file__).resolve().parents[1]
# The servers that tests need, by package, with their services.
SERVERS = {"haproxy": "haproxy", "nginx-light": "nginx", "postgresql": "postgresql", "prometheus": "prometheus", "unbound": "unbound"}
PERMISSIVE_POLICY = "#!/bin/sh\nexit 0"


def build_libraries(bare: pathlib.Path, work: pathlib.Path) -> None:
    """a fresh Debian, and one with its own ngtcp2, get version 1.11 or later; apt's sources stay as they were; a second run needs no apt"""
    root = work / "root"
    run(["cp", "--archive", "--reflink=auto", bare, root], timeout=PATIENCE_SECONDS)
    shutil.copy("/etc/hosts", root / "etc")
    (root / "srv/scripts").mkdir()
    for script in ("install-dependencies.sh", "install-debian-packages.sh"):
        shutil.copy(SCRIPTS / script, root / "srv/scripts")
    (root / "usr/local/bin/swift").symlink_to("/bin/true")

    def shell(script: str) -> str:
        words = ["unshare", "--pid", "--kill-child", "--mount-proc", f"--root={root}", "env", *ENVIRONMENT, "sh", "-ec", script]
        return run(words, timeout=PATIENCE_SECONDS).stdout

    install, settings = "/srv/scripts/install-dependencies.sh --for build", "find /etc/apt -type f -exec md5sum {} +"
    before = shell(settings)
    for preparation in (":", "apt-get purge --yes 'libngtcp2*'; apt-get install --yes libngtcp2-dev libngtcp2-crypto-gnutls-dev"):
        shell(preparation)
        shell(install)
        shell("pkg-config --print-errors 'libngtcp2 >= 1.11' 'libngtcp2_crypto_gnutls >= 1.11'")
        check_equal(shell(settings), before, "apt's settings")
    check_equal(shell(f"ln -s /bin/false /usr/local/bin/apt-get; {install}"), "", "what a second run prints")


def servers(bare: pathlib.Path, work: pathlib.Path) -> None:
    """new servers are left stopped and disabled, with or without a policy-rc.d; the developer's own server and policy are not touched"""
    for own, policy in (("haproxy", None), ("nginx-light", PERMISSIVE_POLICY)):
        with booted(1, bare, work) as host:
            # This also shows that Debian would start and enable a server here.
            host.shell(f"apt-get install --yes --no-install-recommends {own}")
            running = _state(host, SERVERS[own])
            check_equal(running[:2], ["active", "enabled"], "the developer's own server")
            if policy:
                host.put("/usr/sbin/policy-rc.d", policy)
                host.shell("chmod 755 /usr/sbin/policy-rc.d")
            host.put("/srv/install-debian-packages.sh", SCRIPTS / "install-debian-packages.sh")
            host.shell(f"/srv/install-debian-packages.sh {' '.join(SERVERS)}")

            check_equal(_state(host, SERVERS[own]), running, "the developer's own server afterwards")
            for service in sorted(set(SERVERS.values()) - {SERVERS[own]}):
                check_equal(_state(host, service)[:2], ["inactive", "disabled"], service)
                check(policy or host.unit("ExecMainStartTimestampMonotonic", service) == "0", f"{service} has run")
            check_equal(host.shell("pg_lsclusters --no-header"), "", "PostgreSQL's clusters")
            check(not (host.root / "etc/postgresql-common/createcluster.d/patina.conf").exists(), "the setting for clusters is left")
            left = host.root / "usr/sbin/policy-rc.d"
            check_equal(left.read_text() if left.exists() else None, policy, "policy-rc.d")


def _state(host: Host, service: str) -> list[str]:
    return [host.unit(fact, service) for fact in ("ActiveState", "UnitFileState", "InvocationID")]
