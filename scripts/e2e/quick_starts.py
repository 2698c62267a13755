"""The commands that the documents begin with do what they say, as they stand there. Only ports are put in."""

import contextlib
import os
import re
import shlex
import signal
import subprocess

from development import start_cluster, stop
from doors import Lines
from harness import check, check_equal, run, wait_until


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


def test_tour(workspace):
    """README.md: a note is written at one agent of a local cluster, read at the others, and followed."""
    process, output, ports = start_cluster(workspace, "-n", "3")
    (workspace.directory / "patina").symlink_to(workspace.patina)
    environment = {**os.environ, "PATH": f"{workspace.directory}:{os.environ['PATH']}"}
    lines = [re.sub(r"PORT(\d)", lambda found: str(ports[int(found[1]) - 1]), line) for line in commands(workspace, "README.md", "PORT")]
    write, *reads, follow = lines
    check_equal(len(reads), 2, "commands that read")
    check("rows_affected" in run(["bash", "-c", write]).stdout, f"it writes nothing: {write}")
    for line in reads:
        wait_until(lambda line=line: "hello" in run(["bash", "-c", line], environment=environment).stdout, 20, f"a note: {line}")
    following = workspace.spawn(shlex.split(follow), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    with contextlib.closing(Lines(following)) as stream:
        check("columns" in stream.next() and "hello" in stream.next() and "eoq" in stream.next(), "the subscription begins with the note")
        body = re.search(r"`(\[\[\"INSERT[^`]+)`", (workspace.root / "README.md").read_text())[1]
        run(["bash", "-c", re.sub(r"-d '.*'$", lambda _: f"-d {shlex.quote(body)}", write)])
        check("world" in stream.next(), "the other note is followed")
    check_equal(stop(process, signal.SIGINT), 0, f"exit code\n{output.read_text()}")
