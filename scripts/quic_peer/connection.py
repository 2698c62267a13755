"""One QUIC connection with an agent. It protects and sends any payload, and records what the agent responds.

There is no loss recovery or congestion control: the path is loopback, and senders of many packets pause with `synchronize`.
"""

import contextlib
import os
import select
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import IntEnum

from aioquic.buffer import Buffer  # type: ignore[attr-defined]
from aioquic.quic.crypto import CryptoContext, CryptoPair, apply_key_phase, next_key_phase
from aioquic.quic.packet import encode_quic_retry
from aioquic.tls import CipherSuite, pull_opaque

import frames
import messages
from frames import Frame, encode

VERSION = 1
ID_BYTES, NUMBER_BYTES, TAG_BYTES = 8, 4, 16
INITIAL_DATAGRAM_BYTES = 1200
# aioquic protects packets of at most 1,500 bytes, including the header with its token.
PAYLOAD_BYTES = 1280
CRYPTO_CHUNK_BYTES = 1000
# The packets in a row that certainly fit the agent's socket buffer.
BURST_PACKETS = 16


class Level(IntEnum):
    """The encryption levels. Those with a long header have the value of their packet type."""

    INITIAL = 0
    ZERO_RTT = 1
    HANDSHAKE = 2
    ONE_RTT = 4


RETRY_TYPE = 3


class Stage(IntEnum):
    """How far a connection got."""

    STARTED = 0
    HELLO_ACCEPTED = 1
    ESTABLISHED = 2
    SURVIVED = 3


# A transport error code, or a description.
Outcome = int | str
CONTINUES, SILENT = "continues", "silent"


class Ended(Exception):
    """The outcome of a connection is known."""

    def __init__(self, outcome: Outcome) -> None:
        self.outcome = outcome


@dataclass
class Space:
    """The state of one packet number space."""

    keys: CryptoPair = field(default_factory=CryptoPair)
    next_number: int = 0
    largest_acknowledged: int = -1
    largest_received: int = -1
    crypto_sent: int = 0
    crypto_read: int = 0
    crypto_received: bytes = b""
    crypto_pieces: list[tuple[int, bytes]] = field(default_factory=list)
    # Packets that arrived before their keys, with the offset of their packet number.
    early: list[tuple[bytes, int]] = field(default_factory=list)


