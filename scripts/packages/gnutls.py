"""A GnuTLS that can be linked statically. Debian's refers to p11-kit, which exists as a shared library only."""

import hashlib
import os
import pathlib
import shutil
from typing import NamedTuple

from system import PackagingError, Source, download_sources, output, source_of

# Debian's sources and patches, without what would load other libraries (smart cards, TPMs, compression) or convert names.
OPTIONS = [
    "--prefix=/usr", "--sysconfdir=/etc", "--with-default-trust-store-file=/etc/ssl/certs/ca-certificates.crt",
    "--enable-static", "--disable-shared", "--with-pic", "--with-included-unistring",
    "--without-p11-kit", "--without-idn", "--without-tpm", "--without-tpm2", "--without-zlib", "--without-brotli", "--without-zstd",
    "--disable-cxx", "--disable-doc", "--disable-guile", "--disable-libdane", "--disable-nls", "--disable-tests", "--disable-tools",
    "--disable-maintainer-mode", "--disable-dependency-tracking", "--disable-gcc-warnings",
]
FLAGS = "-O2 -fstack-protector-strong -D_FORTIFY_SOURCE=2 -ffunction-sections -fdata-sections"


class Library(NamedTuple):
    archive: pathlib.Path
    source: Source


def static_gnutls(cache: pathlib.Path) -> Library:
    """Built once for each version of the installed GnuTLS, which takes some minutes."""
    installed = source_of("libgnutls28-dev")
    recipe = [installed, source_of("nettle-dev"), source_of("gcc"), OPTIONS, FLAGS]
    folder = cache / f"gnutls-{hashlib.sha256(repr(recipe).encode()).hexdigest()[:12]}"
    archive, version = folder / "libgnutls.a", folder / "version"
    if not version.exists():
        print(f"building GnuTLS {installed.version} without p11-kit, once", flush=True)
        shutil.rmtree(folder, ignore_errors=True)
        tree = _unpack(installed, folder, cache / "lists")
        environment = {"PATH": "/usr/bin:/bin", "LC_ALL": "C", "CC": "gcc", "CFLAGS": f"{FLAGS} -ffile-prefix-map={tree}=."}
        # Debian's patches add files to the makefiles' sources. Neither translations nor documents are made.
        output("autoreconf", "--force", "--install", cwd=tree, environment=environment | {"AUTOPOINT": "true", "GTKDOCIZE": "true"})
        output("./configure", *OPTIONS, cwd=tree, environment=environment)
        for part in ("gl", "lib"):
            output("make", f"-j{len(os.sched_getaffinity(0))}", "-C", part, cwd=tree, environment=environment)
        shutil.copy(tree / "lib/.libs/libgnutls.a", archive)
        version.write_text(output("dpkg-parsechangelog", "--show-field", "Version", cwd=tree).strip())
        shutil.rmtree(tree)
    return Library(archive, Source(installed.name, version.read_text()))


def _unpack(installed: Source, folder: pathlib.Path, lists: pathlib.Path) -> pathlib.Path:
    try:
        download_sources([f"{installed.name}={installed.version}"], folder, lists)
    except PackagingError:
        # The archive drops a version when it has mended it.
        download_sources([installed.name], folder, lists)
        print(f"the archive has no source of GnuTLS {installed.version}: taking its newest", flush=True)
    output("dpkg-source", "--extract", next(folder.glob("*.dsc")), folder / "tree")
    return folder / "tree"
