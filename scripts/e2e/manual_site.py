"""The manual's site. Its input is checked without MkDocs; the tests of the built site run in `make test-nightly ONLY=docs`."""

import contextlib
import html
import pathlib
import re
import shutil
import sys
from collections.abc import Callable

from browser import Page
from support import Failure, Workspace, check, check_equal, only_by_name, wait_until

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "docs"))

import content
from conversion import Converter

MAX_GUIDE_BYTES = 10_000
# The aim is 450,000. Lower this limit whenever the manual shrinks.
MAX_MANUAL_BYTES = 560_000
# For the guides and the introductory pages together. Lower this limit too whenever a rule replaces exceptions.
MAX_EXCEPTIONS = 45


def exceptions(page: str) -> int:
    """Counts the words that introduce an exception, outside code blocks."""
    prose = re.sub(r"(?s)```.*?```", "", page)
    return len(re.findall(r"(?i)\b(?:unless|except|otherwise|only\s+if)\b", prose))


def check_refused(action: Callable[[], object], path: str) -> None:
    try:
        action()
    except content.SiteError as error:
        check(path in str(error), f"the error does not name {path}: {error}")
    else:
        raise Failure(f"{path} was accepted")


def built_site(workspace: Workspace) -> pathlib.Path:
    site = workspace.root / ".build/site"
    check((site / "index.html").exists(), "the site has not been built: run `make docs`")
    return site


def test_navigation_and_redirects(workspace: Workspace) -> None:
    """Every page is in the navigation, and every redirect leads to a page and hides none."""
    root = workspace.directory
    for path in [*content.files(workspace.root), "scripts/docs/redirects.toml"]:
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(workspace.root / path, root / path)
    sections = {title: entries for section in content.navigation(root) for title, entries in section.items()}
    check_equal(sections["Getting started"][0], {"Quick start": "docs/getting-started/quickstart.md"}, "the first page")
    old, new = min(content.redirects(root).items())
    (root / old).touch()
    check_refused(lambda: content.navigation(root), old)
    check_refused(lambda: content.redirects(root), old)
    (root / old).unlink()
    (root / new).unlink()
    check_refused(lambda: content.redirects(root), new)


def test_named_paths(workspace: Workspace) -> None:
    """The site, which the packages ship, has every page and scenario that a message or a page names."""
    texts = [file.read_text() for pattern in ("Sources/**/*.swift", "docs/**/*.md") for file in workspace.root.glob(pattern)]
    texts = [re.sub(r"(?m)^ *//.*", "", text) for text in texts]
    named = {path for text in texts for path in re.findall(r"(?:docs|Sources)/[\w/-]+\.md|scenarios/[\w/-]+\.toml", text)}
    check(named, "no path was found")
    check_equal(named - set(content.files(workspace.root)), set(), "paths that are not shipped")


def test_guide_sizes(workspace: Workspace) -> None:
    """A guide stays short enough to read in one go. What readers only look up belongs in the reference."""
    sizes = {page.name: page.stat().st_size for page in workspace.root.glob("docs/guides/*.md")}
    check(sizes, "no guide was found")
    check_equal({name: size for name, size in sizes.items() if size > MAX_GUIDE_BYTES}, {}, f"guides over {MAX_GUIDE_BYTES} bytes")


def test_manual_size(workspace: Workspace) -> None:
    """The manual does not grow unnoticed: new text replaces text on which no reader acts."""
    size = sum(page.stat().st_size for page in workspace.root.glob("docs/**/*.md"))
    check(0 < size <= MAX_MANUAL_BYTES, f"the pages in docs have {size} bytes, and the limit is {MAX_MANUAL_BYTES}")


def test_exceptions(workspace: Workspace) -> None:
    """A fixed edge case does not add a sentence to the guides: they state rules, and only the exceptions on which a user acts."""
    check_equal(exceptions("Unless it is full, and only\nif it is up.\n```python\nexcept Error:\n```\nExceptional."), 2, "the sample")
    pages = [page for folder in ("guides", "getting-started") for page in workspace.root.glob(f"docs/{folder}/*.md")]
    counts = {page.name: exceptions(page.read_text()) for page in sorted(pages)}
    total = sum(counts.values())
    check(0 < total <= MAX_EXCEPTIONS, f"the guides have {total} exceptions, and the limit is {MAX_EXCEPTIONS}: {counts}")


