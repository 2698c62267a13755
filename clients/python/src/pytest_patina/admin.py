"""Talks to an agent's admin socket (Sources/Agent/admin-socket.md), which never needs a token."""

import json
import os
import socket
from pathlib import Path
from typing import Any

SOCKET = "admin.sock"
Versions = dict[str, list[tuple[int, int]]]
"""The version ranges (first, last) of each writer."""


class Refused(OSError):
    """The agent responded with an error, or its response was cut off."""


def ask(directory: Path, command: object, timeout: float) -> list[Any]:
    """Returns the JSON documents of the response."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout)
        # A socket path is limited to 107 bytes, and pytest's directories are sometimes longer.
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
    raise Refused("the response was cut off")


def versions(state: dict[str, Any]) -> Versions:
    """The complete versions in a response to `{"Sync": "Generate"}`. Versions that a node only knows of may be lost with their writer."""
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
