#!/usr/bin/env python3
"""The SQLite of the archive and the image. They get no system updates, so they link Debian unstable's instead of this machine's.

Run as a script, it builds the library and prints the folder of its shared form, against which tests can run.
"""

import argparse
import hashlib
import os
import pathlib
import re
import shutil
import sys
from typing import NamedTuple

import pins
from system import ROOT, PackagingError, Source, output, source_of

FLAGS = "-O2 -fno-strict-aliasing -fPIC -fstack-protector-strong -D_FORTIFY_SOURCE=2 -ffunction-sections -fdata-sections"


class Library(NamedTuple):
    archive: pathlib.Path
    # The same objects as a shared library, so that tests can run against them.
    shared: pathlib.Path
    copyright: pathlib.Path
    source: Source


def pinned_sqlite(cache: pathlib.Path) -> Library:
    """Built once for each pin and compiler, which takes a minute or two."""
    recipe = [*pins.SQLITE, source_of("gcc"), FLAGS]
    folder = cache / f"sqlite-{hashlib.sha256(repr(recipe).encode()).hexdigest()[:12]}"
    library = Library(folder / "libsqlite3.a", folder / "shared/libsqlite3.so.0", folder / "copyright", pins.SQLITE.source)
    # The copyright file is written last, so an interrupted build starts again.
    if not library.copyright.exists():
        print(f"building SQLite {library.source.version} of Debian {pins.SUITE}, once", file=sys.stderr, flush=True)
        shutil.rmtree(folder, ignore_errors=True)
        tree = pins.unpack(pins.SQLITE, folder, cache)
        _build(tree, library)
        shutil.copy(tree / "debian/copyright", library.copyright)
        shutil.rmtree(tree)
    return library


def _debian_options(rules: str) -> tuple[list[str], list[str]]:
    """The feature switches of `./configure` and the macros in Debian's rules file."""
    lines = rules.replace("\\\n", " ").splitlines()
    switches = [word for line in lines if line.lstrip().startswith("./configure") for word in re.findall(r"--(?:en|dis)able-\S+", line)]
    macros = [word for line in lines if line.startswith("export CFLAGS") for word in re.findall(r"-DSQLITE_\S+", line)]
    if not switches or "-DSQLITE_ENABLE_PREUPDATE_HOOK" not in macros:
        raise PackagingError("SQLite's debian/rules has a new layout: adapt _debian_options in scripts/packages/sqlite.py")
    return switches, macros


def _build(tree: pathlib.Path, library: Library) -> None:
    switches, macros = _debian_options((tree / "debian/rules").read_text())
    flags = " ".join([FLAGS, f"-ffile-prefix-map={tree}=.", *macros])
    environment = {"PATH": "/usr/bin:/bin", "LC_ALL": "C", "CC": "gcc", "CFLAGS": flags}
    output("./configure", *switches, "--disable-tcl", "--disable-readline", cwd=tree, environment=environment)
    output("make", f"-j{len(os.sched_getaffinity(0))}", "libsqlite3.a", cwd=tree, environment=environment)
    shutil.copy(tree / "libsqlite3.a", library.archive)
    library.shared.parent.mkdir()
    output(
        "gcc", "-shared", f"-Wl,-soname,{library.shared.name}", "-Wl,--no-undefined", "-o", library.shared,
        "-Wl,--whole-archive", library.archive, "-Wl,--no-whole-archive", "-lm")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cache", type=pathlib.Path, default=ROOT / ".build-packages", help="where the library is kept once it is built")
    try:
        print(pinned_sqlite(parser.parse_args().cache.resolve()).shared.parent)
    except PackagingError as error:
        print(f"sqlite.py: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
