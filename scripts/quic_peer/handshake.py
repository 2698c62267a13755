"""The TLS handshake in both roles, with a hook at each place where a fault can change it. The peer verifies nothing."""

import pathlib
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, auto

from aioquic.tls import CipherSuite, KeySchedule
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, x25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key

import messages
from connection import Connection, Ended, Level, Stage
from frames import Frame, Pairs, Parameter, encode, encode_parameters
from messages import SECP384R1, X25519, Extension, Message, encode_extensions, message, vector

MEMBER_ALPN, ENROLLMENT_ALPN = b"patina/1", b"patina-enroll/1"

# All connections share these keys, which saves time.
X25519_KEY, SECP384R1_KEY = x25519.X25519PrivateKey.generate(), ec.generate_private_key(ec.SECP384R1())
KEY_SHARES = {
    X25519: X25519 + vector(2, X25519_KEY.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)),
    SECP384R1: SECP384R1 + vector(2, SECP384R1_KEY.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)),
}


class Part(Enum):
    """The bytes that a fault can edit."""

    PARAMETERS = auto()
    # Those of the message with the transport parameters: the first ClientHello, or EncryptedExtensions.
    EXTENSIONS = auto()
    SERVER_HELLO_EXTENSIONS = auto()
    HELLO = auto()
    # The HelloRetryRequest, or the ClientHello that follows it.
    RETRY_EXTENSIONS = auto()
    RETRY_HELLO = auto()
    ENCRYPTED_EXTENSIONS = auto()
    CERTIFICATE_REQUEST = auto()
    CERTIFICATE = auto()
    CERTIFICATE_VERIFY = auto()
    FINISHED = auto()
    # The payload of the first packet of a flight.
    INITIAL_FRAMES = auto()
    HANDSHAKE_FRAMES = auto()
    # The payload of a 1-RTT packet in the same datagram as Finished. Without an edit, there is no such packet.
    EARLY_FRAMES = auto()


class Moment(Enum):
    """When a fault can act."""

    BEFORE_HELLO = auto()
    # The hellos are exchanged, and the peer has sent no Handshake packet yet.
    AFTER_HELLO = auto()
    # The peer has sent its Finished, and has not waited for the response yet.
    AFTER_FINISHED = auto()
    ESTABLISHED = auto()


Edit = Callable[[Connection, bytes], bytes]
Action = Callable[[Connection], object]


@dataclass
class Fault:
    """How a connection differs from a correct one."""

    edits: dict[Part, Edit] = field(default_factory=dict)
    actions: dict[Moment, Action] = field(default_factory=dict)
    # The handshake includes a HelloRetryRequest.
    hello_retry: bool = False
    # The packets of each flight are sent in reverse order.
    reverse: bool = False
    # A server sends everything from its ServerHello to its Finished in one datagram, and acknowledges nothing in it.
    coalesce: bool = False

    def __or__(self, other: "Fault") -> "Fault":
        return Fault(self.edits | other.edits, self.actions | other.actions, self.hello_retry or other.hello_retry,
                     self.reverse or other.reverse, self.coalesce or other.coalesce)


class Identity:
    """A member's certificate chain and its P-384 key."""

    def __init__(self, certificate: pathlib.Path, key: pathlib.Path) -> None:
        self.chain = [item.public_bytes(Encoding.DER) for item in x509.load_pem_x509_certificates(certificate.read_bytes())]
        loaded = load_pem_private_key(key.read_bytes(), None)
        if not isinstance(loaded, ec.EllipticCurvePrivateKey) or loaded.key_size != 384:
            raise ValueError(f"{key} is not a P-384 key")
        self.key = loaded


