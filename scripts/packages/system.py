"""What the packages take from the machine that makes them: its programs, its Debian, its archive."""

import functools
import pathlib
import platform
import subprocess
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
Word = str | pathlib.Path


class PackagingError(Exception):
    """Says what is missing, or what failed."""


def output(*words: Word, cwd: pathlib.Path | None = None, environment: dict[str, str] | None = None) -> str:
    """Runs a program and gives what it printed. What it says besides is shown only when it fails."""
    try:
        done = subprocess.run(words, cwd=cwd, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace")
    except FileNotFoundError:
        raise PackagingError(f"there is no program {words[0]}") from None
    if done.returncode:
        raise PackagingError(f"`{' '.join(map(str, words)):.300}` exited {done.returncode}\n{done.stdout[-2000:]}{done.stderr[-4000:]}")
    return done.stdout


@functools.cache
def architecture() -> str:
    """As Debian and OCI call it: amd64, arm64."""
    return output("dpkg", "--print-architecture").strip()


def is_debian() -> bool:
    try:
        return platform.freedesktop_os_release()["ID"] == "debian"
    except OSError:
        return False


def debian_release() -> int:
    """The number of this machine's Debian."""
    facts = platform.freedesktop_os_release()
    if facts["ID"] != "debian" or facts.get("VERSION_ID") not in ("12", "13"):
        raise PackagingError(f"packages are made on Debian 12 or 13; this is {facts['PRETTY_NAME']}")
    return int(facts["VERSION_ID"])


class Source(NamedTuple):
    """A source package of Debian."""

    name: str
    version: str


def source_of(package: str) -> Source:
    """What an installed package was made from."""
    return Source(*output("dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}\n", package).split()[:2])


def archives() -> list[tuple[str, str]]:
    """Address and suite of each archive of Debian that apt uses here."""
    lines = output("apt-get", "indextargets", "--format", "$(ORIGIN)\t$(REPO_URI)\t$(RELEASE)", "Created-By: Packages").splitlines()
    found = sorted({(address, suite) for origin, address, suite in (line.split("\t") for line in lines) if origin == "Debian"})
    if not found:
        raise PackagingError("apt knows no archive of Debian on this machine: apt-get update")
    return found


def _main_archive() -> str:
    """The address of the archive with all suites. Security updates have an archive of their own, whose suite has a hyphen."""
    try:
        known = archives()
    except PackagingError:
        # A container image often has no package lists, so apt does not know the origin of its sources.
        words = output("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI) $(RELEASE)", "Component: main").split()
        known = [(address, suite) for address, suite in zip(words[::2], words[1::2], strict=True) if "/debian" in address]
    for address, suite in known:
        if "-" not in suite:
            return address
    raise PackagingError("apt knows no main archive of Debian on this machine: check its sources, and run apt-get update")


def download_sources(wanted: list[str], folder: pathlib.Path, lists: pathlib.Path, suite: str | None = None) -> None:
    """Fetches source packages, `NAME` or `NAME=VERSION`. apt checks their signatures, and keeps its lists in `lists`, not the machine's.

    They come from this machine's release, or from another `suite` of the same archive.
    """
    (lists / "partial").mkdir(parents=True, exist_ok=True)
    folder.mkdir(parents=True, exist_ok=True)
    sources = lists.with_suffix(".list")
    keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
    places = archives() if suite is None else [(_main_archive(), suite)]
    sources.write_text("".join(f"deb-src [signed-by={keyring}] {address} {name} main\n" for address, name in places))
    options = [f"-oDir::Etc::SourceList={sources}", "-oDir::Etc::SourceParts=-", f"-oDir::State::Lists={lists}", f"-oDir::Cache={lists}"]
    output("apt-get", *options, "--error-on=any", "update")
    output("env", "LC_ALL=C", "apt-get", *options, "source", "--download-only", "--only-source", *wanted, cwd=folder)
