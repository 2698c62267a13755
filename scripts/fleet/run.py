#!/usr/bin/env python3
"""Runs a fleet from the Debian package in three regions, while the manual's procedures happen at random.

Each host is a bare Debian that systemd boots in namespaces, which reach nothing but each other. An oracle outside Patina judges what the
clients saw. The run needs root, or sudo, and the Python environment of `make deps`. The last line is `N passed, N failed`.
"""

import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path[1:1] = [str(pathlib.Path(__file__).resolve().parents[1] / folder) for folder in ("packages", "installing", "soak", "e2e")]

import disks  # noqa: E402
import ending  # noqa: E402
import hosts  # noqa: E402
import propagation  # noqa: E402
import report  # noqa: E402
import sabotage  # noqa: E402
from deployment import Deployment  # noqa: E402
from fleet import SEARCH_TIME, Fleet  # noqa: E402
from ledger import Key  # noqa: E402
from relay import Relay  # noqa: E402
from schedule import PROCEDURES, UPGRADE, Schedule  # noqa: E402
from support import Failure, check, cores  # noqa: E402
from support.previous import build  # noqa: E402
from support.processes import interrupt_on_stop_signals  # noqa: E402
from system import ROOT, PackagingError  # noqa: E402
from usage import Meter  # noqa: E402
from verdict import Rule  # noqa: E402
from workers import Workers  # noqa: E402

# Thirty hosts saturate two cores, so that the run would measure the machine.
HOSTS, HOSTS_PER_CORE = 30, 9
# The steady phase takes this share of the minutes, within these bounds in seconds.
STEADY_SHARE, STEADY_SECONDS = 0.1, (20, 180)
# systemd uses five. The rest is for ephemeral hosts and this machine.
INOTIFY_PER_HOST = 8
# Only a forced migration is sure to give this rule something to judge.
OPTIONAL_RULES = {Rule.REPORTS}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    path, add = pathlib.Path, parser.add_argument
    add("--patina", type=path, default=ROOT / ".build/release/patina", help="the executable, which is packed unless --package is given")
    add("--package", type=path, help="the Debian package of that executable, from `make packages`")
    add("--previous", default="b6794d96", help="the commit from which hosts are upgraded, or an executable (default: %(default)s)")
    add("--hosts", type=int, default=min(HOSTS, HOSTS_PER_CORE * cores()), help="the permanent hosts, from 6 to 100 (default: %(default)s)")
    add("--minutes", type=float, default=45, help="the run goes on until each procedure has happened once (default: %(default)s)")
    add("--seed", type=int, default=1, help="decides the procedures and the writes (default: %(default)s)")
    add("--rate", type=float, default=10, help="transactions a second, of all hosts together (default: %(default)s)")
    add("--procedures", nargs="*", choices=PROCEDURES, default=PROCEDURES, metavar="NAME", help=f"only some of: {', '.join(PROCEDURES)}")
    add("--remove-rows", action="store_true", help="delete acknowledged rows from a host's database file, so that the run fails")
    add("--expect-loss", action="store_true", help="with --remove-rows, pass only if the oracle finds exactly those rows lost")
    add("--out", type=path, default=ROOT / "runs/fleet", help="the folder for the report, the scenario and the agents' logs")
    add("--cache", type=path, default=ROOT / ".build-packages", help="where the bare Debian is kept")
    arguments = parser.parse_args()
    if not 6 <= arguments.hosts <= 100 or arguments.rate <= 0:
        parser.error("--hosts must be from 6 to 100, and --rate above 0")
    if arguments.expect_loss and not arguments.remove_rows:
        parser.error("--expect-loss needs --remove-rows")
    for file in (arguments.patina, arguments.package):
        if file and not file.is_file():
            parser.error(f"there is no file {file}")
    return arguments


