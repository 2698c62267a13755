"""The encoding of TLS 1.3 handshake messages (RFC 8446, section 4). Nothing here refuses an invalid value."""

import hashlib
from enum import IntEnum

from aioquic.buffer import Buffer  # type: ignore[attr-defined]
from aioquic.tls import pull_opaque

from frames import Pairs

AES_128_GCM_SHA256 = b"\x13\x01"
TLS_1_2, TLS_1_3 = b"\x03\x03", b"\x03\x04"
X25519, SECP384R1 = b"\x00\x1d", b"\x00\x18"
ECDSA_P256_SHA256, ECDSA_P384_SHA384 = b"\x04\x03", b"\x05\x03"
HELLO_RETRY_RANDOM = hashlib.sha256(b"HelloRetryRequest").digest()
HEADER_BYTES = 4


class Message(IntEnum):
    CLIENT_HELLO = 1
    SERVER_HELLO = 2
    NEW_SESSION_TICKET = 4
    END_OF_EARLY_DATA = 5
    ENCRYPTED_EXTENSIONS = 8
    CERTIFICATE = 11
    CERTIFICATE_REQUEST = 13
    CERTIFICATE_VERIFY = 15
    FINISHED = 20
    KEY_UPDATE = 24
    COMPRESSED_CERTIFICATE = 25
    MESSAGE_HASH = 254


class Extension(IntEnum):
    SERVER_NAME = 0
    MAX_FRAGMENT_LENGTH = 1
    STATUS_REQUEST = 5
    SUPPORTED_GROUPS = 10
    SIGNATURE_ALGORITHMS = 13
    ALPN = 16
    CLIENT_CERTIFICATE_TYPE = 19
    COMPRESS_CERTIFICATE = 27
    RECORD_SIZE_LIMIT = 28
    PRE_SHARED_KEY = 41
    EARLY_DATA = 42
    SUPPORTED_VERSIONS = 43
    COOKIE = 44
    PSK_KEY_EXCHANGE_MODES = 45
    POST_HANDSHAKE_AUTH = 49
    KEY_SHARE = 51
    TRANSPORT_PARAMETERS = 57
    UNKNOWN = 0xFAFA


def vector(length_bytes: int, data: bytes) -> bytes:
    return len(data).to_bytes(length_bytes) + data


def message(kind: int, body: bytes = b"") -> bytes:
    return bytes([kind]) + vector(3, body)


def first_length(data: bytes) -> int:
    """The length that the first message claims, including its header."""
    return HEADER_BYTES + int.from_bytes(data[1:HEADER_BYTES])


def encode_extensions(extensions: Pairs) -> bytes:
    return b"".join(key.to_bytes(2) + vector(2, value) for key, value in extensions)


def parse_extensions(data: bytes) -> Pairs:
    buffer, extensions = Buffer(data=data), []
    while not buffer.eof():
        extensions.append((buffer.pull_uint16(), pull_opaque(buffer, 2)))
    return extensions


def alpn(*names: bytes) -> bytes:
    return vector(2, b"".join(vector(1, name) for name in names))


def client_hello(extensions: bytes) -> bytes:
    body = TLS_1_2 + bytes(32) + vector(1, b"") + vector(2, AES_128_GCM_SHA256) + vector(1, b"\0") + vector(2, extensions)
    return message(Message.CLIENT_HELLO, body)


def server_hello(extensions: bytes, random: bytes = bytes(32)) -> bytes:
    return message(Message.SERVER_HELLO, TLS_1_2 + random + vector(1, b"") + AES_128_GCM_SHA256 + b"\0" + vector(2, extensions))


def key_shares(hello: bytes) -> dict[bytes, bytes]:
    """The public keys in the agent's ClientHello or ServerHello, by group."""
    buffer, is_client = Buffer(data=hello[HEADER_BYTES + 34:]), hello[0] == Message.CLIENT_HELLO
    pull_opaque(buffer, 1)
    if is_client:
        pull_opaque(buffer, 2)
        pull_opaque(buffer, 1)
    else:
        buffer.pull_bytes(3)
    shares = dict(parse_extensions(pull_opaque(buffer, 2))).get(Extension.KEY_SHARE, b"")
    return {group.to_bytes(2): key for group, key in parse_extensions(shares[2:] if is_client else shares)}


def certificate(chain: list[bytes]) -> bytes:
    return message(Message.CERTIFICATE, vector(1, b"") + vector(3, b"".join(vector(3, der) + vector(2, b"") for der in chain)))


def session_ticket(ticket: bytes = b"ticket", extensions: bytes = b"") -> bytes:
    lifetime, age_add = (3600).to_bytes(4), bytes(4)
    return message(Message.NEW_SESSION_TICKET, lifetime + age_add + vector(1, b"\0") + vector(2, ticket) + vector(2, extensions))


SIGNATURE_ALGORITHMS = (Extension.SIGNATURE_ALGORITHMS, vector(2, ECDSA_P384_SHA384 + ECDSA_P256_SHA256))
CERTIFICATE_REQUEST = message(Message.CERTIFICATE_REQUEST, vector(1, b"") + vector(2, encode_extensions([SIGNATURE_ALGORITHMS])))
KEY_UPDATE = message(Message.KEY_UPDATE, b"\0")
# Offers to resume a session that the agent never had. It must be the last extension of a ClientHello.
UNKNOWN_SESSION: Pairs = [
    (Extension.PSK_KEY_EXCHANGE_MODES, vector(1, b"\x01")),
    (Extension.PRE_SHARED_KEY, vector(2, vector(2, bytes(64)) + bytes(4)) + vector(2, vector(1, bytes(32)))),
]
