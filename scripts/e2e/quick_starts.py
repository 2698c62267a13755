"""Runs the examples at the top of the HTTP API reference as written, except for the port."""

import re

from harness import check, check_equal, run


def commands(workspace, document, having):
    """The commands of the shell blocks of a document that have this text, continuation lines joined."""
    text = (workspace.root / document).read_text()
    blocks = "\n".join(re.findall(r"```(?:sh)?\n(.*?)```", text, re.DOTALL))
    return [line for line in blocks.replace("\\\n", " ").splitlines() if having in line]


def test_http_api(workspace):
    """docs/reference/http-api.md: a note is written and read, and the node is healthy."""
    (agent,) = workspace.cluster(1, schema="CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT);")
    found = commands(workspace, "docs/reference/http-api.md", "localhost:8080")
    check_equal(len(found), 3, "commands")
    answers = [run(["bash", "-c", line.replace("localhost:8080", f"127.0.0.1:{agent.api_port}")]).stdout for line in found]
    for answer, words in zip(answers, ('"rows_affected":1', '"hello"', '"members":1'), strict=True):
        check(words in answer, f"no {words} in {answer}")
