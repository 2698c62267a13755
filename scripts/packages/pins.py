"""Source packages of Debian unstable in fixed versions, for the libraries that are too old in Debian's releases."""

import hashlib
import pathlib
import subprocess
from typing import NamedTuple

from system import PackagingError, Source, download_sources, output

SUITE = "unstable"
FILE = "scripts/packages/pins.py"


class Pin(NamedTuple):
    source: Source
    # SHA-256 of the source package's .dsc file, which has the checksums of its other files.
    checksum: str


SQLITE = Pin(Source("sqlite3", "3.53.4-2"), "777dcd95dd918525202b89b02f9f1f1e3e1d80e2d39cdec2841b38268069c21d")
NGTCP2 = Pin(Source("ngtcp2", "1.24.0-1"), "c56d5e581d72e38173b9be02d69bca295653dbd24d24020534ce8790e04aa50c")


def describe(description: pathlib.Path) -> Pin:
    """The pin of a .dsc file."""
    return Pin(Source(*description.stem.split("_")), hashlib.sha256(description.read_bytes()).hexdigest())


def download(pin: Pin, folder: pathlib.Path, cache: pathlib.Path) -> pathlib.Path:
    """Downloads the source package, or its successor if Debian has dropped it, and returns its .dsc file.

    A successor is authenticated by the signature of Debian's archive alone.
    """
    name, lists = pin.source.name, cache / f"lists-{SUITE}"
    try:
        download_sources([f"{name}={pin.source.version}"], folder, lists, SUITE)
    except PackagingError as error:
        if "Unable to find a source package" not in str(error):
            raise
        download_sources([name], folder, lists, SUITE)
    description = next(folder.glob("*.dsc"))
    found = describe(description)
    if subprocess.run(["dpkg", "--compare-versions", found.source.version, "ge", pin.source.version]).returncode:
        raise PackagingError(f"the Debian mirror is out of date: it has {name} {found.source.version}, not {pin.source.version}")
    if found.source == pin.source and found != pin:
        raise PackagingError(f"{description.name} has the SHA-256 checksum {found.checksum}, but {FILE} has {pin.checksum}")
    return description


def require(pin: Pin, found: Pin) -> None:
    if found != pin:
        raise PackagingError(
            f"Debian {SUITE} no longer has {' '.join(pin.source)}. Put this in {FILE} and run "
            f'`make test test-packages`:\n    Pin(Source("{found.source.name}", "{found.source.version}"), "{found.checksum}")')


def extract(description: pathlib.Path, folder: pathlib.Path) -> pathlib.Path:
    """Returns the source tree, with Debian's patches applied."""
    output("dpkg-source", "--no-copy", "--extract", description, folder / "tree")
    return folder / "tree"
