"""Many streaming answers at once, each a socket of one loop: what thousands of clients of an agent look like from their side."""

import json
import select
import socket
import time


def request(path, body=None, method="POST"):
    """A request over HTTP/1.1, as bytes."""
    data = b"" if body is None else json.dumps(body).encode()
    head = f"{method} {path} HTTP/1.1\r\nhost: agent\r\ncontent-type: application/json\r\ncontent-length: {len(data)}\r\n\r\n"
    return head.encode() + data


class Stream:
    """One request and the lines of its answer. `lines` is called with the lines that have come, `ended` when no more will."""

    def __init__(self, loop, port, data, lines, ended=lambda stream: None):
        self.loop, self.lines, self.ended = loop, lines, ended
        self.status, self.headers = None, {}
        self.head, self.rest, self.text = b"", b"", b""
        self.missing = 0
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=10)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(data)
        self.socket.setblocking(False)
        loop.add(self.socket, self.readable)

    def readable(self):
        try:
            data = bytes(self.loop.buffer[:self.socket.recv_into(self.loop.buffer)])
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self.close()
            self.ended(self)
            return
        if self.status is None:
            self.head += data
            end = self.head.find(b"\r\n\r\n")
            if end < 0:
                return
            first, *fields = self.head[:end].decode().split("\r\n")
            self.status = int(first.split()[1])
            self.headers = {name.lower(): value.strip() for name, value in (field.split(":", 1) for field in fields)}
            data = self.head[end + 4:]
        lines = self.decode(data) if "chunked" in self.headers.get("transfer-encoding", "") else self.split(data)
        if lines:
            self.lines(self, lines)

    def decode(self, data):
        """Takes the frames of a chunked body away."""
        self.rest += data
        text, position = [], 0
        while position < len(self.rest):
            if self.missing:
                part = self.rest[position:position + self.missing]
                position += len(part)
                self.missing -= len(part)
                text.append(part)
                continue
            end = self.rest.find(b"\r\n", position)
            if end < 0:
                break
            size = self.rest[position:end]
            position = end + 2
            # What ends a chunk is an empty line.
            self.missing = int(size, 16) if size else 0
        self.rest = self.rest[position:]
        return self.split(b"".join(text))

    def split(self, data):
        *lines, self.text = (self.text + data).split(b"\n")
        return lines

    def close(self):
        self.loop.remove(self.socket)
        self.socket.close()


class Loop:
    """Sockets, and what is called when they can be read."""

    def __init__(self):
        self.poll = select.epoll()
        self.callbacks = {}
        # One for all: Python would have the system map so much memory for each read, however little comes.
        self.buffer = memoryview(bytearray(1 << 18))

    def add(self, connection, callback):
        self.callbacks[connection.fileno()] = callback
        self.poll.register(connection.fileno(), select.EPOLLIN)

    def remove(self, connection):
        if self.callbacks.pop(connection.fileno(), None):
            self.poll.unregister(connection.fileno())

    def run(self, seconds, until=lambda: False):
        """Serves the sockets for so long, or until something is true."""
        end = time.monotonic() + seconds
        while not until() and (left := end - time.monotonic()) > 0:
            for descriptor, _ in self.poll.poll(min(left, 0.05)):
                if callback := self.callbacks.get(descriptor):
                    callback()
