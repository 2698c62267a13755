"""What the libraries inside of an executable ask of those who pass it on."""

import pathlib

import ngtcp2
import sqlite
from system import ROOT, Source, download_sources, output, source_of

# The Debian packages whose archives are linked into the executable that runs alone.
LESSER_GPL = ("libc6-dev", "libgnutls28-dev", "nettle-dev", "libgmp-dev", "libtasn1-6-dev")
PERMISSIVE = ("libnghttp2-dev", "libzstd-dev", "libpg-query-dev", "libstdc++6")
LICENCES = ("Apache-2.0", "LGPL-2.1", "LGPL-3", "GPL-2", "GPL-3")

PREFACE = """\
Patina is under the Apache License 2.0, and so are the runtime libraries of Swift that it contains. This executable also contains the
libraries below, as Debian has them. These are under the GNU Lesser General Public License:

{sources}

You may change them and link Patina with them anew, and take the executable apart to debug such changes. With Patina's source,
`make packages` does that link; `make packages ONLY=sources` collects all of these sources. Whoever passes the executable on must pass this
file on with it, and offer the sources in the same place.
"""


def lesser_gpl_sources(gnutls: Source) -> list[Source]:
    return [gnutls if source.name == gnutls.name else source for source in map(source_of, LESSER_GPL)]


def terms_of(package: str) -> str:
    """Debian's record of the copyrights and licences of a package."""
    return _part(source_of(package).name, pathlib.Path("/usr/share/doc", package, "copyright"))


def terms_of_pinned(library: ngtcp2.Library | sqlite.Library) -> str:
    return _part(" ".join(library.source), library.copyright)


def of_static_executable(gnutls: Source, *pinned: ngtcp2.Library | sqlite.Library) -> str:
    sources = "\n".join(f"    {source.name} {source.version}" for source in lesser_gpl_sources(gnutls))
    texts = [_part(name, pathlib.Path("/usr/share/common-licenses", name)) for name in LICENCES]
    return "".join([PREFACE.format(sources=sources), *map(terms_of, LESSER_GPL + PERMISSIVE), *map(terms_of_pinned, pinned), *texts])


def collect_sources(gnutls: Source, folder: pathlib.Path, cache: pathlib.Path) -> None:
    """Patina's last commit, and Debian's source packages in the versions that were linked."""
    download_sources([f"{source.name}={source.version}" for source in lesser_gpl_sources(gnutls)], folder, cache / "lists")
    output("git", "archive", "--prefix=patina/", "--output", folder / "patina.tar.gz", "HEAD", cwd=ROOT)


def _part(title: str, file: pathlib.Path) -> str:
    return f"\n\n======== {title} ========\n\n{file.read_text(errors='replace')}"
