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

# A declaration may move between the package's modules if its old module re-exports it, so dumps are compared without these names.
MODULE_NAME = re.compile(r"\bPatina[A-Z]\w*")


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


def _forget_symbols(node: dict[str, Any], parent: str = "") -> None:
    """Replaces symbol names, which encode the declaring module, by the declaration's path and types. The digester pairs by them."""
    name = f"{parent}.{node['printedName']}"
    node.pop("mangledName", None)
    if "usr" in node and "declKind" in node:
        types = [child["printedName"] for child in node.get("children", []) if "declKind" not in child]
        node["usr"] = " ".join([name, *types, node.get("genericSig", ""), "static" if node.get("static") else ""])
    elif "usr" in node:
        node["usr"] = node["printedName"]
    for key in ("children", "accessors", "conformances"):
        for child in node.get(key, []):
            _forget_symbols(child, name)


def _merge(target: dict[str, Any], source: dict[str, Any]) -> None:
    """Adds the members and conformances of `source`. A type that one module declares and another extends becomes one type."""
    members = target.setdefault("children", [])
    types = {member["name"]: member for member in members if member["kind"] == "TypeDecl"}
    for member in source.get("children", []):
        known = types.get(member["name"]) if member["kind"] == "TypeDecl" else None
        if known is None:
            members.append(member)
        else:
            _merge(known, member)
    for conformance in source.get("conformances", []):
        if conformance not in target.setdefault("conformances", []):
            target["conformances"].append(conformance)
    if not source.get("isExternal"):
        target.pop("isExternal", None)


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
        return list(dict.fromkeys(name for module in modules for name in self._visible(module)))

    def _visible(self, module: str) -> list[str]:
        """The module and all that it re-exports whole, directly or indirectly."""
        text = "\n".join(source.read_text() for source in self._sources(module))
        exported = sorted(set(re.findall(r"^@_exported import (Patina\w+)$", text, re.MULTILINE)))
        return list(dict.fromkeys([module, *(name for direct in exported for name in self._visible(direct))]))

    def names(self) -> set[str]:
        """What no dump has: the products, and what modules pass on of others."""
        names = {f"the product {name}" for name in self._products}
        for module in self.offered():
            for source in (source for name in self._visible(module) for source in self._sources(name)):
                for line in re.findall(r"^@_exported import \w+ Patina\w+\..+$", source.read_text(), re.MULTILINE):
                    names.add(f"{module}: {MODULE_NAME.sub('Patina', line)}")
        return names

    def dump(self, module: str) -> pathlib.Path:
        """A file with the public declarations that `import module` provides, whichever re-exported module declares them."""
        dump, *others = (self._declarations(name) for name in self._visible(module))
        for other in others:
            _merge(dump["ABIRoot"], other["ABIRoot"])
        file = self._work / f"{module}.json"
        file.write_text(json.dumps(dump))
        return file

    def _declarations(self, module: str) -> dict[str, Any]:
        file = self._work / f"{module}.own.json"
        if not file.exists():
            self._compile(module)
            _run(_tool("swift-api-digester"), "-dump-sdk", "-abort-on-module-fail", "-module", module, "-o", file, *self._flags)
        dump: dict[str, Any] = json.loads(MODULE_NAME.sub("Patina", file.read_text()))
        _keep_public(dump["ABIRoot"])
        _forget_symbols(dump["ABIRoot"])
        return dump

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
