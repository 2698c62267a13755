"""Which SQLite and which executable the Makefile chooses, with mocks of apt and the compilers. `make test-first-run` uses real ones."""

import hashlib
import os
import platform
import re
import shutil

from support import Skipped, check, check_equal, run

# Debian's archive has the SQLite version $OFFERED, and the system has $SYSTEM. A built library contains its version.
MOCK = r"""#!/bin/bash
case "${0##*/} $*" in
'pkg-config --cflags'*) ;;
pkg-config*) dpkg --compare-versions "${SYSTEM:-3.40.1}" ge "${1#*=}" ;;
'apt-get indextargets'*) printf 'Debian\tfile:/debian\tbookworm\n' ;;
apt-get*update) [ -n "$OFFERED" ] ;;
apt-get*' sqlite3' | apt-get*" sqlite3=$OFFERED") printf '%s' "$OFFERED$DAMAGE" >"sqlite3_$OFFERED.dsc" ;;
dpkg-source*)
    mkdir -p "$4/debian" && cd "$4" && touch debian/copyright && cp "$3" libsqlite3.a
    ln -s "/bin/${CONFIGURE:-true}" configure ;;
swift*)
    case $* in *-Onone*) kind=quick folder=.build/quick/release ;; *) kind=optimised folder=.build/release ;; esac
    mkdir -p $folder && printf '#!/bin/sh\necho %s\n' $kind >$folder/patina && chmod +x $folder/patina
    eval "$MEANWHILE" ;;
*) echo 'E: Unable to find a source package for sqlite3' >&2 && exit 100 ;;
esac
"""
PINNED = "3.60.0-1"


class Checkout:
    def __init__(self, workspace):
        if platform.freedesktop_os_release()["ID"] != "debian":
            raise Skipped("needs Debian")
        self.root = root = workspace.directory / "a checkout"
        shutil.copytree(workspace.root / "scripts/packages", root / "scripts/packages", ignore=shutil.ignore_patterns("__pycache__"))
        for name in ("Makefile", "Package.swift", "scripts/release-stamp.sh"):
            shutil.copy(workspace.root / name, root / name)
        pins, checksum = root / "scripts/packages/pins.py", hashlib.sha256(PINNED.encode()).hexdigest()
        pins.write_text(re.sub(r'"sqlite3", .*', f'"sqlite3", "{PINNED}"), "{checksum}")', pins.read_text()))
        self.shell("mkdir bin Sources; touch Sources/a.swift; ln -s /bin/true scripts/install-dependencies.sh")
        for program in ("pkg-config", "apt-get", "dpkg-source", "swift"):
            (root / "bin" / program).write_text(MOCK)
            (root / "bin" / program).chmod(0o755)

    def shell(self, script, expect=0):
        environment = {"PATH": f"{self.root}/bin:{os.environ['PATH']}", "MAKEFLAGS": "--no-print-directory", "SWIFT": "swift"}
        done = run(["sh", "-ec", script], cwd=self.root, expect=expect, environment=environment)
        return done.stdout + done.stderr

    def linked(self):
        archive = self.root / ".build/sqlite/libsqlite3.a"
        check(archive.parent.is_dir(), "no SQLite was chosen")
        return archive.read_text() if archive.exists() else "system"


def test_choice_of_sqlite(workspace):
    """The pinned SQLite is built once, unless the system's is new enough or is asked for."""
    checkout = Checkout(workspace)
    for command, linked in (
        ("SYSTEM=3.53.4 make deps-build", "system"), (f"SYSTEM=3.46.1 OFFERED={PINNED} make deps-build", PINNED),
        ("make deps-build SQLITE=system", "system"), ("make deps", PINNED),
    ):
        checkout.shell(command)
        check_equal(checkout.linked(), linked, f"the library after `{command}`")


def test_dropped_pin(workspace):
    """If Debian has dropped the pinned version, the demo takes its successor, and the packages ask for a new pin."""
    checkout = Checkout(workspace)
    check("using 3.61.0-1" in checkout.shell("OFFERED=3.61.0-1 make demo"), "the successor is not named")
    check_equal(checkout.linked(), "3.61.0-1", "the library")
    said = checkout.shell("cd scripts/packages; python3 -c 'from sqlite import *; pinned_sqlite(ROOT / \".build-packages\")'", expect=1)
    check('Pin(Source("sqlite3", "3.61.0-1")' in said, said)


def test_failed_sqlite(workspace):
    """A failure to get or build SQLite stops the build instead of linking the system's library, and the next attempt starts again."""
    checkout = Checkout(workspace)
    for setting, cause in (
        ("OFFERED=", "apt-get"), ("OFFERED=3.46.1-7", "out of date"), (f"OFFERED={PINNED} DAMAGE=x", "checksum"),
        (f"OFFERED={PINNED} CONFIGURE=false", "./configure"),
    ):
        said = checkout.shell(f"{setting} make demo", expect=2)
        check(cause in said and "SQLITE=system" in said and not (checkout.root / ".build/quick").exists(), said)
    checkout.shell(f"OFFERED={PINNED} make demo")
    check_equal(checkout.linked(), PINNED, "the library")


def test_choice_of_executable(workspace):
    """The demo uses the optimised executable exactly while it is up to date, and leaves its choice at the README's path."""
    checkout = Checkout(workspace)
    for before, kind in (
        (f"OFFERED={PINNED} make deps", "quick"), ("make release", "optimised"), ("touch Sources/a.swift Sources/a.md", "optimised"),
        ("echo >>Sources/a.swift", "quick"), ("make build-tests", "optimised"), ("make release SQLITE=system", "quick"),
        ("MEANWHILE='echo >>Sources/a.swift' make release", "quick"), ("! MEANWHILE=false make release", "quick"),
        ("make release; echo >>.build/release/patina", "quick"), ("make release; rm Sources/a.swift", "quick"),
    ):
        checkout.shell(before)
        check_equal(checkout.shell("make demo; .build/bin/patina").split()[-2:], [kind, kind], f"the executable after `{before}`")
    checkout.shell("MEANWHILE=false make demo", expect=2)


def test_release_notes(workspace):
    """A release's tag must name this version, whose notes are one section of the changelog."""
    script = workspace.root / "scripts/release/notes.sh"
    notes = run([script, "v" + run([workspace.patina, "--version"]).stdout.strip()]).stdout
    check("\n- " in notes and "\n## " not in notes and "](docs/" not in notes, notes)
    check("Version.swift" in run([script, "v0.1.0"], expect=1).stderr, "the refusal does not name the version's file")
