"""Manual pages, one for each command, made of the program's own help."""

import pathlib
import re
from collections.abc import Iterator
from typing import NamedTuple

from system import PackagingError, output

# The help breaks no line in a terminal that is so wide.
ENVIRONMENT = {"COLUMNS": "100000"}
HEADING = re.compile(r"[A-Z][A-Z -]*:")
SECTION_TITLE = re.compile(r" \w[\w ]*:")
BRIEF_SECTION = re.compile(r" \w[\w ]*: (.+)")
ROW = re.compile(r"  (\S.*?)(?: {2,}(.*))?")
# Which file that is may depend on the machine that the help is asked at.
USUAL_CONFIGURATION = re.compile(r" \(default: /etc/\w+/config\.toml\)")
FILES = {
    "/etc/patina/config.toml": "The configuration of patina.service. `patina --help` names the file that is read without --config.",
    "/etc/patina/schema": "Its tables, in files whose names end in .sql.",
    "/usr/share/doc/patina": "The manual (index.html) and the example scenarios. The pages and scenarios that messages name are here.",
    "/var/lib/patina": "The database of patina.service.",
}


class Help(NamedTuple):
    abstract: str
    paragraphs: list[str]
    usage: str
    # Name and meaning of arguments, options and subcommands, by their heading.
    sections: dict[str, list[tuple[str, str]]]


def parse(text: str) -> Help:
    found = re.fullmatch(r"OVERVIEW: ([^\n]*)\n\n(.*?)^USAGE: ([^\n]*)\n(.*)", text, re.DOTALL | re.MULTILINE)
    if not found:
        raise PackagingError(f"this help has no OVERVIEW or no USAGE:\n{text}")
    abstract, discussion, usage, rest = found.groups()
    sections: dict[str, list[tuple[str, str]]] = {}
    rows: list[tuple[str, str]] = []
    for line in rest.splitlines():
        if not line.strip() or line.startswith("  See '") or SECTION_TITLE.fullmatch(line):
            continue
        if HEADING.fullmatch(line):
            rows = sections.setdefault(line[:-1], [])
        elif brief := BRIEF_SECTION.fullmatch(line):
            rows += [(name, "") for name in brief[1].split(", ")]
        elif sections and (row := ROW.fullmatch(line)):
            rows.append((row[1], row[2] or ""))
        elif rows:
            # The meaning of a long name stands below it.
            rows[-1] = (rows[-1][0], f"{rows[-1][1]} {line.strip()}".strip())
        else:
            raise PackagingError(f"this line of `{usage}` is neither a heading nor a row: {line}")
    return Help(abstract, [part for part in discussion.strip().split("\n\n") if part], usage, sections)


def pages(executable: pathlib.Path, version: str, date: str, path: tuple[str, ...] = ()) -> Iterator[tuple[str, str]]:
    """Name and text of the page of the command at `path`, and of all below it."""
    told = parse(USUAL_CONFIGURATION.sub("", output(executable, *path, "--help", environment=ENVIRONMENT)))
    name = "-".join(("patina", *path))
    lines = [
        f'.TH "{name.upper()}" 1 {date} "Patina {version}" "Patina Manual"', ".nh", ".ad l",
        ".SH NAME", f"{_text(name)} \\- {_text(told.abstract)}", ".SH SYNOPSIS", _text(told.usage), ".SH DESCRIPTION", _text(told.abstract),
    ]
    for paragraph in told.paragraphs:
        lines += [".PP", "\n.br\n".join(map(_text, paragraph.splitlines()))]
    for heading, rows in (told.sections | ({} if path else {"FILES": list(FILES.items())})).items():
        lines.append(f'.SH "{heading}"')
        for word, meaning in rows:
            page = f"{name}-{word}(1)" if heading == "SUBCOMMANDS" else word
            is_brief = heading == "SUBCOMMANDS" and not meaning
            abstract = parse(output(executable, *path, word, "--help", environment=ENVIRONMENT)).abstract if is_brief else meaning
            lines += [".TP", f"\\fB{_text(page)}\\fR", _text(abstract)]
    if path:
        lines += ['.SH "SEE ALSO"', f".BR {_text('-'.join(('patina', *path[:-1])))} (1)"]
    yield name, "\n".join(lines) + "\n"
    for word, _ in told.sections.get("SUBCOMMANDS", []):
        yield from pages(executable, version, date, (*path, word))


def _text(text: str) -> str:
    """So that roff prints it as it is, and what is copied from the page can be typed."""
    escapes = {"\\": "\\e", "-": "\\-", "'": "\\(aq", "`": "\\(ga", "~": "\\(ti", "^": "\\(ha"}
    escaped = "".join(escapes.get(letter, letter) if letter.isascii() else f"\\[u{ord(letter):04X}]" for letter in text)
    return f"\\&{escaped}" if escaped.startswith(".") or not escaped else escaped
