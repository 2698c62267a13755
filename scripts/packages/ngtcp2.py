#!/usr/bin/env python3
"""The ngtcp2 of the archive, the image and the Debian 12 package. Debian 12's own has assertions that a peer can trigger.

Run as a script, it builds the libraries and prints the folder of their shared forms, against which tests can run.
"""

import argparse
import hashlib
import os
import pathlib
import shutil
import sys
from typing import NamedTuple

import pins
from system import ROOT, PackagingError, Source, output, source_of

# Where each library is built, by the name with which the objects ask for it.
FOLDERS = {"ngtcp2": "lib", "ngtcp2_crypto_gnutls": "crypto/gnutls"}
OPTIONS = ["--enable-lib-only", "--with-gnutls", "--without-openssl", "--with-pic", "--disable-dependency-tracking"]
# Assertions stay on, as in Debian's build: an abort is better than running on with corrupt state.
FLAGS = "-O2 -fstack-protector-strong -D_FORTIFY_SOURCE=2 -ffunction-sections -fdata-sections"


class Library(NamedTuple):
    archives: dict[str, pathlib.Path]
    # The folder of the shared libraries.
    shared: pathlib.Path
    copyright: pathlib.Path
    source: Source


def pinned_ngtcp2(cache: pathlib.Path) -> Library:
    """Built once for each pin, compiler and GnuTLS, which takes about a minute."""
    recipe = [pins.NGTCP2, source_of("gcc"), source_of("libgnutls28-dev"), OPTIONS, FLAGS]
    folder = cache / f"ngtcp2-{hashlib.sha256(repr(recipe).encode()).hexdigest()[:12]}"
    library = Library({name: folder / f"lib{name}.a" for name in FOLDERS}, folder / "shared", folder / "copyright", pins.NGTCP2.source)
    # The copyright file is written last, so an interrupted build starts again.
    if not library.copyright.exists():
        print(f"building ngtcp2 {library.source.version} of Debian {pins.SUITE}, once", file=sys.stderr, flush=True)
        shutil.rmtree(folder, ignore_errors=True)
        description = pins.download(pins.NGTCP2, folder, cache)
        pins.require(pins.NGTCP2, pins.describe(description))
        tree = pins.extract(description, folder)
        _build(tree, library)
        shutil.copy(tree / "debian/copyright", library.copyright)
        shutil.rmtree(tree)
    return library


def _build(tree: pathlib.Path, library: Library) -> None:
    environment = {"PATH": "/usr/bin:/bin", "LC_ALL": "C", "CC": "gcc", "CFLAGS": f"{FLAGS} -ffile-prefix-map={tree}=."}
    output("./configure", *OPTIONS, cwd=tree, environment=environment)
    library.shared.mkdir()
    for name, part in FOLDERS.items():
        output("make", f"-j{len(os.sched_getaffinity(0))}", "-C", part, cwd=tree, environment=environment)
        built = tree / part / ".libs"
        shutil.copy(built / f"lib{name}.a", library.archives[name])
        # The shortest of these names is the one that executables load.
        shutil.copy(min(built.glob(f"lib{name}.so.*")), library.shared)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cache", type=pathlib.Path, default=ROOT / ".build-packages", help="where the libraries are kept once built")
    try:
        print(pinned_ngtcp2(parser.parse_args().cache.resolve()).shared)
    except PackagingError as error:
        print(f"ngtcp2.py: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