def test_listeners(workspace: Workspace) -> None:
    """The security guide's table of interfaces has every section of the configuration that opens a port or a socket."""
    sections = (workspace.root / "docs/reference/configuration.md").read_text().split("\n### ")[1:]
    listeners = [section.partition("\n")[0] for section in sections if re.search(r"(?m)^\| `(addr|bind_addr|uds_path)`", section)]
    check("`[api.pg]`" in listeners, f"the listeners are {listeners}")
    table = (workspace.root / "docs/guides/security.md").read_text().partition("| Interface |")[2].partition("\n\n")[0]
    check_equal([name for name in listeners if name not in table], [], "listeners that the guide omits")


def test_conversion(workspace: Workspace) -> None:
    """Links that leave the site are rewritten, code is not, and lists and tables keep the structure that they have on GitHub."""
    root = workspace.directory
    (root / "docs").mkdir()
    for name in ("a.toml", "b.swift"):
        (root / name).touch()

    def converted(text: str, source_url: str = "") -> str:
        (root / "docs/page.md").write_text(text)
        return Converter(root, ["docs/page.md", "a.toml"], source_url).page("docs/page.md")

    unchanged = "[a](page.md#b) [c](#d) [e](https://example.com) `[f](g)`\n```yaml\n- a\n  [h](i)\n```\n"
    for text, expected in {
        unchanged: unchanged,
        "[an\nexample](../a.toml)": "[an\nexample](../a.toml.md)",
        "[`b.swift`](../b.swift), [the code](../b.swift)": "`b.swift`, the code (`b.swift` in the repository)",
        "| `a \\|\\| b` | c \\| d |": "| `a || b` | c \\| d |",
        "1. a\n\n   ```hex b\n   00\n   ```\n2. c\n   - d": "1. a\n\n    ```hex\n    00\n    ```\n\n2. c\n    - d",
    }.items():
        check_equal(converted(text), expected, f"the conversion of {text!r}")
    check_equal(converted("[a](../b.swift#L1)", "https://example.com/"), "[a](https://example.com/b.swift#L1)", "a link to source code")
    check_refused(lambda: converted("[a](gone.md)"), "docs/gone.md")


@only_by_name
def test_offline(workspace: Workspace) -> None:
    """Every relative link of the built site leads to one of its files, and no page loads anything from the network."""
    site = built_site(workspace).resolve()
    for page in site.rglob("*.html"):
        for tag, url in set(re.findall(r'<(\w+) [^>]*?\b(?:href|src)="([^"#]+)', page.read_text())):
            if not url.startswith(("http://", "https://") if tag == "a" else "data:"):
                target = (page.parent / html.unescape(url)).resolve()
                check(target.is_file() and target.is_relative_to(site), f"{page} refers to {url}")


@only_by_name
def test_browser(workspace: Workspace) -> None:
    """From file://, a former page redirects with its anchor, the search finds tasks and keys, and Enter opens the first result."""
    site = built_site(workspace).as_uri()
    with contextlib.closing(Page(workspace, f"{site}/docs/scenarios.html#swarm")) as page:
        def wait_for(url: str) -> None:
            wait_until(lambda: page.value("document.readyState === 'complete' && location.href") == url, 60, f"{url} is open", pause=0.2)

        def search(query: str) -> list[str]:
            page.value("input.focus(); input.select()")
            page.call("Input.insertText", text=query)
            return page.value("loadIndex().then(() => [...document.querySelectorAll('.results a')].map((link) => link.href))")

        wait_for(f"{site}/docs/reference/scenarios.html#swarm")
        check_equal(search("<b>(xyzzy[\\"), [], "results for nonsense")
        for query, expected in [
            ("latest_write_wins", "/consistency.html#"), ("shutdown_timeout", "/configuration.html#"),
            ("How do I restore a backup?", "/guides/backup.html#"),
        ]:
            found = search(query)
            check(any(expected in url for url in found[:3]), f"the results for {query!r} are {found}")
        page.call("Input.dispatchKeyEvent", type="keyDown", key="Enter")
        wait_for(found[0])
