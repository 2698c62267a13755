"""Plays what Corrosion 1.0 answered on its admin socket (vectors/admin.jsonl) against agents that were started as `corrosion`.

A line of the file is a set-up or a case. The `exchanges` of a case happen on one connection: `send` is the JSON of a frame, `hex` are
bytes as they are, `half_close` ends the client's side; `receive` are all frames that follow, and `closed` says that the agent hung up.
`before` and `then` are steps around it. Words in capitals stand for what differs from run to run: see `Stage.words` and `KINDS`.
"""

import contextlib
import ctypes
import http.client
import json
import pathlib
import re
import shutil
import socket
import struct
import time
import uuid
from collections.abc import Callable
from typing import Any

from doors import ask_socket
from harness import Agent, Workspace, check, check_equal, wait_until

Document = dict[str, Any]

RECORDINGS = [json.loads(line) for line in (pathlib.Path(__file__).with_name("vectors") / "admin.jsonl").read_text().splitlines()]
SETUPS = {line["setup"]: line for line in RECORDINGS if "id" not in line}
CASES = [line for line in RECORDINGS if "id" in line]


def is_time(value: object) -> bool:
    """Seconds since 1970 in the upper 32 bits, of today."""
    return type(value) is int and abs((value >> 32) - time.time()) < 86_400


KINDS: dict[str, Callable[[Any], bool]] = {
    "TS": lambda value: isinstance(value, list) and [type(part) for part in value] == [int] * 9,
    "NTP64": is_time,
    "NTP64?": lambda value: value is None or is_time(value),
    "NUMBER": lambda value: type(value) in (int, float),
    "RING?": lambda value: value is None or value in range(6),
    "RTTS?": lambda value: value is None or (isinstance(value, list) and all(type(part) is int for part in value)),
}


def matches(expected: object, found: object, unordered: bool) -> bool:
    """Whether a frame is the expected one, in which a regular expression may stand for a text."""
    if isinstance(expected, re.Pattern):
        return isinstance(found, str) and expected.search(found) is not None
    if isinstance(expected, str) and expected in KINDS:
        return KINDS[expected](found)
    if isinstance(expected, dict):
        return (isinstance(found, dict) and expected.keys() == found.keys()
                and all(matches(expected[key], found[key], unordered) for key in expected))
    if isinstance(expected, list):
        if not isinstance(found, list) or len(expected) != len(found):
            return False
        if unordered:
            return all(any(matches(one, other, True) for other in found) for one in expected)
        return all(matches(one, other, False) for one, other in zip(expected, found, strict=True))
    return type(expected) is type(found) and expected == found


def kinds(frames: list[Any]) -> list[str]:
    """They keep their order where the documents need not."""
    return [frame if isinstance(frame, str) else next(iter(frame)) for frame in frames]


def dictionary(seed: int) -> bytes:
    """A dictionary of zstd, another for each seed."""
    samples = [f'{{"service":"web-{seed}","port":{number * 37},"status":"passing"}}'.encode() for number in range(500)]
    train, room = ctypes.CDLL("libzstd.so.1").ZDICT_trainFromBuffer, ctypes.create_string_buffer(1_024)
    train.restype = ctypes.c_ssize_t
    sizes = (ctypes.c_size_t * len(samples))(*map(len, samples))
    size = train(room, ctypes.c_size_t(len(room)), b"".join(samples), sizes, len(samples))
    check(size > 0, "zstd made no dictionary")
    return room.raw[:size]


def as_corrosion(workspace: Workspace, agent: Agent) -> Agent:
    """The agent and its commands are started through a link of that name from now on."""
    agent.patina = workspace.directory / "corrosion"
    if not agent.patina.exists():
        agent.patina.symlink_to(workspace.patina)
    return agent


def documents(agent: Agent, command: object) -> list[Any]:
    """What a command that must succeed answers with."""
    frames = ask_socket(agent.admin, command)
    check_equal(frames[-1], "Success", f"the last frame of {command}")
    return [frame["Json"] for frame in frames[:-1] if "Json" in frame]


def actor(agent: Agent) -> str:
    return documents(agent, {"Sync": "Generate"})[0]["actor_id"]


def subscribe(agent: Agent, query: str) -> tuple[str, http.client.HTTPResponse]:
    """The id of a subscription whose rows have come, and the rest of its stream."""
    connection = http.client.HTTPConnection("127.0.0.1", agent.api_port, timeout=30)
    connection.request("POST", "/v1/subscriptions", json.dumps(query), {"content-type": "application/json"})
    stream = connection.getresponse()
    check_equal(stream.status, 200, f"status of the subscription to {query}")
    while "eoq" not in json.loads(stream.readline()):
        pass
    return stream.headers["corro-query-id"], stream


