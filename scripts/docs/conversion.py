"""Converts pages that are written for the repository, in GitHub's Markdown, to pages for MkDocs."""

import dataclasses
import pathlib
import re

from content import SiteError, resolve

FENCE = re.compile(r"(?ms)^( *```.*?^ *```)$")
# A code span comes first, because what looks like a link in it is none.
CODE_OR_LINK = re.compile(r"`[^`]*`|(?<!!)\[(?P<text>(?:`[^`]*`|[^\[\]`])+)\]\((?P<target>[^)\s]+)\)")
LIST_MARKER = re.compile(r"(?:-|\d+\.) ")


@dataclasses.dataclass
class Converter:
    root: pathlib.Path
    # The paths that are part of the site.
    files: list[str]
    # Where a browser finds the repository's other files, if anywhere.
    source_url: str = ""
    # The linked files that need an `example_page`.
    examples: set[str] = dataclasses.field(default_factory=set)

    def page(self, path: str) -> str:
        parts = FENCE.split(_indent_lists((self.root / path).read_text()))
        parts[0::2] = [CODE_OR_LINK.sub(lambda found: self._link(found, path), _unescape_pipes(prose)) for prose in parts[0::2]]
        # MkDocs accepts only a language after the opening fence.
        parts[1::2] = [re.sub(r"\A( *```\w*).*", r"\1", code) for code in parts[1::2]]
        return "".join(parts)

    def example_page(self, path: str) -> str:
        """Shows a file that a browser would only download."""
        file = self.root / path
        return f"# {file.name}\n\n[`{path}`]({file.name})\n\n```{file.suffix[1:]}\n{file.read_text().rstrip()}\n```\n"

    def _link(self, found: re.Match[str], page: str) -> str:
        text, target = found["text"], found["target"]
        if target is None or re.match(r"#|\w+:", target):
            return found[0]
        file, separator, anchor = target.partition("#")
        path = resolve(file, page)
        if not (self.root / path).exists():
            raise SiteError(f"{page} links to {path}, which does not exist")
        if path not in self.files:
            if self.source_url:
                return f"[{text}]({self.source_url.rstrip('/')}/{path}{separator}{anchor})"
            return f"`{path}`" if f"/{path}".endswith("/" + text.strip("`")) else f"{text} (`{path}` in the repository)"
        if path.endswith((".md", ".png", ".svg")):
            return found[0]
        self.examples.add(path)
        return f"[{text}]({file}.md)"


def _indent_lists(text: str) -> str:
    """MkDocs needs the content of a list item indented by four spaces, and an empty line after an item that contains one."""
    lines: list[str] = []
    padding, is_code, has_blocks = "", False, False
    for line in text.split("\n"):
        is_code ^= line.startswith("```")
        if line.startswith(" "):
            has_blocks |= bool(padding) and not lines[-1]
            line = padding + line
        elif line:
            if has_blocks and lines[-1]:
                lines.append("")
            marker = None if is_code else LIST_MARKER.match(line)
            padding, has_blocks = " " * (4 - marker.end()) if marker else "", False
        lines.append(line)
    return "\n".join(lines)


def _unescape_pipes(prose: str) -> str:
    """In a table's code spans, GitHub needs a backslash before a pipe, which MkDocs would print."""
    return re.sub(r"(?m)^\|.*", lambda row: re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0]), prose)
