"""The public declarations of a package's libraries, and what of them another version breaks.

The judge is the toolchain's swift-api-digester, as with `swift package diagnose-api-breaking-changes`. That command compiles both versions
whole, and does not look into modules that a library passes on; here the declarations alone are compiled, of all of them.
"""

import json
import pathlib
import re
import shutil
import subprocess
import sys
from typing import Any


def _tool(name: str) -> pathlib.Path:
    """One of the toolchain, which need not be on the PATH itself."""
    return pathlib.Path(shutil.which("swift") or sys.exit("the Swift toolchain is missing")).resolve().with_name(name)


def _run(*words: str | pathlib.Path) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"{pathlib.Path(words[0]).name} failed:\n{done.stderr[-4_000:]}")
    return done.stdout


def _keep_public(node: dict[str, Any]) -> None:
    """Dumps have what is declared `package`, too."""
    for key in ("children", "accessors"):
        if key in node:
            node[key] = [child for child in node[key] if not child.get("isInternal")]
            for child in node[key]:
                _keep_public(child)


class Package:
    """The sources in `tree`; what is made of them goes to `work`."""

    def __init__(self, tree: pathlib.Path, work: pathlib.Path) -> None:
        shutil.rmtree(work, ignore_errors=True)
        manifest = json.loads(_run("swift", "package", "--package-path", tree, "--scratch-path", work / "manifest", "dump-package"))
        self._targets = {target["name"]: target for target in manifest["targets"]}
        self._libraries = [name for product in manifest["products"] if "library" in product["type"] for name in product["targets"]]
        self._products = [product["name"] for product in manifest["products"]]
        self._tree, self._work = tree, work
        self._compiled: set[str] = set()
        work.mkdir(parents=True, exist_ok=True)
        folders = [work] + [tree / target["path"] for target in self._targets.values() if target["type"] == "system"]
        self._flags = ["-swift-version", "6", *(word for folder in folders for word in ("-I", str(folder)))]

    def offered(self) -> list[str]:
        """The Swift modules that a program gets with the libraries."""
        modules = [name for name in self._libraries if self._targets[name]["type"] == "regular"]
        texts = [source.read_text() for module in modules for source in self._sources(module)]
        return modules + sorted({name for text in texts for name in re.findall(r"^@_exported import (\w+)$", text, re.MULTILINE)})

    def names(self) -> set[str]:
        """What no dump has: the products, and what modules pass on of others."""
        names = {f"the product {name}" for name in self._products}
        for module in self.offered():
            for source in self._sources(module):
                names.update(f"{module}: {line}" for line in re.findall(r"^@_exported import .+$", source.read_text(), re.MULTILINE))
        return names

    def dump(self, module: str) -> pathlib.Path:
        """A file with the module's public declarations."""
        self._compile(module)
        file = self._work / f"{module}.json"
        _run(_tool("swift-api-digester"), "-dump-sdk", "-abort-on-module-fail", "-module", module, "-o", file, *self._flags)
        dump = json.loads(file.read_text())
        _keep_public(dump["ABIRoot"])
        file.write_text(json.dumps(dump))
        return file

    def _sources(self, module: str) -> list[pathlib.Path]:
        return sorted((self._tree / self._targets[module]["path"]).rglob("*.swift"))

    def _compile(self, module: str) -> None:
        if module in self._compiled or self._targets[module]["type"] != "regular":
            return
        self._compiled.add(module)
        for dependency in self._targets[module]["dependencies"]:
            self._compile(dependency["byName"][0])
        _run(
            "swiftc", "-emit-module", "-o", self._work / f"{module}.swiftmodule", "-module-name", module, "-package-name", "patina",
            "-parse-as-library", "-whole-module-optimization", "-Xfrontend", "-experimental-skip-non-inlinable-function-bodies",
            *self._flags, *self._sources(module))  # fmt: skip


def breaks(earlier: pathlib.Path, present: pathlib.Path) -> list[str]:
    """A sentence for each declaration of one dump that the other lacks, or has otherwise."""
    report = present.with_suffix(".txt")
    _run(_tool("swift-api-digester"), "-diagnose-sdk", "-input-paths", earlier, "-input-paths", present, "-o", report)
    return [line for line in report.read_text().splitlines() if line and not line.startswith("/*")]


def notices_a_break(dump: pathlib.Path) -> bool:
    """Whether `breaks` objects when the first type of a dump is taken away."""
    document = json.loads(dump.read_text())
    declarations = document["ABIRoot"]["children"]
    declarations.remove(next(declaration for declaration in declarations if declaration["kind"] == "TypeDecl"))
    broken = dump.with_name("broken.json")
    broken.write_text(json.dumps(document))
    return bool(breaks(dump, broken))