class Connection:
    def __init__(self, udp: socket.socket, is_client: bool, round_trip: Callable[[], None], patience: float) -> None:
        """`round_trip` waits for a response on another connection. `patience` is the time, in seconds, to wait for the agent's timers."""
        self.udp, self.is_client, self.round_trip, self.patience = udp, is_client, round_trip, patience
        self.spaces = {level: Space() for level in (Level.INITIAL, Level.HANDSHAKE, Level.ONE_RTT)}
        self.source_id = os.urandom(ID_BYTES)
        self.original_id = self.destination_id = os.urandom(ID_BYTES)
        self.retry_id: bytes | None = None
        self.token = b""
        self.stage = Stage.STARTED
        self.closed: Outcome | None = None
        # The latest data of each frame type that the agent sent, and the connection IDs that it issued.
        self.seen: dict[int, bytes] = {}
        self.issued_ids: dict[int, bytes] = {}
        self.offered_versions = b""
        if is_client:
            self.set_initial_keys(self.original_id)

    def set_initial_keys(self, identifier: bytes) -> None:
        self.spaces[Level.INITIAL].keys.setup_initial(identifier, self.is_client, VERSION)

    def set_keys(self, level: Level, client_secret: bytes, server_secret: bytes) -> None:
        space = self.spaces[level]
        own, other = (client_secret, server_secret) if self.is_client else (server_secret, client_secret)
        space.keys.send.setup(cipher_suite=CipherSuite.AES_128_GCM_SHA256, secret=own, version=VERSION)
        space.keys.recv.setup(cipher_suite=CipherSuite.AES_128_GCM_SHA256, secret=other, version=VERSION)
        while space.early:
            self._open(level, *space.early.pop(0))

    def update_keys(self) -> None:
        """Starts the next key phase for sending. The keys for receiving follow when the agent's do."""
        self._advance(self.spaces[Level.ONE_RTT].keys.send)

    @staticmethod
    def _advance(keys: CryptoContext) -> None:
        apply_key_phase(keys, next_key_phase(keys), "update")

    def stream_id(self, index: int = 0, one_way: bool = False, own: bool = True) -> int:
        return 4 * index + 2 * one_way + (self.is_client != own)

    # Sending

    def packet(self, level: Level, payload: bytes, flip: int = 0, version: int = VERSION, pad: bool = True) -> bytes:
        """A protected packet. `flip` has the bits to invert in the first byte. Agents issue no 0-RTT keys, so Initial keys stand in."""
        if len(payload) > PAYLOAD_BYTES:
            raise ValueError(f"a payload of {len(payload)} bytes does not fit a packet")
        space = self.spaces[Level.INITIAL if level == Level.ZERO_RTT else level]
        number, space.next_number = space.next_number, space.next_number + 1
        if level == Level.ONE_RTT:
            first, header = 0x40 | space.keys.send.key_phase << 2, self.destination_id
        else:
            first = 0xC0 | level << 4
            header = version.to_bytes(4) + messages.vector(1, self.destination_id) + messages.vector(1, self.source_id)
            if level == Level.INITIAL:
                header += encode(len(self.token), self.token)
                if pad:
                    payload = payload.ljust(INITIAL_DATAGRAM_BYTES - len(header) - 3 - NUMBER_BYTES - TAG_BYTES, b"\0")
            header += (0x4000 | NUMBER_BYTES + len(payload) + TAG_BYTES).to_bytes(2)
        header = bytes([(first | NUMBER_BYTES - 1) ^ flip]) + header + number.to_bytes(NUMBER_BYTES)
        return space.keys.send.encrypt_packet(header, payload, number)

    def send(self, level: Level, *payloads: bytes) -> None:
        """Sends each payload in a datagram of its own."""
        for count, payload in enumerate(payloads, 1):
            self.udp.send(self.packet(level, payload))
            if count % BURST_PACKETS == 0:
                self.synchronize()

    def crypto_frames(self, level: Level, data: bytes) -> list[bytes]:
        """The frames that continue the CRYPTO stream of a level, one for each packet."""
        space = self.spaces[level]
        offset, space.crypto_sent = space.crypto_sent, space.crypto_sent + len(data)
        starts = range(0, len(data) or 1, CRYPTO_CHUNK_BYTES)
        return [frames.crypto(offset + start, data[start:start + CRYPTO_CHUNK_BYTES]) for start in starts]

    def send_crypto(self, level: Level, data: bytes) -> None:
        self.send(level, *self.crypto_frames(level, data))

    def acknowledgement(self, level: Level) -> bytes:
        largest = self.spaces[level].largest_received
        return frames.ack(largest) if largest >= 0 else b""

    def retry_packet(self, source_id: bytes, token: bytes) -> bytes:
        return encode_quic_retry(VERSION, source_id, self.destination_id, self.original_id, token)

    def close(self) -> None:
        """Closes at every level, because the agent may have the keys of any of them. Open connections would use up its limits."""
        if self.closed is None:
            with contextlib.suppress(ConnectionRefusedError):
                for level, space in self.spaces.items():
                    if space.keys.send.is_valid():
                        self.send(level, frames.connection_close())

    # Waiting

    def synchronize(self) -> None:
        """Waits until the agent has responded to everything sent so far.

        The agent reads one socket in order, and writes after each round of reading. So after two round trips on another connection, it
        has sent every immediate response, however busy the machine is.
        """
        self.round_trip()
        self.round_trip()
        self._receive_all()

    def wait(self, condition: Callable[[], object]) -> None:
        """Receives until the condition holds. Raises Ended if the agent closes the connection or has nothing more to send."""
        self._receive_all()
        round_trips, deadline = 0, 0.0
        while not condition():
            if round_trips < 2:
                self.round_trip()
                round_trips, deadline = round_trips + 1, time.monotonic() + self.patience
            elif not select.select([self.udp], [], [], max(0, deadline - time.monotonic()))[0]:
                raise Ended(SILENT)
            self._receive_all()

    def ping(self, level: Level = Level.ONE_RTT) -> None:
        """Waits until the agent acknowledges a new packet. A gap in the packet numbers makes it do so without delay."""
        space = self.spaces[level]
        number = space.next_number = space.next_number + 1
        self.send(level, encode(Frame.PING) + self.acknowledgement(level))
        self.wait(lambda: space.largest_acknowledged >= number)

    def next_message(self, level: Level) -> bytes:
        """The agent's next TLS message, or nothing if it is incomplete."""
        space = self.spaces[level]
        data = space.crypto_received[space.crypto_read:]
        length = messages.first_length(data)
        return data[:length] if len(data) >= length else b""

    def read_message(self, level: Level) -> bytes:
        self.wait(lambda: self.next_message(level))
        message = self.next_message(level)
        self.spaces[level].crypto_read += len(message)
        return message

    # Receiving

    def _receive_all(self) -> None:
        # Stops at a close, because the agent's callback may follow on the same socket.
        with contextlib.suppress(BlockingIOError):
            while self.closed is None:
                data = self.udp.recv(65_536, socket.MSG_DONTWAIT)
                while data:
                    data = self._receive_packet(data)
        if self.closed is not None:
            raise Ended(self.closed)

    def _receive_packet(self, data: bytes) -> bytes:
        """Handles the first packet of a datagram, and returns the rest."""
        if not data[0] & 0x80:
            self._open(Level.ONE_RTT, data, 1 + len(self.source_id))
            return b""
        buffer = Buffer(data=data)
        kind, version = buffer.pull_uint8() >> 4 & 3, buffer.pull_uint32()
        destination, source = pull_opaque(buffer, 1), pull_opaque(buffer, 1)
        initial = self.spaces[Level.INITIAL]
        if version == 0:
            self.offered_versions = data[buffer.tell():]
            return b""
        if kind == RETRY_TYPE:
            if self.is_client and self.retry_id is None and initial.largest_received < 0:
                self.retry_id = self.destination_id = source
                self.token = data[buffer.tell():-TAG_BYTES]
                self.set_initial_keys(source)
            return b""
        if kind == Level.INITIAL:
            buffer.pull_bytes(buffer.pull_uint_var())
            if not initial.keys.recv.is_valid():
                self.original_id = destination
                self.set_initial_keys(destination)
        end, is_first = buffer.pull_uint_var() + buffer.tell(), initial.largest_received < 0
        self._open(Level(kind), data[:end], buffer.tell())
        if is_first and initial.largest_received >= 0:
            self.destination_id = source
        return data[end:]

    def _open(self, level: Level, packet: bytes, offset: int) -> None:
        space = self.spaces[level]
        if len(packet) < offset + NUMBER_BYTES + TAG_BYTES:
            return
        if not space.keys.recv.is_valid():
            space.early.append((packet, offset))
            return
        try:
            _, payload, number, is_next_phase = space.keys.recv.decrypt_packet(packet, offset, space.largest_received + 1)
        except ValueError:
            # A stateless reset, or a packet with keys that a broken handshake made different.
            return
        if is_next_phase:
            self._advance(space.keys.recv)
        space.largest_received = max(space.largest_received, number)
        for kind, fields, data in frames.parse(payload):
            self.seen[kind] = data
            if kind == Frame.ACK:
                space.largest_acknowledged = max(space.largest_acknowledged, fields[0])
            elif kind == Frame.CRYPTO:
                # Newer versions of ngtcp2 shuffle the pieces of a ClientHello.
                space.crypto_pieces.append((fields[0], data))
                for offset, piece in sorted(space.crypto_pieces):
                    if offset <= len(space.crypto_received):
                        space.crypto_received += piece[len(space.crypto_received) - offset:]
            elif kind == Frame.NEW_CONNECTION_ID:
                self.issued_ids[fields[0]] = data
            elif kind == Frame.CONNECTION_CLOSE and self.closed is None:
                self.closed = fields[0]
            elif kind == Frame.APPLICATION_CLOSE:
                self.closed = f"application error {fields[0]}"
