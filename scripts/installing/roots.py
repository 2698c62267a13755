"""Bare Debians, as folders."""

import pathlib
import time

from system import archives, output

SUITES = {12: "bookworm", 13: "trixie"}
# A week: apt's lists in a root name packages that the archive drops in time.
LIFETIME_SECONDS = 7 * 24 * 3600


def bare_root(release: int, cache: pathlib.Path) -> pathlib.Path:
    """What Debian calls required, apt with its lists, and systemd. Made once; hosts write to layers above it."""
    root, made = cache / f"debian{release}", cache / f"debian{release}.made"
    if made.exists() and time.time() - made.stat().st_mtime < LIFETIME_SECONDS:
        return root
    print(f"making a bare Debian {release}, once", flush=True)
    cache.mkdir(parents=True, exist_ok=True)
    made.unlink(missing_ok=True)
    output("rm", "-rf", "--one-file-system", root)
    # The archive and the proxies that this machine uses.
    proxies = cache / "apt.conf"
    settings = ["Acquire::http", "Acquire::https", "Acquire::Check-Valid-Until"]
    proxies.write_text(output("apt-config", "dump", "--no-empty", "--format", '%f "%v";%n', *settings))
    address = next(address for address, suite in archives() if "-" not in suite)
    output(
        "mmdebstrap", "--quiet", "--variant=minbase", "--include=systemd", "--skip=cleanup/apt/lists", f"--aptopt={proxies}",
        SUITES[release], root, f"deb {address} {SUITES[release]} main")
    made.touch()
    return root


def fetch_dependencies(root: pathlib.Path, packages: list[pathlib.Path] | list[str]) -> None:
    """Puts what these packages need into the cache of a root's apt, and installs nothing: hosts have no way to the archive."""
    options = [f"-oDir={root}", f"-oDir::State::status={root}/var/lib/dpkg/status", "-oDir::Cache::pkgcache=", "-oDir::Cache::srcpkgcache="]
    output("apt-get", *options, "install", "--download-only", "--yes", "--no-install-recommends", *packages)
