"""What is to be seen of the packages without a host."""

import gzip
import json
import pathlib
import re
import sys

from harness import check, check_equal, run
from pins import Pin
from system import ROOT, debian_release


def check_pinned(report: str, **pins: Pin) -> None:
    """`report` is the output of `patina version --json`, and `pins` are by the names that it uses."""
    for name, pin in pins.items():
        upstream = re.split(r"[-+]", pin.source.version)[0]
        check_equal(json.loads(report)["libraries"][name], upstream, f"the version of {name}")


def same_bytes(dist: pathlib.Path, again: pathlib.Path) -> None:
    """made a second time, every file has the same bytes"""
    run(["sha256sum", "--check", "--quiet", "checksums.txt"], cwd=dist)
    check_equal((again / "checksums.txt").read_text(), (dist / "checksums.txt").read_text(), "the checksums of the second time")


def lintian(dist: pathlib.Path, work: pathlib.Path) -> None:
    """lintian has no error and no warning"""
    run(["lintian", "--allow-root", "--fail-on", "error,warning", *sorted(dist.glob("*.deb"))], cwd=work, timeout=1200)


def manual(dist: pathlib.Path, work: pathlib.Path) -> None:
    """every command that the shell completes has a page in the manual, with all of its options"""
    run(["dpkg-deb", "--extract", min(dist.glob("patina_*.deb")), work])
    commands: list[list[str]] = [[]]

    def completed(words: list[str]) -> list[str]:
        return re.findall(r"(?m)^(\S+)\t", run([work / "usr/bin/patina", "---complete", *words]).stdout)

    for command in commands:
        page = work / f"usr/share/man/man1/{'-'.join(['patina', *command])}.1.gz"
        check(page.exists(), f"there is no {page.name}")
        text = gzip.decompress(page.read_bytes()).decode().replace("\\-", "-")
        check_equal([option for option in completed([*command, "--"]) if option not in text], [], f"options that {page.name} lacks")
        commands += [[*command, word] for word in completed([*command, ""]) if not word.startswith("-")]
    check(["sim", "run"] in commands, f"the commands were not found: {commands}")


def documentation(dist: pathlib.Path, work: pathlib.Path) -> None:
    """the Debian package and an archive have the site, every page that the executable names, and scenarios that run"""
    run(["dpkg-deb", "--extract", min(dist.glob("patina_*.deb")), work])
    run(["tar", "-xzf", dist / "patina-manual.tar.gz", "-C", work])
    patina = work / "usr/bin/patina"
    named = sorted({path.decode() for path in re.findall(rb"(?:docs|Sources)/[\w/-]+\.md", patina.read_bytes())})
    check(named, "the executable names no page")
    for folder in (work / "usr/share/doc/patina", work / "patina-manual"):
        missing = [path for path in ["index.html", "assets/search-index.js", *named] if not (folder / path).is_file()]
        check_equal(missing, [], f"files that {folder} lacks")
        run([patina, "sim", "run", folder / "scenarios/mistakes/lost-increments-repaired.toml"], cwd=work)


def tutorial(dist: pathlib.Path, work: pathlib.Path) -> None:
    """the Debian package's executable follows the package's tutorial in an empty folder, from deployment to live runs"""
    run(["dpkg-deb", "--extract", *dist.glob(f"patina_*deb{debian_release()}_*.deb"), work])
    tests = [sys.executable, ROOT / "scripts/e2e/run.py", "--patina", work / "usr/bin/patina"]
    print(run([*tests, "acceptance.whole_tutorial"], timeout=1800).stdout)


def monitoring(dist: pathlib.Path, work: pathlib.Path) -> None:
    """the Debian package and an archive have the alert rules, the dashboard and the page that the alerts link to"""
    run(["dpkg-deb", "--extract", min(dist.glob("patina_*.deb")), work])
    run(["tar", "-xzf", dist / "patina-monitoring.tar.gz", "-C", work])
    for folder in (work / "usr/share/patina/monitoring", work / "monitoring"):
        check_equal(sorted(file.name for file in folder.iterdir()), ["alerts.yml", "dashboard.json", "troubles.md"], f"files of {folder}")
        linked = re.findall(r"\]\(/?([\w./-]+\.md)", (folder / "troubles.md").read_text())
        check_equal([page for page in linked if not (work / page).is_file()], [], "pages that troubles.md links to and the package lacks")


def clients(dist: pathlib.Path, work: pathlib.Path) -> None:
    """pip installs the wheel, and the archive for npm has all that its module imports"""
    run([sys.executable, "-m", "venv", work / "python"], timeout=300)
    run([work / "python/bin/pip", "install", *dist.glob("patina_client-*.whl")], timeout=300)
    run([work / "python/bin/python", "-c", "from patina_client import AsyncClient, Client, dbapi, testing"], cwd=work)
    dialects = "from importlib.metadata import entry_points; print(*entry_points(group='sqlalchemy.dialects').names)"
    check_equal(run([work / "python/bin/python", "-c", dialects], cwd=work).stdout, "patina\n", "the dialects that it brings")

    folder = work / "node_modules/@patina/client"
    folder.mkdir(parents=True)
    run(["tar", "-xzf", *dist.glob("patina-client-*.tgz"), "-C", folder, "--strip-components=1"])
    (work / "package.json").write_text('{"type": "module", "dependencies": {"@patina/client": "*"}}')
    (work / "use.ts").write_text('import { Client } from "@patina/client";\nconsole.log(typeof Client.prototype.query);\n')
    check_equal(run([ROOT / ".venv/bin/deno", "run", "--check", "use.ts"], cwd=work, timeout=300).stdout, "function\n", "what it exports")
