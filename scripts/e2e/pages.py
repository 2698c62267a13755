"""The page of a run and that of a comparison, as a reader gets them: in a real browser, and with the commands that they offer."""

import json
import pathlib
import shlex

from browser import Page
from support import Workspace, check, check_equal, nightly, run, wait_until
from visitors import on_terminal

BROKEN = "scenarios/mistakes/double-booking.toml"
REPAIRED = "scenarios/mistakes/double-booking-repaired.toml"
# It would be an element, and end the one around it, if anybody forgot to escape it.
MARKUP = '"></code></td><img id=smuggled>' + "x" * 120
MISALIGNED = """[...document.querySelectorAll('tbody td:not([colspan])')].filter(cell =>
    getComputedStyle(cell).textAlign != getComputedStyle(cell.closest('table').tHead.rows[0].cells[cell.cellIndex]).textAlign
).map(cell => cell.closest('table').id)"""


def patina(workspace: Workspace, *arguments: str | pathlib.Path, expect: int = 0) -> str:
    return str(run([workspace.patina, *arguments], cwd=workspace.root, expect=expect, timeout=300).stdout)


def visit(page: Page, file: pathlib.Path) -> None:
    """Opens a file, and holds it to what every page has to be: whole, aligned, no wider than a telephone, and dark in the dark."""
    url = file.resolve().as_uri()
    page.call("Page.navigate", url=url)

    def is_loaded() -> bool:
        return bool(page.value("[location.href, document.readyState].join(' ')") == f"{url} complete")

    def resize(width: int, scheme: str) -> None:
        # The browser answers before the page has heard of it.
        page.resize(width, 900, scheme)
        is_so = f"innerWidth == {width} && matchMedia('(prefers-color-scheme: {scheme})').matches"
        wait_until(lambda: page.value(is_so), 60, f"the screen is {scheme}, and {width} wide")

    wait_until(is_loaded, 90, f"{file.name} is loaded")
    check_equal(page.value("document.querySelectorAll('script, img, link, iframe, [src], [href]').length"), 0, "foreign elements")
    resize(1200, "light")
    check_equal(page.value(MISALIGNED), [], "tables whose headings are aligned otherwise than their cells")
    light = page.value("getComputedStyle(document.body).backgroundColor")
    resize(380, "dark")
    check(page.value("getComputedStyle(document.body).backgroundColor") != light, "the page is light in the dark")
    width = page.value("document.documentElement.scrollWidth")
    check(width <= 380, f"{file.name} is {width} wide on a narrow screen")


def texts(page: Page, selector: str) -> list[str]:
    return page.value(f"[...document.querySelectorAll({json.dumps(selector)})].map(element => element.textContent)")


@nightly
def test_in_a_browser(workspace: Workspace) -> None:
    """A broken rule, and its comparison with the repair: verdict first, rows as a table, and a user's text stays text."""
    before, after, both = (workspace.directory / name for name in ("before", "after", "both.html"))
    query = f"SELECT seat, '{MARKUP}' AS [{MARKUP}] FROM bookings WHERE confirmed GROUP BY seat HAVING count(*) > 1"
    settings = [f"{path}={json.dumps(text)}" for path, text in (("about", MARKUP), ("check.0.name", MARKUP), ("check.0.query", query))]
    patina(workspace, "sim", "run", BROKEN, *(word for each in settings for word in ("--set", each)), "--out", before, expect=1)
    patina(workspace, "sim", "run", REPAIRED, "--set", settings[1], "--set", "fault.cut.for=1s", "--out", after)
    check("propagation" in patina(workspace, "compare", before, after, "--html", both), "with a file for the page there is no text")
    page = Page(workspace, "about:blank")
    try:
        visit(page, before / "report.html")
        check(texts(page, "#verdict p")[0].startswith(f"✗ The rule “{MARKUP}” is violated: at "), f"{texts(page, '#verdict p')}")
        check_equal(texts(page, "#answers-0 th"), ["asked", "seat", MARKUP], "columns of the answers")
        check(any(cell.startswith("✗ node") for cell in texts(page, "#answers-0 td")), "no node has the row")
        check_equal(page.value("document.querySelectorAll('figure:not(:has(figcaption p))').length"), 0, "charts without a word")

        visit(page, both)
        check("fails in a" in texts(page, "#verdict p")[0], f"{texts(page, '#verdict p')}")
        check({"fault.cut.for", "1500ms", "1s", query} <= set(texts(page, "#inputs td")), f"inputs: {texts(page, '#inputs td')}")
        for chart in ("cdf-propagation", "convergence", "messages"):
            widths = page.value(f"[...document.querySelectorAll('#{chart} > svg .line')].map(line => line.getBBox().width)")
            check(len(widths) == 2 and min(widths) > 50, f"lines of {chart}: {widths}")
        check_equal([text.split(",")[0] for text in texts(page, "#convergence .band title")], ["a: cut", "b: cut"], "faults")
    finally:
        page.close()


test_in_a_browser.seconds = 400


def test_file_of_a_comparison(workspace: Workspace) -> None:
    """`--html` takes a file wherever it stands, prints the page without one, and overwrites no result."""
    out, file = workspace.directory / "run", workspace.directory / "page.html"
    patina(workspace, "sim", "run", REPAIRED, "--out", out)
    printed = patina(workspace, "compare", "--html", out, out)
    check(printed.startswith("<!DOCTYPE html>"), printed[:200])
    check("ks_propagation" in json.loads(patina(workspace, "compare", "--html", file, out, out, "--json")), "the JSON beside a page")
    check_equal(file.read_text(), printed, "the page in the file")
    metrics = (out / "metrics.json").read_text()
    for place in (out / "metrics.json", out, workspace.directory / "nowhere" / "page.html"):
        patina(workspace, "compare", out, out, "--html", place, expect=2)
    check_equal((out / "metrics.json").read_text(), metrics, "the metrics")


def test_commands(workspace: Workspace) -> None:
    """What the page of a failing run says to type repeats the failure and stops at it, also with a mutant and in a moved folder."""
    scenario = workspace.directory / "twice.toml"
    text = (workspace.root / REPAIRED).read_text()
    scenario.write_text(f'# mutants: version-counted-twice\n{text}\n[[check]]\nalways = "no-duplicate-apply"\n')
    options = ["--seed", "3", "--set", "topology.nodes=2", "--mutant", "version-counted-twice", "--out", workspace.directory / "run"]
    report = json.loads(patina(workspace, "sim", "run", scenario, *options, "--json", expect=1))
    moved = (workspace.directory / "run").rename(workspace.directory / "moved")
    lines = [part.split("<")[0] for part in (moved / "report.html").read_text().split("<code>patina ")[1:]]
    commands = {words[1]: [workspace.patina, *words] for words in map(shlex.split, lines)}
    check_equal(set(commands), {"run", "replay", "why", "shrink"}, "commands of the page")
    check(report["trace_hash"] in run(commands["run"], cwd=moved, expect=1).stdout, "it is another run")
    stopped = run(commands["replay"], cwd=moved).stdout
    moment = next(each["detail"] for each in report["checks"] if each["name"] == "always no-duplicate-apply").split()[1]
    check(f", at {moment}\n" in stopped, f"the violation is at {moment}:\n{stopped[:300]}")
    run([*commands["shrink"], "--runs", "4", "--jobs", "1"], cwd=moved, timeout=300)
    check((moved / "small.toml").exists(), "nothing was shrunk")
    hunt = on_terminal([workspace.patina, "sim", "mutants", scenario])
    check("detected at seed" in hunt and "`" not in hunt and "|" not in hunt, f"a hunt on a terminal:\n{hunt}")
