"""The executables of the packages. Nothing is compiled again: each is another link of the objects that `make release` leaves.

`linking.py BUILD EXECUTABLE` links one with the system's libraries only, for tests.
"""

import functools
import json
import pathlib
import platform
import re
import sys

from system import ROOT, PackagingError, Word, output

# What GnuTLS, and Swift's runtime, need in their turn.
BELOW_GNUTLS = ("hogweed", "nettle", "gmp", "tasn1")
BELOW_SWIFT = ("swiftCore", "dispatch", "BlocksRuntime", "stdc++", "m")


@functools.cache
def toolchain() -> pathlib.Path:
    """The folder that has Swift's `bin`, `lib` and `share`."""
    return pathlib.Path(json.loads(output("swift", "-print-target-info"))["paths"]["runtimeResourcePath"]).parents[1]


def objects_in(build: pathlib.Path) -> list[pathlib.Path]:
    """Those of the executable, sorted. The folder may have been moved since they were made."""
    listed = build / "patina.product/Objects.LinkFileList"
    if not listed.exists():
        raise PackagingError(f"{build} has no objects of patina: run `make release`")
    return sorted(build.joinpath(*pathlib.Path(line.strip("'\"")).parts[-2:]) for line in listed.read_text().splitlines())


def link_shared(build: pathlib.Path, executable: pathlib.Path, built: dict[str, pathlib.Path]) -> None:
    """With the system's shared libraries, except those for which `built` has an archive."""
    libraries = [built.get(name, f"-l{name}") for name in _libraries(build)]
    _link(build, executable, ["-pie", "-Wl,--as-needed"], libraries)


def link_static(build: pathlib.Path, executable: pathlib.Path, built: dict[str, pathlib.Path]) -> None:
    """With everything inside, the C library too: so it does not matter which one a host has, or how old it is.

    `built` has the archives that take the place of this machine's, by the name of the library.
    """
    libraries = [built.get(name, f"-l{name}") for name in [*_libraries(build), *BELOW_GNUTLS]]
    glue = ROOT / "packaging/static/alone.c"
    wrapped = [f"-Wl,--wrap={name}" for name in re.findall(r"__wrap_(\w+)\(", glue.read_text())]
    _link(build, executable, ["-static-pie", "-fPIE", "-O2", glue, *wrapped], libraries)


def _libraries(build: pathlib.Path) -> list[str]:
    words = output(toolchain() / "bin/swift-autolink-extract", *objects_in(build), "-o", "-").split()
    return sorted({word.removeprefix("-l") for word in words if word.startswith("-l")} | set(BELOW_SWIFT))


def _link(build: pathlib.Path, executable: pathlib.Path, options: list[Word], libraries: list[Word]) -> None:
    swift = toolchain() / "lib/swift_static/linux"
    output(
        toolchain() / "bin/clang", "-fuse-ld=lld", *options, "-o", executable, f"-L{swift}", swift / platform.machine() / "swiftrt.o",
        *objects_in(build), *libraries, "-Wl,--defsym,main=patina_main",
        # Swift finds its types by the bounds of their sections, to which nothing else refers.
        "-Wl,--gc-sections,-z,nostart-stop-gc", "-Wl,-z,relro,-z,now,--build-id=sha1,--strip-all")
    output(toolchain() / "bin/llvm-objcopy", "--remove-section=.comment", executable)


if __name__ == "__main__":
    link_shared(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), {})
