"""The files and commands of docs/guides/test-an-application.md, as they stand there."""

import pathlib
import re

PAGE = "docs/guides/test-an-application.md"


def blocks(root: pathlib.Path) -> list[tuple[str, str]]:
    """The language and the text of each."""
    return re.findall(r"^```(\w+)\n(.*?)^```", (root / PAGE).read_text(), re.MULTILINE | re.DOTALL)


def write_files(root: pathlib.Path, folder: pathlib.Path) -> None:
    """A file is a block that begins with its name, as a comment."""
    for _, text in blocks(root):
        if name := re.match(r"(?:#|--) (\w+\.\w+)\n", text):
            (folder / name[1]).write_text(text)


def commands(root: pathlib.Path) -> list[str]:
    return [line for language, text in blocks(root) if language == "sh" for line in text.splitlines()]
