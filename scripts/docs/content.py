"""Selects the files of the site, and arranges its navigation. Every file keeps the path that it has in the repository."""

import pathlib
import posixpath
import re
import tomllib

PATTERNS = [
    "README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "docs/**/*.md", "docs/images/*.png", "clients/*/README.md",
    "Sources/*/*.md", "Tests/README.md", "packaging/README.md",
    "results/*.md", "results/*.svg", "scenarios/**/*.toml", "topologies/*.toml",
    "packaging/kubernetes/*.yaml", "packaging/slurm/*.sh", "packaging/monitoring/alerts.yml", "packaging/monitoring/dashboard.json",
]
INDEX = "docs/README.md"
RESULTS = "results/README.md"

# As in mkdocs.yml: each entry maps a title to a page or to further entries.
Navigation = list[dict[str, "str | Navigation"]]


class SiteError(Exception):
    """A problem that the author of a page must fix."""


def files(root: pathlib.Path) -> list[str]:
    return sorted(str(path.relative_to(root)) for pattern in PATTERNS for path in root.glob(pattern))


def resolve(target: str, page: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), target))


def redirects(root: pathlib.Path) -> dict[str, str]:
    """The current page for each former one."""
    table = tomllib.loads((root / "scripts/docs/redirects.toml").read_text())
    moved = {resolve(old, INDEX): resolve(new, INDEX) for old, new in table.items()}
    for old, new in moved.items():
        if (root / old).exists():
            raise SiteError(f"redirects.toml redirects {old}, but that page exists")
        if not (root / new).exists():
            raise SiteError(f"redirects.toml redirects {old} to {new}, which does not exist")
    return moved


def navigation(root: pathlib.Path) -> Navigation:
    """Follows the tables of the two index pages, so that there is no second list of pages to maintain."""
    entries: Navigation = [{"Overview": "README.md"}, {"Contents": INDEX}]
    for section in (root / INDEX).read_text().split("\n## ")[1:]:
        title, _, text = section.partition("\n")
        entries.append({title: _table(text, INDEX)})
    entries += [
        {"Results": [{"Summary": RESULTS}, *_table((root / RESULTS).read_text().partition("| Page |")[2], RESULTS)]},
        {"Project": [{"Architecture": "ARCHITECTURE.md"}, {"Contributing": "CONTRIBUTING.md"}, {"Changelog": "CHANGELOG.md"}]},
    ]
    if unlisted := sorted({path for path in files(root) if path.endswith(".md")} - _pages(entries)):
        raise SiteError(f"add these pages to a table in {INDEX} or {RESULTS}: {', '.join(unlisted)}")
    return entries


def _table(text: str, page: str) -> Navigation:
    """A row starts either with a link to a page, or with the title of a group of pages."""
    entries: Navigation = []
    for first, rest in re.findall(r"(?m)^\| (.*?) \|(.*)", text):
        if linked := _links(first, page):
            entries += linked
        elif linked := _links(rest, page):
            entries.append({first: linked})
    return entries


def _links(text: str, page: str) -> Navigation:
    return [{title: resolve(target, page)} for title, target in re.findall(r"\[([^\]]+)\]\(([^)]+\.md)\)", text)]


def _pages(entries: Navigation) -> set[str]:
    return {page for entry in entries for value in entry.values() for page in ({value} if isinstance(value, str) else _pages(value))}
