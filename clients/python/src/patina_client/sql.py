"""The little that the library has to know of a statement's text."""

import re

_TOKEN = re.compile(r"""--[^\n]*|/\*.*?(?:\*/|\Z)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|[:@$]?[\w$]+|[()]""", re.DOTALL)

READS = frozenset({"SELECT", "VALUES", "PRAGMA", "EXPLAIN"})
WRITES = frozenset({"INSERT", "REPLACE", "UPDATE", "DELETE"})


def words(sql: str) -> list[str]:
    """Those outside of parentheses, quotes and comments, in capitals, from the one on that says what the statement does."""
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
