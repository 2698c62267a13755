#!/usr/bin/env python3
"""Makes what Patina is installed from, out of the objects of `make release`: scripts/packages/run.py [PART ...]

debian: packages for Debian 12 and 13. archive: one file that runs alone, laid out like a release of Corrosion. image: that file for
containers. manual: the site of `make docs`, which the Debian package and the image contain too. clients: a wheel and an archive for npm.
These five are the default. sources: what must be offered beside archive and image.

The same commit, toolchain and Debian packages give the same bytes. Files have the time of the last commit, or SOURCE_DATE_EPOCH.
"""

import argparse
import functools
import hashlib
import os
import pathlib
import platform
import shutil
import sys
import tempfile

import clients
import debian
import documentation
import files
import gnutls
import image
import linking
import monitoring
import ngtcp2
import notices
import sqlite
from system import ROOT, PackagingError, architecture, debian_release, output

USUAL_PARTS = ["debian", "archive", "image", "manual", "clients"]
CHECKSUMS = "checksums.txt"


class Maker:
    """Has a method for each part, and what they share."""

    def __init__(self, build: pathlib.Path, destination: pathlib.Path, cache: pathlib.Path, work: pathlib.Path) -> None:
        self.build, self.destination, self.cache, self.work = build, destination, cache, work
        self.time = source_time()

    def debian(self) -> None:
        self._forget("patina_*.deb", "patina-corrosion_*.deb")
        # What is linked with the C library of Debian 13 does not run with that of 12.
        for release in range(debian_release(), 14):
            edition = debian.Edition(self._version, self.time, release)
            debian.make(edition, self.build, self.cache, self._folder(f"debian{release}"), self.destination)

    def archive(self) -> None:
        name = f"corrosion-{platform.machine()}-unknown-linux-gnu"
        archive = self.destination / f"{name}.tar.gz"
        archive.write_bytes(files.compressed(files.tar({"corrosion": files.File(self._static.read_bytes(), 0o755)}, self.time), level=6))
        (self.destination / f"{archive.name}.sha256").write_text(checksum_line(archive))
        (self.destination / f"{name}.licenses.txt").write_text(self._notices)
        # Beside it, because installers unpack the other one into folders of programs.
        rules = files.tar(files.with_folders(monitoring.tree("monitoring")), self.time)
        (self.destination / "patina-monitoring.tar.gz").write_bytes(files.compressed(rules))

    def image(self) -> None:
        self._forget("patina-*.oci.tar")
        file = self.destination / f"patina-{self._version}-{architecture()}.oci.tar"
        image.make(self._static, self._notices, self._version, self.time, self._folder("image"), file)

    def manual(self) -> None:
        archive = files.tar(files.with_folders(documentation.tree("patina-manual")), self.time)
        (self.destination / "patina-manual.tar.gz").write_bytes(files.compressed(archive))

    def clients(self) -> None:
        self._forget("patina_client-*.whl", "patina-client-*.tgz")
        clients.make_wheel(self.time, self.destination)
        clients.make_npm_archive(self.time, self.destination)

    def sources(self) -> None:
        shutil.rmtree(self.destination / "sources", ignore_errors=True)
        notices.collect_sources(self._gnutls.source, self.destination / "sources", self.cache)

    @functools.cached_property
    def _version(self) -> str:
        return output(self.build / "patina", "--version").split()[-1]

    @functools.cached_property
    def _gnutls(self) -> gnutls.Library:
        return gnutls.static_gnutls(self.cache)

    @functools.cached_property
    def _ngtcp2(self) -> ngtcp2.Library:
        return ngtcp2.pinned_ngtcp2(self.cache)

    @functools.cached_property
    def _sqlite(self) -> sqlite.Library:
        return sqlite.pinned_sqlite(self.cache)

    @functools.cached_property
    def _notices(self) -> str:
        return notices.of_static_executable(self._gnutls.source, self._ngtcp2, self._sqlite)

    @functools.cached_property
    def _static(self) -> pathlib.Path:
        built = {"gnutls": self._gnutls.archive, "sqlite3": self._sqlite.archive, **self._ngtcp2.archives}
        linking.link_static(self.build, self.work / "patina", built)
        return self.work / "patina"

    def _folder(self, name: str) -> pathlib.Path:
        (self.work / name).mkdir()
        return self.work / name

    def _forget(self, *patterns: str) -> None:
        """Those of earlier commits have other names, and a pattern in a command would find both."""
        for file in [file for pattern in patterns for file in self.destination.glob(pattern)]:
            file.unlink()


def source_time() -> int:
    given = os.environ.get("SOURCE_DATE_EPOCH")
    if given is None and not (ROOT / ".git").exists():
        raise PackagingError("this is no clone, so it has no time: set SOURCE_DATE_EPOCH to seconds since 1970")
    text = output("git", "log", "-1", "--format=%ct", cwd=ROOT).strip() if given is None else given
    if not text.isdecimal():
        raise PackagingError(f"SOURCE_DATE_EPOCH must be seconds since 1970, not '{text}'")
    return int(text)


def checksum_line(file: pathlib.Path) -> str:
    return f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", default=USUAL_PARTS)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / ".build/release", help="the folder of the executable and its objects")
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / "dist", help="where the packages go")
    parser.add_argument("--cache", type=pathlib.Path, default=ROOT / ".build-packages", help="where the built libraries are kept")
    arguments = parser.parse_args()
    for part in arguments.parts:
        if part not in [*USUAL_PARTS, "sources"]:
            parser.error(f"there is no part '{part}': {', '.join(USUAL_PARTS)}, sources")
    destination = arguments.out.resolve()
    destination.mkdir(parents=True, exist_ok=True)
    try:
        with tempfile.TemporaryDirectory(prefix="patina-packages-") as work:
            maker = Maker(arguments.build.resolve(), destination, arguments.cache.resolve(), pathlib.Path(work))
            for part in dict.fromkeys(arguments.parts):
                getattr(maker, part)()
    except PackagingError as error:
        print(f"make packages: {error}", file=sys.stderr)
        return 1
    made = [file for file in sorted(destination.iterdir()) if file.is_file() and file.name != CHECKSUMS and file.suffix != ".sha256"]
    (destination / CHECKSUMS).write_text("".join(map(checksum_line, made)))
    for file in made:
        print(f"{file.stat().st_size:11,}  {os.path.relpath(file)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
