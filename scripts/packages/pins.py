"""Source packages of Debian unstable in fixed versions, for libraries that a package contains and that the host cannot update."""

import hashlib
import pathlib
from typing import NamedTuple

from system import PackagingError, Source, download_sources, output

SUITE = "unstable"


class Pin(NamedTuple):
    source: Source
    # SHA-256 of the source package's .dsc file, which has the checksums of its other files.
    checksum: str


SQLITE = Pin(Source("sqlite3", "3.53.4-2"), "777dcd95dd918525202b89b02f9f1f1e3e1d80e2d39cdec2841b38268069c21d")
NGTCP2 = Pin(Source("ngtcp2", "1.24.0-1"), "c56d5e581d72e38173b9be02d69bca295653dbd24d24020534ce8790e04aa50c")


def unpack(pin: Pin, folder: pathlib.Path, cache: pathlib.Path) -> pathlib.Path:
    """Downloads the source package into `folder`, and returns its tree with Debian's patches applied."""
    name, lists = pin.source.name, cache / f"lists-{SUITE}"
    try:
        download_sources([f"{name}={pin.source.version}"], folder, lists, SUITE)
    except PackagingError:
        # If the archive cannot be reached, this download fails too and reports that.
        download_sources([name], folder, lists, SUITE)
    description = next(folder.glob("*.dsc"))
    version, checksum = description.stem.partition("_")[2], hashlib.sha256(description.read_bytes()).hexdigest()
    if version != pin.source.version:
        raise PackagingError(
            f"Debian {SUITE} no longer has {name} {pin.source.version}. Put this in scripts/packages/pins.py and run "
            f'`make test-packages`:\n    Pin(Source("{name}", "{version}"), "{checksum}")')
    if checksum != pin.checksum:
        raise PackagingError(f"{description.name} has the SHA-256 checksum {checksum}, but scripts/packages/pins.py has {pin.checksum}")
    output("dpkg-source", "--extract", description, folder / "tree")
    return folder / "tree"
