"""A package of somebody else's, made of the programs in the manual."""

import pathlib
import re
import shutil
import subprocess
import sys
from typing import NamedTuple

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

import tutorial


class Program(NamedTuple):
    """The first block of Swift in a document that imports the library."""

    name: str
    library: str
    document: str
    # What it has to print; None: it needs an agent, and is only built.
    says: str | None


PROGRAMS = [
    Program("notes", "PatinaClient", "docs/reference/swift-client.md", None),
    Program("simulate", "PatinaSim", "docs/reference/swift-libraries.md", "seed 3 holds"),
    Program("join", "PatinaProtocol", "docs/reference/swift-libraries.md", "bytes to 10.0.0.2:4001"),
]
MANIFEST = """// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "outside",
    dependencies: [.package(url: "{url}", revision: "{revision}")],
    targets: [
{targets}
        .testTarget(name: "ShopTests", dependencies: [.product(name: "PatinaSim", package: "patina")]),
    ])
"""
TARGET = '        .executableTarget(name: "{0.name}", dependencies: [.product(name: "{0.library}", package: "patina")]),'


def _write(root: pathlib.Path, folder: pathlib.Path) -> None:
    # A package is known by the last part of its URL, whatever this clone is called.
    repository = folder / "patina.git"
    shutil.rmtree(repository, ignore_errors=True)
    subprocess.run(["git", "clone", "--quiet", "--bare", root, repository], check=True)
    revision = subprocess.run(["git", "rev-parse", "HEAD"], cwd=root, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    targets = "\n".join(TARGET.format(program) for program in PROGRAMS)
    (folder / "Package.swift").write_text(MANIFEST.format(url=repository.as_uri(), revision=revision, targets=targets))
    for program in PROGRAMS:
        blocks = re.findall(r"^```swift\n(.*?)^```", (root / program.document).read_text(), re.MULTILINE | re.DOTALL)
        source = folder / "Sources" / program.name / "main.swift"
        source.parent.mkdir(parents=True, exist_ok=True)
        source.write_text(next(block for block in blocks if f"import {program.library}\n" in block))
    (test,) = (text for language, text in tutorial.blocks(root) if language == "swift")
    (folder / "Tests/ShopTests").mkdir(parents=True, exist_ok=True)
    (folder / "Tests/ShopTests/ShopTests.swift").write_text(test)
    tutorial.write_files(root, folder)


def faults(root: pathlib.Path, folder: pathlib.Path) -> list[str]:
    """Builds the package in `folder` against the last commit of `root`, and runs its programs and its test. Empty when all is well."""
    _write(root, folder)
    if subprocess.run(["swift", "build", "--build-tests", "--package-path", folder], check=False).returncode:
        return ["it does not build"]
    found = []
    for program in PROGRAMS:
        if program.says is not None:
            done = subprocess.run([folder / ".build/debug" / program.name], cwd=root, capture_output=True, text=True, check=False)
            if done.returncode or program.says not in done.stdout:
                found.append(f"{program.name} ends with {done.returncode} and does not say '{program.says}': {done.stdout}{done.stderr}")
    done = subprocess.run(["swift", "test", "--skip-build"], cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode or not re.search(r"stockAddsUp.* passed", done.stdout + done.stderr):
        found.append(f"the test of {tutorial.PAGE} ends with {done.returncode} and has not passed: {done.stdout}{done.stderr}")
    return found
