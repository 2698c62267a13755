"""Runs on the client's host of discovery_faults.py, and appends what DNS, the templates and the watches say to a file.

    discovery_observer.py FOLDER SERVICE,... HOST=ADDRESS...

Each line is a JSON array with the fields of an `Observation`. All hosts share the monotonic clock.
"""

import json
import pathlib
import socket
import struct
import sys
import time

from discovery_oracle import BOUND

PAUSE = 0.5
SRV, NXDOMAIN = 33, 3


def after_name(packet: bytes, at: int) -> int:
    while 0 < packet[at] < 0xC0:
        at += 1 + packet[at]
    return at + (2 if packet[at] else 1)


def resolve(address: str, service: str) -> list[int] | None:
    """The ports of the SRV records. An answer over UDP would have only three."""
    name = b"".join(bytes([len(label)]) + label.encode() for label in (service, "service", "consul", ""))
    query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + name + struct.pack("!2H", SRV, 1)
    try:
        with socket.create_connection((address, 8600), timeout=5) as stream, stream.makefile("rb") as reader:
            stream.sendall(struct.pack("!H", len(query)) + query)
            packet = reader.read(int.from_bytes(reader.read(2)))
    except OSError:
        return None
    if not packet or packet[3] & 15 not in (0, NXDOMAIN):
        return None
    ports, at = [], len(query)
    for _ in range(int.from_bytes(packet[6:8])):
        at = after_name(packet, at)
        size, _, _, port = struct.unpack_from("!4H", packet, at + 8)
        ports.append(port)
        at += 10 + size
    return ports


def rendered(path: pathlib.Path) -> list[int] | None:
    return [int(word) for word in path.read_text().split()] if path.exists() else None


class Watch:
    """The list that `consul watch` last gave its handler. HAProxy's log tells which agent it is from."""

    def __init__(self, folder: pathlib.Path, service: str, hosts: list[str]) -> None:
        self.path, self.service, self.hosts = folder / f"watch-{service}.json", service, hosts
        self.log = (folder / "haproxy.log").open()
        # The agent and the status of each response.
        self.responses: list[list[str]] = []
        self.answered_at = time.monotonic()

    def read_log(self) -> None:
        for words in map(str.split, self.log.readlines()):
            if len(words) == 3 and words[0] == self.service and words[1] in self.hosts:
                self.responses.append(words[1:])
                self.answered_at = time.monotonic()

    def observe(self) -> tuple[list[str], list[int] | None] | None:
        """The agents that the list can be from, and the list or None for an error. Nothing while the watch backs off after an error."""
        count = len(self.responses)
        self.read_log()
        # The handler of the latest response may not have run yet.
        first = max(0, len(self.responses) - 2)
        entries = json.loads(self.path.read_text())
        self.read_log()
        if failed := [agent for agent, status in self.responses[count:] if status != "200"]:
            return failed[-1:], None
        if any(status != "200" for _, status in self.responses[first:]):
            return None
        agents = sorted({agent for agent, _ in self.responses[first:]})
        # A watch must not stay blocked with a list that only its last agents, which may have died since, would still give.
        if time.monotonic() - self.answered_at > BOUND:
            agents = [host for host in self.hosts if host not in agents]
        return agents, [entry["Service"]["Port"] for entry in entries]


def main() -> None:
    folder, services = pathlib.Path(sys.argv[1]), sys.argv[2].split(",")
    addresses = dict(word.split("=") for word in sys.argv[3:])
    watches = {service: Watch(folder, service, list(addresses)) for service in services}
    with (folder / "observations").open("a", buffering=1) as file:
        def record(way: str, service: str, began: float, agents: list[str], ports: list[int] | None) -> None:
            print(json.dumps([way, agents, service, began, time.monotonic(), ports]), file=file)

        while True:
            for service in services:
                began = time.monotonic()
                if seen := watches[service].observe():
                    record("watch", service, began, *seen)
                for host, address in addresses.items():
                    record("DNS", service, time.monotonic(), [host], resolve(address, service))
                    record("template", service, time.monotonic(), [host], rendered(folder / host / f"{service}.txt"))
            time.sleep(PAUSE)


if __name__ == "__main__":
    main()
