#!/usr/bin/env python3
"""The SQLite that Patina links. Those of Debian 12 and 13 give wrong results, so it is built from Debian unstable's source package.

Run as a script, it points LINK to the folder that the linker must search first. That folder is empty if the system's library is used.
"""

import argparse
import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from typing import NamedTuple

import pins
from system import ROOT, PackagingError, Source, is_debian, output, source_of

# A system library of this version or a later one needs no replacement.
OLDEST_CORRECT = "3.53.4"
# Without the amalgamation, the files compile in parallel, and `sqlite3FindFunction` stays visible (csqlite.h).
SWITCHES = ["--disable-amalgamation", "--disable-tcl", "--disable-readline", "--enable-fts4", "--enable-fts5"]
# Debian's options. Several change results, so they are fixed here and do not follow the source package.
OPTIONS = [
    "ALLOW_ROWID_IN_VIEW", "ENABLE_COLUMN_METADATA", "ENABLE_DBPAGE_VTAB", "ENABLE_DBSTAT_VTAB", "ENABLE_FTS3", "ENABLE_FTS3_PARENTHESIS",
    "ENABLE_PREUPDATE_HOOK", "ENABLE_RTREE", "ENABLE_SESSION", "ENABLE_STMTVTAB", "ENABLE_UNLOCK_NOTIFY", "ENABLE_UPDATE_DELETE_LIMIT",
    "LIKE_DOESNT_MATCH_BLOBS", "MAX_SCHEMA_RETRY=25", "MAX_VARIABLE_NUMBER=250000", "SECURE_DELETE", "SOUNDEX", "STRICT_SUBTYPE", "USE_URI",
]
FLAGS = [
    "-O2", "-fno-strict-aliasing", "-fPIC", "-fno-semantic-interposition", "-fstack-protector-strong", "-D_FORTIFY_SOURCE=2",
    "-ffunction-sections", "-fdata-sections", *(f"-DSQLITE_{option}" for option in OPTIONS),
]


class Library(NamedTuple):
    archive: pathlib.Path
    copyright: pathlib.Path
    source: Source


def pinned_sqlite(cache: pathlib.Path) -> Library:
    """For the packages, which must be reproducible."""
    library, found = _built(cache)
    pins.require(pins.SQLITE, found)
    return library


def _built(cache: pathlib.Path) -> tuple[Library, pins.Pin]:
    """The pinned version, or its successor if Debian has dropped it. It is built once for each pin and compiler."""
    recipe = [*pins.SQLITE, source_of("gcc"), SWITCHES, FLAGS]
    folder = cache / f"sqlite-{hashlib.sha256(repr(recipe).encode()).hexdigest()[:12]}"
    folder.mkdir(parents=True, exist_ok=True)
    with (cache / "sqlite.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # The source package's description is moved here last, so an interrupted build starts again.
        if not any(folder.glob("*.dsc")):
            shutil.rmtree(folder / "source", ignore_errors=True)
            _build(folder, cache)
    found = pins.describe(next(folder.glob("*.dsc")))
    return Library(folder / "libsqlite3.a", folder / "copyright", found.source), found


def _build(folder: pathlib.Path, cache: pathlib.Path) -> None:
    _say(f"building SQLite from the source package of Debian {pins.SUITE}, once; this takes about a minute")
    description = pins.download(pins.SQLITE, folder / "source", cache)
    if (found := pins.describe(description).source) != pins.SQLITE.source:
        _say(f"Debian no longer has SQLite {pins.SQLITE.source.version}; using {found.version}")
    # SQLite's makefile fails in a path with spaces, which the checkout may have.
    with tempfile.TemporaryDirectory(prefix="patina-sqlite-") as work:
        tree = pins.extract(description, pathlib.Path(work))
        environment = {"PATH": "/usr/bin:/bin", "LC_ALL": "C", "CC": "gcc", "CFLAGS": " ".join([*FLAGS, f"-ffile-prefix-map={tree}=."])}
        output("./configure", *SWITCHES, cwd=tree, environment=environment)
        output("make", f"-j{len(os.sched_getaffinity(0))}", "libsqlite3.a", cwd=tree, environment=environment)
        for name in ("libsqlite3.a", "debian/copyright"):
            shutil.copy(tree / name, folder)
    description.rename(folder / description.name)
    shutil.rmtree(description.parent)


def _say(text: str) -> None:
    print(f"make deps: {text}", file=sys.stderr, flush=True)


def _search_folder(choice: str, cache: pathlib.Path) -> pathlib.Path:
    if choice == "current" and subprocess.run(["pkg-config", f"--atleast-version={OLDEST_CORRECT}", "sqlite3"]).returncode:
        if is_debian():
            return _built(cache)[0].archive.parent
        _say(f"this system's SQLite may give wrong results; install {OLDEST_CORRECT} or later where pkg-config finds it")
    (cache / "sqlite-system").mkdir(exist_ok=True)
    return cache / "sqlite-system"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("link", type=pathlib.Path, metavar="LINK")
    parser.add_argument("--use", choices=["current", "system"], default="current", help="system: its library, whatever the version")
    parser.add_argument("--cache", type=pathlib.Path, default=ROOT / ".build-packages", help="where the library is kept once it is built")
    arguments = parser.parse_args()
    for needed in (arguments.cache, arguments.link.parent):
        needed.mkdir(parents=True, exist_ok=True)
    try:
        output("ln", "-sfn", _search_folder(arguments.use, arguments.cache.resolve()), arguments.link)
    except PackagingError as error:
        _say(f"cannot build SQLite: {str(error).rstrip()}")
        _say("correct that, or add SQLITE=system to the make command to use the system's library, which gives some wrong results")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
