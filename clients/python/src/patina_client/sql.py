"""Minimal SQL tokenizing: only what the library needs to know about a statement."""

import re

_TOKEN = re.compile(r"""--[^\n]*|/\*.*?(?:\*/|\Z)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|[:@$]?[\w$]+|[()]""", re.DOTALL)
_LETTER = r"[0-9A-Za-z_$\x80-\U0010ffff]"
_LEXEME = re.compile(
    rf"""--[^\n]*|/\*.*?(?:\*/|\Z)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]"""
    rf"|(?P<parameter>\?[0-9]*|[:@$](?:::)*{_LETTER}(?:{_LETTER}|::)*(?:\([^\s)]*\))?)|{_LETTER}+|\.",
    re.DOTALL,
)
"""Matches comments, quoted text, parameters, words and dots, as SQLite's tokenizer does."""

READS = frozenset({"SELECT", "VALUES", "PRAGMA", "EXPLAIN"})
WRITES = frozenset({"INSERT", "REPLACE", "UPDATE", "DELETE"})
DDL = frozenset({"CREATE", "DROP", "ALTER"})


def words(sql: str) -> list[str]:
    """Returns the words outside parentheses, quotes and comments, in upper case, starting at the statement's verb."""
    found: list[str] = []
    depth, last = 0, ""
    for match in _TOKEN.finditer(sql):
        token = match[0].upper()
        if token.startswith(("--", "/*")):
            continue
        depth += (token == "(") - (token == ")")
        if found == ["WITH"] and not depth and last == ")" and token in READS | WRITES:
            found = []
        if not depth and token[0].isalpha() and found != ["WITH"]:
            found.append(token)
        last = token
    return found


def gives_rows(sql: str) -> bool:
    found = words(sql)
    return bool(found) and (found[0] in READS or "RETURNING" in found)


def parameters(sql: str) -> list[str]:
    """Returns the distinct parameters as they are written, such as `:id` or `?`."""
    return list(dict.fromkeys(match[0] for match in _LEXEME.finditer(sql) if match["parameter"]))


def insert_target(sql: str) -> str | None:
    """The table of an INSERT or REPLACE, without its schema and quotes."""
    tokens = (match[0] for match in _LEXEME.finditer(sql) if not match[0].startswith(("--", "/*")))
    if not any(token.upper() == "INTO" for token in tokens):
        return None
    name = next(tokens, "")
    if next(tokens, "") == ".":
        name = next(tokens, "")
    if name.startswith(("'", '"', "`")):
        return name[1:-1].replace(2 * name[0], name[0])
    return name[1:-1] if name.startswith("[") else name
