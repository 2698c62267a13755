"""The client libraries, as pip and npm take them."""

import json
import os
import pathlib
import sys

import files
from files import File
from system import ROOT, output


def make_wheel(seconds: int, destination: pathlib.Path) -> None:
    """Needs hatchling where this Python finds it."""
    environment = {**os.environ, "SOURCE_DATE_EPOCH": str(seconds)}
    output(
        sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", destination, cwd=ROOT / "clients/python",
        environment=environment)


def make_npm_archive(seconds: int, destination: pathlib.Path) -> None:
    """What `npm pack` would write, for which no Node is needed."""
    client = ROOT / "clients/typescript"
    output(client / "build.sh")
    package = json.loads((client / "package.json").read_text())
    # They build from sources that are not in the archive.
    del package["scripts"]
    tree = {
        "package.json": File(json.dumps(package, indent=2).encode() + b"\n"),
        **{name: File((client / name).read_bytes()) for name in ("LICENSE", "README.md")},
        **{f"dist/{path}": entry for path, entry in files.read(client / "dist").items()},
    }
    name = package["name"].removeprefix("@").replace("/", "-")
    archive = files.tar({f"package/{path}": entry for path, entry in tree.items()}, seconds)
    (destination / f"{name}-{package['version']}.tgz").write_bytes(files.compressed(archive))
