#!/usr/bin/env python3
"""Plays programs that install and call `corrosion`, each on three hosts of its own, from the download to the removal. Needs root.

A stand-in reads as strictly as its original and gives up when that does; where that waits for ever, after a minute. The hosts are
namespaces (scripts/e2e/namespaces.py): no file, port or user of this machine is touched. systemd, Docker and supervisord are played too.
"""

import argparse
import contextlib
import pathlib
import sys
import tempfile
import textwrap
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

import coolify
import corro_port
import drivers
import jiji
import namespaces
import pilots
import ployz
import uncloud
from play import Ended, Play, Release

CALLERS = {
    "sentinel": coolify.sentinel, "coold": coolify.coold, "uncloud": uncloud.uncloud, "ployz2": ployz.ployz2, "ployz": ployz.ployz,
    "jiji": jiji.jiji, "pilots": pilots.pilots, "corro-port": corro_port.corro_port, "drivers": drivers.drivers,
}


def perform(name: str, folder: pathlib.Path, release: Release, arguments: argparse.Namespace) -> bool:
    """Plays one caller, prints how it went, and says whether all went well."""
    began = time.monotonic()
    with contextlib.closing(namespaces.Network(folder / name, 3)) as network:
        play = Play(network, release, arguments.rows, arguments.verbose)
        with contextlib.suppress(Ended):
            CALLERS[name](play)
        print(f"{'FAILED' if play.faults else 'ok':8}{name} ({play.steps} steps, {time.monotonic() - began:.1f} s)", flush=True)
        if play.faults:
            print(textwrap.indent("\n".join([*play.faults, network.logs()]), "    "), flush=True)
    return not play.faults


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", type=pathlib.Path, default=".build/release/patina", help="the executable, of which an archive is made")
    parser.add_argument("--archive", type=pathlib.Path, help="a release archive in its place, whose program must need only the C library")
    parser.add_argument("--rows", type=int, default=10_000, help="of the largest transactions (default: 10000, as the callers have it)")
    parser.add_argument("--verbose", action="store_true", help="print every step with its time")
    parser.add_argument("names", nargs="*", metavar="caller", help=f"of {', '.join(CALLERS)} (default: all)")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in CALLERS]:
        parser.error(f"there is no stand-in of {', '.join(unknown)}")
    if not (source := arguments.archive or arguments.patina).is_file():
        parser.error(f"there is no file {source}")
    if arguments.rows < 1:
        parser.error("--rows is at least 1")
    if not namespaces.possible():
        return 1
    with tempfile.TemporaryDirectory(prefix="patina-callers-") as temporary:
        folder = pathlib.Path(temporary)
        release = Release(folder / "release", arguments.patina, arguments.archive)
        results = [perform(name, folder, release, arguments) for name in dict.fromkeys(arguments.names or CALLERS)]
    print(f"{sum(results)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
