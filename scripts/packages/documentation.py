"""The site that `make docs` builds: the manual in HTML and Markdown, and the example scenarios."""

import files
from files import Tree
from system import ROOT, PackagingError

SITE = ROOT / ".build/site"
INSTALLED = "usr/share/doc/patina"


def tree(folder: str) -> Tree:
    # A build that MkDocs rejected leaves pages, but no index.
    if not (SITE / "assets/search-index.js").exists():
        raise PackagingError("the manual has not been built: run `make docs`")
    return {f"{folder}/{path}": entry for path, entry in files.read(SITE).items()}
