#!/usr/bin/env python3
"""Records what a release stores, as a new folder of Tests/Released. It needs root, for a network namespace."""

import argparse
import contextlib
import os
import pathlib
import shutil
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(1, str(ROOT / "scripts/e2e"))

import released_postgres  # noqa: E402
import released_runs  # noqa: E402
import stored_cluster  # noqa: E402
import stored_databases  # noqa: E402
from support import Workspace  # noqa: E402


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=pathlib.Path, help="the release's executable")
    parser.add_argument("commit", help="the first 8 digits of the executable's commit, which name the folder")
    arguments = parser.parse_args()
    patina, target = arguments.executable.resolve(), ROOT / "Tests/Released" / arguments.commit
    if target.exists():
        parser.error(f"{target} exists; remove it to record that release again")
    if not shutil.which(patina):
        parser.error(f"{patina} is not an executable; `make release` builds one")
    if os.geteuid() != 0:
        parser.error("the cluster needs a network namespace; run this as root")

    # The tests find releases by their files, so a failed recording must leave none.
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary) / "release"
        shutil.copytree(pathlib.Path(__file__).with_name("postgres"), folder / "postgres")
        released_postgres.record(str(patina), folder / "postgres")
        for record in (stored_databases.record, stored_cluster.record):
            with contextlib.closing(Workspace(patina)) as workspace:
                record(workspace, folder)
        released_runs.record(patina, ROOT / "scenarios", folder / "runs.tar.xz")
        shutil.move(folder, target)
    print(f"recorded {target.relative_to(ROOT)}; list it in ReleasedTests and RecordingReplayTests")


if __name__ == "__main__":
    main()
