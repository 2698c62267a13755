"""A UDP relay between agents that gives some of them a slow access link."""

import collections
import selectors
import socket
import threading
import time

from harness import SCHEMA, Agent, Workspace, check

# IPv4 and UDP headers also take time on a link.
HEADER_BYTES = 28
RECONNECT = b'{"Cluster":"Reconnect"}'


class Link:
    """One direction of an access link: a drop-tail queue, a rate in bits per second, and a delay in seconds."""

    def __init__(self, rate: float, delay: float, queue_bytes: int) -> None:
        self.rate, self.delay, self.queue_bytes = rate, delay, queue_bytes
        self.free_at = 0.0
        self.carried = 0
        self.packets: collections.deque[tuple[float, socket.socket, bytes, int]] = collections.deque()

    def send(self, source: socket.socket, packet: bytes, port: int) -> None:
        now = time.monotonic()
        if (self.free_at - now) * self.rate / 8 > self.queue_bytes:
            return
        size = len(packet) + HEADER_BYTES
        self.carried += size
        self.free_at = max(self.free_at, now) + size * 8 / self.rate
        self.packets.append((self.free_at + self.delay, source, packet, port))

    def deliver(self) -> float:
        """Sends the packets that are due, and returns the seconds until the next one."""
        while self.packets and self.packets[0][0] <= time.monotonic():
            _, source, packet, port = self.packets.popleft()
            source.sendto(packet, ("127.0.0.1", port))
        return self.packets[0][0] - time.monotonic() if self.packets else 0.1


class ShapedNetwork:
    """Every agent advertises a port of the relay, and sees its peers at theirs. All connections of an agent share its links."""

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        # All three are keyed by the port that the agent is bound to.
        self.fronts: dict[int, socket.socket] = {}
        self.uplinks: dict[int, Link] = {}
        self.downlinks: dict[int, Link] = {}
        self.selector = selectors.DefaultSelector()
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def __enter__(self) -> "ShapedNetwork":
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.thread.join()
        self.selector.close()
        for front in self.fronts.values():
            front.close()

    def agent(self, name: str, lines: str = "", schema: str = SCHEMA) -> Agent:
        """Configures an agent that joins through the first one. `lines` follow the keys of [gossip]."""
        front = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        front.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        front.bind(("127.0.0.1", 0))
        agent = Agent(self.workspace, name, schema=schema, lines=f'external_addr = "127.0.0.1:{front.getsockname()[1]}"\n{lines}')
        if self.fronts:
            first = next(iter(self.fronts.values())).getsockname()[1]
            agent.configuration.write_text(agent.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["127.0.0.1:{first}"]'))
        self.fronts[agent.gossip_port] = front
        self.selector.register(front, selectors.EVENT_READ, agent.gossip_port)
        return agent

    def limit(self, agent: Agent, rate: float, delay: float = 0.01, queue_bytes: int = 64 << 10) -> None:
        """Limits both directions. A packet between two limited agents crosses only the sender's link."""
        self.uplinks[agent.gossip_port] = Link(rate, delay, queue_bytes)
        self.downlinks[agent.gossip_port] = Link(rate, delay, queue_bytes)

    def run(self) -> None:
        while not self.stopped.is_set():
            pause = min((link.deliver() for link in [*self.uplinks.values(), *self.downlinks.values()]), default=0.1)
            for key, _ in self.selector.select(pause):
                packet, (_, sender) = self.fronts[key.data].recvfrom(65_535)
                if sender not in self.fronts:
                    continue
                if link := self.uplinks.get(sender) or self.downlinks.get(key.data):
                    link.send(self.fronts[sender], packet, key.data)
                else:
                    self.fronts[sender].sendto(packet, ("127.0.0.1", key.data))


def reset_connections(agent: Agent) -> None:
    """Closes the agent's connections, with everything that is queued or in flight on them."""
    with socket.socket(socket.AF_UNIX) as admin:
        admin.settimeout(10)
        admin.connect(str(agent.admin))
        admin.sendall(len(RECONNECT).to_bytes(4, "big") + RECONNECT)
        check(b"closed all connections" in admin.recv(4096), f"{agent.name} did not reset its connections")
