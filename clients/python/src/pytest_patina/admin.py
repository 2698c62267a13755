"""Asks an agent over its admin socket (docs/reference/admin-socket.md), which needs no token whatever a test has configured."""

import json
import os
import socket
from pathlib import Path
from typing import Any

SOCKET = "admin.sock"
Versions = dict[str, list[tuple[int, int]]]
"""By writer, the first and the last of each run of versions."""


class Refused(OSError):
    """The agent answered with an error, or not to the end."""


def ask(directory: Path, command: object, timeout: float) -> list[Any]:
    """The documents of the answer."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout)
        # The path of a socket may have 107 bytes, and those of pytest's folders have more at times.
        folder = os.open(directory, os.O_RDONLY)
        try:
            connection.connect(f"/proc/self/fd/{folder}/{SOCKET}")
        finally:
            os.close(folder)
        body = json.dumps(command).encode()
        connection.sendall(len(body).to_bytes(4) + body)
        documents: list[Any] = []
        with connection.makefile("rb") as stream:
            while len(head := stream.read(4)) == 4 and len(body := stream.read(int.from_bytes(head))) == int.from_bytes(head):
                match json.loads(body):
                    case "Success":
                        return documents
                    case {"Json": document}:
                        documents.append(document)
                    case {"Error": {"msg": message}}:
                        raise Refused(message)
    raise Refused("the answer broke off")


def versions(state: dict[str, Any]) -> Versions:
    """What a node has whole, of its answer to `{"Sync": "Generate"}`. What it has only heard of may be lost with its writer."""
    found: Versions = {}
    for actor, head in state["heads"].items():
        holes = [(hole["start"], hole["end"]) for hole in state["need"].get(actor, ())]
        holes += [(int(version), int(version)) for version in state["partial_need"].get(actor, ())]
        first = 1
        for start, end in [*sorted(holes), (head + 1, head + 1)]:
            if first < start:
                found.setdefault(actor, []).append((first, start - 1))
            first = max(first, end + 1)
    return found
