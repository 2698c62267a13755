"""The encoding of QUIC frames and transport parameters (RFC 9000, sections 16, 18 and 19). Nothing here refuses an invalid value."""

from collections.abc import Iterator
from enum import IntEnum

from aioquic.buffer import Buffer, encode_uint_var  # type: ignore[attr-defined]

LARGEST = 2**62 - 1
Pairs = list[tuple[int, bytes]]


class Frame(IntEnum):
    PADDING = 0x00
    PING = 0x01
    ACK = 0x02
    ACK_ECN = 0x03
    RESET_STREAM = 0x04
    STOP_SENDING = 0x05
    CRYPTO = 0x06
    NEW_TOKEN = 0x07
    STREAM = 0x08
    MAX_DATA = 0x10
    MAX_STREAM_DATA = 0x11
    MAX_STREAMS_BIDI = 0x12
    MAX_STREAMS_UNI = 0x13
    DATA_BLOCKED = 0x14
    STREAM_DATA_BLOCKED = 0x15
    STREAMS_BLOCKED_BIDI = 0x16
    STREAMS_BLOCKED_UNI = 0x17
    NEW_CONNECTION_ID = 0x18
    RETIRE_CONNECTION_ID = 0x19
    PATH_CHALLENGE = 0x1A
    PATH_RESPONSE = 0x1B
    CONNECTION_CLOSE = 0x1C
    APPLICATION_CLOSE = 0x1D
    HANDSHAKE_DONE = 0x1E
    LAST_DATAGRAM = 0x30
    DATAGRAM = 0x31


class Parameter(IntEnum):
    ORIGINAL_DESTINATION_CONNECTION_ID = 0x00
    MAX_IDLE_TIMEOUT = 0x01
    STATELESS_RESET_TOKEN = 0x02
    MAX_UDP_PAYLOAD_SIZE = 0x03
    INITIAL_MAX_DATA = 0x04
    INITIAL_MAX_STREAM_DATA_BIDI_LOCAL = 0x05
    INITIAL_MAX_STREAM_DATA_BIDI_REMOTE = 0x06
    INITIAL_MAX_STREAM_DATA_UNI = 0x07
    INITIAL_MAX_STREAMS_BIDI = 0x08
    INITIAL_MAX_STREAMS_UNI = 0x09
    ACK_DELAY_EXPONENT = 0x0A
    MAX_ACK_DELAY = 0x0B
    DISABLE_ACTIVE_MIGRATION = 0x0C
    PREFERRED_ADDRESS = 0x0D
    ACTIVE_CONNECTION_ID_LIMIT = 0x0E
    INITIAL_SOURCE_CONNECTION_ID = 0x0F
    RETRY_SOURCE_CONNECTION_ID = 0x10
    VERSION_INFORMATION = 0x11
    MAX_DATAGRAM_FRAME_SIZE = 0x20
    GREASE_QUIC_BIT = 0x2AB2


# The number of variable-length integers in the frames that have no other fields.
INTEGER_FIELDS: dict[int, int] = {
    Frame.PADDING: 0, Frame.PING: 0, Frame.RESET_STREAM: 3, Frame.STOP_SENDING: 2, Frame.MAX_DATA: 1, Frame.MAX_STREAM_DATA: 2,
    Frame.MAX_STREAMS_BIDI: 1, Frame.MAX_STREAMS_UNI: 1, Frame.DATA_BLOCKED: 1, Frame.STREAM_DATA_BLOCKED: 2,
    Frame.STREAMS_BLOCKED_BIDI: 1, Frame.STREAMS_BLOCKED_UNI: 1, Frame.RETIRE_CONNECTION_ID: 1, Frame.HANDSHAKE_DONE: 0,
}


def encode(*fields: int | bytes) -> bytes:
    """Concatenates variable-length integers and raw bytes."""
    return b"".join(encode_uint_var(field) if isinstance(field, int) else field for field in fields)


def ack(largest: int, first_range: int = 0, delay: int = 0) -> bytes:
    return encode(Frame.ACK, largest, delay, 0, first_range)


def crypto(offset: int, data: bytes) -> bytes:
    return encode(Frame.CRYPTO, offset, len(data), data)


def stream(identifier: int, data: bytes, offset: int = 0, fin: bool = False) -> bytes:
    return encode(Frame.STREAM | 0x06 | fin, identifier, offset, len(data), data)


def datagram(data: bytes) -> bytes:
    return encode(Frame.DATAGRAM, len(data), data)


def new_connection_id(sequence: int, retire_prior_to: int = 0, identifier: bytes | None = None) -> bytes:
    """By default, the ID and the token follow from the sequence number, so that a repeated frame is identical."""
    default = sequence.to_bytes(8)
    identifier = default if identifier is None else identifier
    return encode(Frame.NEW_CONNECTION_ID, sequence, retire_prior_to, bytes([len(identifier)]), identifier, default * 2)


def connection_close(code: int = 0, reason: bytes = b"") -> bytes:
    return encode(Frame.CONNECTION_CLOSE, code, 0, len(reason), reason)


def parse(payload: bytes) -> Iterator[tuple[int, list[int], bytes]]:
    """Yields the type, integers and data of each frame that the agent sent. Raises ValueError for a malformed frame."""
    buffer = Buffer(data=payload)

    def integers(count: int) -> list[int]:
        return [buffer.pull_uint_var() for _ in range(count)]

    def data(has_length: int = True) -> bytes:
        return buffer.pull_bytes(buffer.pull_uint_var() if has_length else len(payload) - buffer.tell())

    end = len(payload.rstrip(b"\0"))
    while buffer.tell() < end:
        kind = buffer.pull_uint_var()
        if kind in INTEGER_FIELDS:
            yield kind, integers(INTEGER_FIELDS[kind]), b""
        elif kind in (Frame.ACK, Frame.ACK_ECN):
            fields = integers(4)
            yield Frame.ACK, fields + integers(2 * fields[2] + (3 if kind == Frame.ACK_ECN else 0)), b""
        elif kind & ~0x07 == Frame.STREAM:
            yield Frame.STREAM, integers(2 if kind & 0x04 else 1), data(kind & 0x02)
        elif kind in (Frame.CRYPTO, Frame.APPLICATION_CLOSE, Frame.CONNECTION_CLOSE):
            yield kind, integers(2 if kind == Frame.CONNECTION_CLOSE else 1), data()
        elif kind in (Frame.NEW_TOKEN, Frame.DATAGRAM, Frame.LAST_DATAGRAM):
            yield kind, [], data(kind != Frame.LAST_DATAGRAM)
        elif kind in (Frame.PATH_CHALLENGE, Frame.PATH_RESPONSE):
            yield kind, [], buffer.pull_bytes(8)
        elif kind == Frame.NEW_CONNECTION_ID:
            yield kind, integers(2), buffer.pull_bytes(buffer.pull_uint8() + 16)[:-16]
        else:
            raise ValueError(f"the agent sent a frame of the unknown type {kind:#x}")


def encode_parameters(parameters: Pairs) -> bytes:
    return b"".join(encode(key, len(value), value) for key, value in parameters)


def parse_parameters(data: bytes) -> Pairs:
    buffer, parameters = Buffer(data=data), []
    while not buffer.eof():
        parameters.append((buffer.pull_uint_var(), buffer.pull_bytes(buffer.pull_uint_var())))
    return parameters
