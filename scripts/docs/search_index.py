"""Builds the index that theme/assets/search.js reads: the text of every section of every page."""

import html
import json
import re

HEADING = re.compile(r'(?s)<h[1-6] id="([^"]*)">(.*?)<a class="headerlink".*?</h[1-6]>')
# The keys, options and metrics that a section defines are in the first column of its tables.
DEFINED = re.compile(r"<tr>\s*<td>(<code>.*?)</td>")


def script(pages: dict[str, str]) -> str:
    """Takes the HTML of the pages by URL. The index is a script, because a page on file:// may not fetch JSON."""
    sections = []
    for url, page in pages.items():
        parts = HEADING.split(page.partition("<article>")[2].partition("</article>")[0])
        for anchor, title, body in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
            sections.append({
                "url": f"{url}#{anchor}", "page": _text(parts[2]), "title": _text(title), "text": _text(body),
                "defines": _text(" ".join(DEFINED.findall(body))),
            })
    return f"const searchIndex = {json.dumps(sections, indent=0)};\n"


def _text(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())