class Handshake:
    def __init__(self, connection: Connection, fault: Fault, identity: Identity | None, protocol: bytes = MEMBER_ALPN) -> None:
        self.connection, self.fault, self.identity, self.protocol = connection, fault, identity, protocol
        self.schedule = KeySchedule(CipherSuite.AES_128_GCM_SHA256)
        self.schedule.extract(None)

    def run(self) -> None:
        """Completes the handshake and the fault's actions, or raises Ended."""
        if self.connection.is_client:
            self._as_client()
        else:
            self._as_server()
        self.connection.stage = Stage.ESTABLISHED
        self._act(Moment.ESTABLISHED)

    def _as_client(self) -> None:
        connection = self.connection
        self._act(Moment.BEFORE_HELLO)
        # A ClientHello without a key share asks for a HelloRetryRequest.
        hello = self._client_hello(b"" if self.fault.hello_retry else KEY_SHARES[X25519], Part.EXTENSIONS, Part.HELLO)
        retry_id = connection.retry_id
        self._send_flight(Level.INITIAL, hello)
        connection.wait(lambda: connection.next_message(Level.INITIAL) or connection.retry_id != retry_id)
        if connection.retry_id != retry_id:
            connection.spaces[Level.INITIAL].crypto_sent = 0
            self._send_flight(Level.INITIAL, hello)
        connection.wait(lambda: connection.next_message(Level.INITIAL))
        if messages.HELLO_RETRY_RANDOM in connection.next_message(Level.INITIAL):
            self._restart_transcript()
            self._read(Level.INITIAL)
            self._send_flight(Level.INITIAL, self._client_hello(KEY_SHARES[X25519], Part.RETRY_EXTENSIONS, Part.RETRY_HELLO))
        secret = self._handshake_keys(self._read(Level.INITIAL), X25519)[0]
        connection.stage = Stage.HELLO_ACCEPTED
        received = self._read_through_finished()
        self._application_keys()
        self._act(Moment.AFTER_HELLO)
        flight = self._authentication(b"client") if Message.CERTIFICATE_REQUEST in received else b""
        self._send_flight(Level.HANDSHAKE, flight + self._finished(secret))
        self._act(Moment.AFTER_FINISHED)
        connection.wait(lambda: Frame.HANDSHAKE_DONE in connection.seen)

    def _as_server(self) -> None:
        connection, group = self.connection, SECP384R1 if self.fault.hello_retry else X25519
        version = (Extension.SUPPORTED_VERSIONS, messages.TLS_1_3)
        self._act(Moment.BEFORE_HELLO)
        hello = self._read(Level.INITIAL)
        if self.fault.hello_retry:
            self._restart_transcript()
            extensions = self._edit(Part.RETRY_EXTENSIONS, encode_extensions([version, (Extension.KEY_SHARE, group)]))
            self._send_flight(Level.INITIAL, self._write(Part.RETRY_HELLO, messages.server_hello(extensions, messages.HELLO_RETRY_RANDOM)))
            hello = self._read(Level.INITIAL)
        extensions = self._edit(Part.SERVER_HELLO_EXTENSIONS, encode_extensions([version, (Extension.KEY_SHARE, KEY_SHARES[group])]))
        packets = self._flight(Level.INITIAL, self._write(Part.HELLO, messages.server_hello(extensions)))
        secret = self._handshake_keys(hello, group)[1]
        if not self.fault.coalesce:
            self._send(packets)
            connection.ping(Level.HANDSHAKE)
            connection.stage = Stage.HELLO_ACCEPTED
        self._act(Moment.AFTER_HELLO)
        extensions = self._edit(Part.EXTENSIONS, encode_extensions(self._common_extensions()))
        flight = self._write(Part.ENCRYPTED_EXTENSIONS, message(Message.ENCRYPTED_EXTENSIONS, vector(2, extensions)))
        flight += self._write(Part.CERTIFICATE_REQUEST, messages.CERTIFICATE_REQUEST)
        flight += self._authentication(b"server") + self._finished(secret)
        self._application_keys()
        rest = self._flight(Level.HANDSHAKE, flight)
        self._send([b"".join(packets + rest)] if self.fault.coalesce else rest)
        self._act(Moment.AFTER_FINISHED)
        self._read_through_finished()
        connection.send(Level.ONE_RTT, encode(Frame.HANDSHAKE_DONE))

    # Hooks

    def _edit(self, part: Part, data: bytes) -> bytes:
        return self.fault.edits[part](self.connection, data) if part in self.fault.edits else data

    def _act(self, moment: Moment) -> None:
        if moment in self.fault.actions:
            self.fault.actions[moment](self.connection)

    # Messages

    def _write(self, part: Part, data: bytes) -> bytes:
        """Edits a message and adds it to the transcript, so that the signature and Finished cover what the agent receives."""
        data = self._edit(part, data)
        # The keys change after these messages, so what follows them is not part of the transcript.
        is_last = part in (Part.HELLO, Part.RETRY_HELLO, Part.FINISHED)
        self.schedule.update_hash(data[:messages.first_length(data)] if is_last else data)
        return data

    def _read(self, level: Level) -> bytes:
        data = self.connection.read_message(level)
        self.schedule.update_hash(data)
        return data

    def _read_through_finished(self) -> list[int]:
        kinds: list[int] = []
        while Message.FINISHED not in kinds:
            kinds.append(self._read(Level.HANDSHAKE)[0])
        return kinds

    def _flight(self, level: Level, data: bytes) -> list[bytes]:
        payloads = self.connection.crypto_frames(level, data)
        part = Part.INITIAL_FRAMES if level == Level.INITIAL else Part.HANDSHAKE_FRAMES
        payloads[0] = self._edit(part, (b"" if self.fault.coalesce else self.connection.acknowledgement(level)) + payloads[0])
        datagrams = [self.connection.packet(level, payload) for payload in payloads]
        if level == Level.HANDSHAKE and Part.EARLY_FRAMES in self.fault.edits:
            datagrams[-1] += self.connection.packet(Level.ONE_RTT, self._edit(Part.EARLY_FRAMES, b""))
        return datagrams

    def _send(self, datagrams: list[bytes]) -> None:
        for datagram in reversed(datagrams) if self.fault.reverse else datagrams:
            self.connection.udp.send(datagram)

    def _send_flight(self, level: Level, data: bytes) -> None:
        self._send(self._flight(level, data))

    def _common_extensions(self) -> Pairs:
        connection = self.connection
        parameters: Pairs = [
            (Parameter.INITIAL_SOURCE_CONNECTION_ID, connection.source_id), (Parameter.MAX_IDLE_TIMEOUT, encode(30_000)),
            (Parameter.INITIAL_MAX_DATA, encode(1 << 20)), (Parameter.INITIAL_MAX_STREAM_DATA_BIDI_LOCAL, encode(1 << 18)),
            (Parameter.INITIAL_MAX_STREAM_DATA_BIDI_REMOTE, encode(1 << 18)), (Parameter.INITIAL_MAX_STREAM_DATA_UNI, encode(1 << 18)),
            (Parameter.INITIAL_MAX_STREAMS_BIDI, encode(16)), (Parameter.INITIAL_MAX_STREAMS_UNI, encode(16)),
            (Parameter.ACTIVE_CONNECTION_ID_LIMIT, encode(4)), (Parameter.MAX_DATAGRAM_FRAME_SIZE, encode(65_535)),
        ]
        if not connection.is_client:
            parameters.append((Parameter.ORIGINAL_DESTINATION_CONNECTION_ID, connection.original_id))
            if connection.retry_id is not None:
                parameters.append((Parameter.RETRY_SOURCE_CONNECTION_ID, connection.retry_id))
        encoded = self._edit(Part.PARAMETERS, encode_parameters(parameters))
        return [(Extension.ALPN, messages.alpn(self.protocol)), (Extension.TRANSPORT_PARAMETERS, encoded)]

    def _client_hello(self, shares: bytes, extensions_part: Part, part: Part) -> bytes:
        extensions: Pairs = [
            (Extension.SUPPORTED_VERSIONS, vector(1, messages.TLS_1_3)), (Extension.SUPPORTED_GROUPS, vector(2, X25519)),
            messages.SIGNATURE_ALGORITHMS, (Extension.KEY_SHARE, vector(2, shares)), *self._common_extensions(),
        ]
        return self._write(part, messages.client_hello(self._edit(extensions_part, encode_extensions(extensions))))

    def _authentication(self, role: bytes) -> bytes:
        certificate = self._write(Part.CERTIFICATE, messages.certificate(self.identity.chain if self.identity else []))
        if not self.identity:
            return certificate
        signed = self.schedule.certificate_verify_data(b"TLS 1.3, " + role + b" CertificateVerify")
        body = messages.ECDSA_P384_SHA384 + vector(2, self.identity.key.sign(signed, ec.ECDSA(hashes.SHA384())))
        return certificate + self._write(Part.CERTIFICATE_VERIFY, message(Message.CERTIFICATE_VERIFY, body))

    def _finished(self, secret: bytes) -> bytes:
        return self._write(Part.FINISHED, message(Message.FINISHED, self.schedule.finished_verify_data(secret)))

    # The key schedule (RFC 8446, sections 4.4.1 and 7.1)

    def _restart_transcript(self) -> None:
        digest, self.schedule.hash = self.schedule.hash.finalize(), hashes.Hash(self.schedule.algorithm)
        self.schedule.update_hash(message(Message.MESSAGE_HASH, digest))

    def _handshake_keys(self, hello: bytes, group: bytes) -> tuple[bytes, bytes]:
        """Returns the client's and the server's secret."""
        share = None if messages.HELLO_RETRY_RANDOM in hello else messages.key_shares(hello).get(group)
        if share is None:
            raise Ended("no usable key share")
        if group == X25519:
            self.schedule.extract(X25519_KEY.exchange(x25519.X25519PublicKey.from_public_bytes(share)))
        else:
            self.schedule.extract(SECP384R1_KEY.exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP384R1(), share)))
        secrets = self.schedule.derive_secret(b"c hs traffic"), self.schedule.derive_secret(b"s hs traffic")
        self.connection.set_keys(Level.HANDSHAKE, *secrets)
        return secrets

    def _application_keys(self) -> None:
        self.schedule.extract(None)
        self.connection.set_keys(Level.ONE_RTT, self.schedule.derive_secret(b"c ap traffic"), self.schedule.derive_secret(b"s ap traffic"))