def exercise(fleet: Fleet, arguments: argparse.Namespace) -> tuple[report.Figures, set[Key], set[Key]]:
    """Returns the figures, the rows that were removed on purpose, and those that the oracle found lost."""
    deployment = Deployment(fleet, arguments.rate, arguments.seed)
    schedule, meter = Schedule(deployment, arguments.procedures, arguments.seed), Meter(fleet)
    deployment.set_up(disks.PREVIOUS if UPGRADE in arguments.procedures else disks.CURRENT)
    fleet.say(f"{fleet.size} hosts are ready")
    began = time.monotonic()
    (metering := Workers(fleet.failures)).repeat(meter.sample, lambda: 2)
    steady_seconds = min(max(STEADY_SECONDS[0], 60 * arguments.minutes * STEADY_SHARE), STEADY_SECONDS[1])
    schedule.play(60 * arguments.minutes - steady_seconds - SEARCH_TIME)
    removed = sabotage.remove_rows(deployment) if arguments.remove_rows else set()
    fleet.await_members()
    fleet.sleep(SEARCH_TIME)

    fleet.say("--- steady load")
    usage_in_procedures, steady_began = meter.take(), time.monotonic()
    fleet.relay.traffic()
    fleet.sleep(steady_seconds)
    steady_ended, steady_usage, traffic, load = time.monotonic(), meter.take(), fleet.relay.traffic(), os.getloadavg()[0]
    for workers in (metering, deployment.application.workers, deployment.lookups.workers, deployment.backends.workers):
        workers.stop()

    fleet.say("--- final checks")
    ending.judge_errors(deployment, steady_began, steady_ended)
    ending.try_every_host(deployment)
    ending.await_convergence(deployment)
    schedule.schema.read_reports(dismisses=True)
    permitted_losses = ending.judge_rows(deployment)
    ending.judge_health(fleet)
    numbers = [machine.number for machine in fleet.machines]
    check(not fleet.failures, "a background thread has failed")
    fleet.close()
    deployment.lookups.judge()
    figures = report.Figures(
        fleet.size, arguments.seed, arguments.rate, steady_ended - began, schedule.done, permitted_losses, usage_in_procedures,
        steady_usage, traffic, load, propagation.measured(fleet.ledger, deployment.followers.arrivals, steady_began, steady_ended),
        propagation.simulated(arguments.patina.resolve(), numbers, arguments.rate, arguments.seed, fleet.logs / "fleet.toml"))
    return figures, removed, deployment.application.oracle.lost


def test(arguments: argparse.Namespace, previous: pathlib.Path, work: pathlib.Path) -> None:
    limit, needed = int(pathlib.Path("/proc/sys/fs/inotify/max_user_instances").read_text()), INOTIFY_PER_HOST * arguments.hosts
    check(limit >= needed, f"the hosts' systemd needs more inotify instances: run `sysctl fs.inotify.max_user_instances={needed}`")
    package = arguments.package.resolve() if arguments.package else None
    bare = disks.bare_root(arguments.cache.resolve() / "roots", package)
    hosts.leave_this_machine()
    relay = Relay(arguments.seed)
    disks.make_disk(arguments.patina.resolve(), package, previous, bare, work)
    with contextlib.closing(Fleet(arguments.hosts, relay, work, arguments.out.resolve())) as fleet:
        try:
            figures, removed, lost = exercise(fleet, arguments)
        except Exception:
            if fleet.verdict.violations:
                print("The run ends early. Until now:", *report.rule_lines(fleet.verdict), sep="\n")
            print(*fleet.failures, sep="\n")
            with contextlib.suppress(OSError, EOFError):
                print(f"The load average is {os.getloadavg()[0]:.1f}, and the relay was late by {relay.traffic().late_p99_ms} ms (p99).")
            raise
    print(report.write(figures, fleet.ledger, fleet.verdict, fleet.logs), end="")
    if arguments.expect_loss:
        check(lost == removed, f"{sorted(removed)} were removed, but the oracle found {sorted(lost)} lost")
        print("The oracle failed the run, as it must.")
        return
    check(not fleet.verdict.violations, f"broken rules: {', '.join(fleet.verdict.violations)}")
    unused = [rule for rule in Rule if not fleet.verdict.judged[rule] and rule not in OPTIONAL_RULES]
    check(not unused, f"the run is too short for these rules: {', '.join(unused)}")


def main() -> int:
    arguments = parse_arguments()
    previous = pathlib.Path(arguments.previous)
    if UPGRADE not in arguments.procedures:
        previous = arguments.patina
    elif not previous.is_file():
        previous = build(arguments.previous)
    arguments.out.mkdir(parents=True, exist_ok=True)
    if os.geteuid():
        kept = "--preserve-env=http_proxy,https_proxy,no_proxy"
        os.execvp("sudo", ["sudo", kept, sys.executable, "-B", *sys.argv, "--previous", str(previous)])
    for stale in [*arguments.out.glob("host-*.log"), *arguments.out.glob("report.*")]:
        stale.unlink()
    os.umask(0o022)
    interrupt_on_stop_signals()
    print(f"seed {arguments.seed}; the report and the logs go to {arguments.out}", flush=True)
    try:
        with tempfile.TemporaryDirectory(prefix="patina-fleet-") as work:
            os.chmod(work, 0o755)
            test(arguments, previous.resolve(), pathlib.Path(work))
    except (Failure, PackagingError, subprocess.TimeoutExpired) as failure:
        print(f"FAILED  {failure}\n0 passed, 1 failed")
        return 1
    print("1 passed, 0 failed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
