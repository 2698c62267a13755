"""What the client libraries ask of an agent beyond Corrosion's API: heartbeats, blobs in base64, SQL once for many rows."""

import json
import socket

from harness import Agent, Workspace, check
from streams import request


def test_heartbeats(workspace: Workspace) -> None:
    """Streams that are asked for it send empty lines while nothing happens, and say so in their heads; others do neither."""
    agent = Agent(workspace, "agent").start()
    client = agent.client()
    asked = [("POST", "/v1/subscriptions", "SELECT id FROM rows"), ("POST", "/v1/updates/rows", None), ("GET", "/v1/changes", None)]
    streams = []
    for query in ("?heartbeat=1", ""):
        for method, path, body in asked:
            stream = socket.create_connection(("127.0.0.1", client.connection.port), timeout=30)
            stream.sendall(request(path + query, body, method).replace(b"host: agent", b"host: localhost"))
            streams.append(stream)
    beat = b"\r\n1\r\n\n\r"
    for stream in streams[:3]:
        text = b""
        while text.count(beat) < 2:
            part = stream.recv(4096)
            check(part != b"", f"the stream ended: {text!r}")
            text += part
        check(b"patina-heartbeat: 1\r\n" in text and b"x-accel-buffering: no\r\n" in text, f"the head: {text!r}")
    for stream in streams[3:]:
        text = stream.recv(4096)
        check(text.startswith(b"HTTP/1.1 200") and beat not in text and b"patina-heartbeat" not in text, f"unasked: {text!r}")
    for stream in streams:
        stream.close()
    for value in ("0", "61", "x"):
        check(client.request("GET", f"/v1/changes?heartbeat={value}").status == 400, f"heartbeat={value} was taken")


def test_blobs(workspace: Workspace) -> None:
    """Blobs go in and come out in base64, and as numbers for who does not ask."""
    client = Agent(workspace, "agent").start().client()
    body = json.dumps([{"sql": "SELECT ?", "many": [[{"base64": "AQID"}], ["AQID"]]}]).encode()
    for query, blob in (("?blobs=base64", {"base64": "AQID"}), ("", [1, 2, 3])):
        results = json.loads(client.request("POST", "/v1/transactions" + query, body).text)["results"]
        check([result["rows"] for result in results] == [[[blob]], [["AQID"]]], f"{results}")
        lines = client.request("POST", "/v1/queries" + query, b'"SELECT x\'010203\'"').text.splitlines()
        check(json.loads(lines[1]) == {"row": [1, [blob]]}, f"{lines}")