class Stage:
    """The agents of one set-up."""

    def __init__(self, workspace: Workspace, name: str) -> None:
        setup = SETUPS[name]
        self.nodes: dict[str, Agent] = {}
        self.words = {"DICTS": str(workspace.directory / "dictionaries")}
        self.streams: list[http.client.HTTPResponse] = []
        # Cases that follow each other with the same `before` share it.
        self.before: list[Document] = []
        pathlib.Path(self.words["DICTS"]).mkdir()
        pathlib.Path(self.words["DICTS"], "one.dict").write_bytes(dictionary(0))
        for letter in setup["nodes"]:
            agent = as_corrosion(workspace, Agent(workspace, letter))
            (agent.directory / "schema").mkdir()
            (agent.directory / "schema/10-base.sql").write_text(SETUPS["cluster"]["schema"])
            others = json.dumps([f"127.0.0.1:{other.gossip_port}" for other in self.nodes.values()])
            text = setup["config"].replace("[the ADDR of every node started before]", others)
            own = {"ADDR": f"127.0.0.1:{agent.gossip_port}", "API": f"127.0.0.1:{agent.api_port}"}
            agent.configuration.write_text(self.filled(text, agent, own))
            self.nodes[letter] = agent.start()
            self.name(f"ACTOR_{letter}", actor(agent))
            self.words[f"ADDR_{letter}"] = own["ADDR"]
        workspace.wait_for_members(list(self.nodes.values()))
        rows = [(letter, [f"INSERT INTO todo (id) VALUES ({number})"]) for number, letter in enumerate(self.nodes)]
        for letter, statements in setup.get("history", rows):
            self.nodes[letter].client().execute(*statements)
            wait_until(self.is_level, 30, f"all have {statements}", pause=0.01)

    def is_level(self) -> bool:
        heads = [documents(agent, {"Sync": "Generate"})[0]["heads"] for agent in self.nodes.values()]
        return all(each == heads[0] for each in heads)

    def name(self, word: str, identity: str) -> None:
        self.words |= {word: identity, f"{word}_PLAIN": uuid.UUID(identity).hex, f"{word}_UPPER": identity.upper()}

    def filled(self, value: Any, agent: Agent, more: dict[str, str] | None = None) -> Any:  # noqa: ANN401
        """The same with what its words stand for."""
        words = {**self.words, "DIR": str(agent.directory), **(more or {})}
        if isinstance(value, str):
            return re.sub(r"\b[A-Z][A-Z0-9_]+\b", lambda found: words.get(found[0], found[0]), value)
        if isinstance(value, dict):
            return {self.filled(key, agent): self.filled(part, agent) for key, part in value.items()}
        return [self.filled(part, agent) for part in value] if isinstance(value, list) else value

    def take(self, steps: list[Document], letter: str) -> None:
        for recorded in steps:
            agent = self.nodes[recorded.get("node", letter)]
            step = self.filled(recorded, agent)
            if "send" in step:
                ask_socket(agent.admin, step["send"])
            elif "transaction" in step:
                agent.client().execute(*step["transaction"])
                for stream in self.streams:
                    check("change" in json.loads(stream.readline()), "a subscription hears of the transaction")
            elif "subscribe" in step:
                identity, stream = subscribe(agent, step["subscribe"])
                self.name(recorded["as"], identity)
                self.streams.append(stream)
            elif "file" in step:
                pathlib.Path(step["file"]).write_bytes(step["text"].encode() if "text" in step else dictionary(1))
            elif "remove" in step:
                path = pathlib.Path(step["remove"])
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            else:
                self.nodes[step["kill"]].kill()

    def prepare(self, case: Document) -> None:
        if case.get("before", []) != self.before:
            self.take(case.get("before", []), case["node"])
        self.before = [] if "then" in case else case.get("before", [])

    def play(self, case: Document) -> str | None:
        """What is not as the case says; None when all is."""
        agent = self.nodes[case["node"]]
        with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as stream:
            connection.settimeout(30)
            connection.connect(str(agent.admin))

            def send(command: object) -> None:
                data = json.dumps(command).encode()
                connection.sendall(struct.pack(">I", len(data)) + data)

            def receive() -> object:
                with contextlib.suppress(ConnectionResetError):
                    if head := stream.read(4):
                        return json.loads(stream.read(struct.unpack(">I", head)[0]))
                return None

            for exchange in self.filled(case["exchanges"], agent):
                with contextlib.suppress(BrokenPipeError):
                    if "send" in exchange:
                        send(exchange["send"])
                    for piece in exchange.get("hex", []):
                        connection.sendall(bytes.fromhex(piece))
                        time.sleep(0.02)
                    if exchange.get("half_close"):
                        connection.shutdown(socket.SHUT_WR)
                expected, found = exchange["receive"], []
                ends = sum(kind in ("Success", "Error") for kind in kinds(expected))
                while exchange.get("closed") or sum(kind in ("Success", "Error") for kind in kinds(found)) < ends:
                    if (frame := receive()) is None:
                        break
                    found.append(frame)
                if kinds(expected) != kinds(found) or not matches(expected, found, case.get("unordered", False)):
                    return f"expected {expected}\n  found {found}"
            # A frame too many would stand in front of this answer.
            if not case["exchanges"][-1].get("closed"):
                send("Ping")
                if (frame := receive()) != "Success":
                    return f"behind the last answer came {frame}"
        return None
