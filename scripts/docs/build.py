#!/usr/bin/env python3
"""Builds the manual as a static site in .build/site. `make docs` runs this with a Python that has MkDocs.

The site also contains the Markdown pages and the scenarios under their own paths, because Patina's messages name those.
"""

import argparse
import json
import pathlib
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile

import content
import search_index
from conversion import Converter

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SITE = ROOT / ".build/site"
REDIRECT = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>This page has moved</title>
<script>location.replace("{url}" + location.hash)</script>
<p>This page has moved to <a href="{url}">{url}</a>.</p>
</html>
"""


def url_of(page: str) -> str:
    return re.sub(r"\bREADME$", "index", page.removesuffix(".md")) + ".html"


def write(file: pathlib.Path, data: str | bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(data.encode() if isinstance(data, str) else data)


def prepare(work: pathlib.Path, source_url: str) -> None:
    """Writes the input of MkDocs."""
    converter = Converter(ROOT, content.files(ROOT), source_url)
    for path in converter.files:
        write(work / "docs" / path, converter.page(path) if path.endswith(".md") else (ROOT / path).read_bytes())
    for path in converter.examples:
        write(work / "docs" / f"{path}.md", converter.example_page(path))
    settings = {
        "INHERIT": str(HERE / "mkdocs.yml"), "site_dir": str(SITE), "nav": content.navigation(ROOT),
        "theme": {"name": None, "custom_dir": str(HERE / "theme")},
    }
    write(work / "mkdocs.yml", json.dumps(settings))


def complete() -> None:
    """Adds the search index, the Markdown pages and the redirects to the output of MkDocs."""
    pages = [path for path in content.files(ROOT) if path.endswith(".md")]
    write(SITE / "assets/search-index.js", search_index.script({url: (SITE / url).read_text() for url in map(url_of, pages)}))
    for page in pages:
        shutil.copyfile(ROOT / page, SITE / page)
    for old, new in content.redirects(ROOT).items():
        write(SITE / url_of(old), REDIRECT.format(url=posixpath.relpath(url_of(new), posixpath.dirname(old))))
    # The sitemap is empty, because the site has no fixed URL, and its compressed copy contains the date.
    for sitemap in SITE.glob("sitemap.xml*"):
        sitemap.unlink()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source-url", default="", help="the URL of the repository's files; without it, links to source code become paths")
    arguments = parser.parse_args()
    try:
        with tempfile.TemporaryDirectory(prefix="patina-docs-") as work:
            prepare(pathlib.Path(work), arguments.source_url)
            if subprocess.run([sys.executable, "-m", "mkdocs", "build"], cwd=work).returncode:
                raise content.SiteError("MkDocs failed; see its messages above")
        complete()
    except content.SiteError as error:
        print(f"make docs: {error}", file=sys.stderr)
        return 1
    print(f"Open {(SITE / 'index.html').as_uri()}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
