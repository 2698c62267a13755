"""The rules about TLS messages, transport parameters, and the packets that start a connection."""

import contextlib
import os
import socket
from collections.abc import Iterator

from aioquic.quic.packet import encode_quic_version_negotiation
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

import frames
import messages
from connection import CONTINUES, SILENT, VERSION, Connection, Ended, Level
from faults import (
    ADMITTED,
    ADMITTED_CLIENTS,
    ALL,
    ANY_ALERT,
    CERTIFIED,
    CLIENTS,
    CRYPTO_BUFFER_EXCEEDED,
    ENROLLING,
    INVALID_TOKEN,
    MISSING_EXTENSION,
    NO_APPLICATION_PROTOCOL,
    PROTOCOL_VIOLATION,
    SERVER,
    TRANSPORT_PARAMETER_ERROR,
    UNEXPECTED_MESSAGE,
    VERSION_NEGOTIATION_ERROR,
    Rule,
    append,
    at,
    body,
    edit,
    extension,
    parameter,
    prepend,
    replace,
    send,
    send_datagram,
    send_tls,
    stop_if_open,
)
from frames import LARGEST, Frame, Parameter, encode, encode_parameters
from handshake import ENROLLMENT_ALPN, KEY_SHARES, MEMBER_ALPN, Fault, Handshake, Moment, Part
from messages import KEY_UPDATE, Extension, Message, encode_extensions, message, session_ticket, vector
from target import Role

# The agent's limits on the CRYPTO offset.
CRYPTO_LIMITS = {Level.INITIAL: 16 << 10, Level.HANDSHAKE: 64 << 10, Level.ONE_RTT: 16 << 10}
RESERVED_VERSION = 0x1A2A3A4A
HELLO_RETRY, REVERSE = Fault(hello_retry=True), Fault(reverse=True)


def versions(*numbers: int) -> bytes:
    return b"".join(number.to_bytes(4) for number in numbers)


def preferred_address(identifier: bytes) -> Fault:
    """The address is the peer's own, so an agent that migrates stays with the test."""
    def encoded(connection: Connection) -> bytes:
        host, port = connection.udp.getsockname()
        value = bytes(map(int, host.split("."))) + port.to_bytes(2) + bytes(18) + vector(1, identifier) + bytes(16)
        return encode_parameters([(Parameter.PREFERRED_ADDRESS, value)])

    return append(Part.PARAMETERS, encoded)


def parameter_rules() -> Iterator[Rule]:
    """RFC 9000, sections 7.3, 7.4 and 18; RFC 9001, section 8.2; RFC 9368."""
    missing = extension(Extension.TRANSPORT_PARAMETERS, None)
    yield Rule("parameters: no extension", ALL, missing, MISSING_EXTENSION)
    yield Rule("parameters: no extension in either ClientHello", CLIENTS,
               HELLO_RETRY | missing | extension(Extension.TRANSPORT_PARAMETERS, None, Part.RETRY_EXTENSIONS), MISSING_EXTENSION)
    yield Rule("parameters: no extension after a HelloRetryRequest from the peer", SERVER, HELLO_RETRY | missing, MISSING_EXTENSION)
    yield Rule("parameters: only the extension of the drafts", ALL,
               edit(Part.EXTENSIONS, lambda data: encode_extensions(
                   [(0xFFA5 if key == Extension.TRANSPORT_PARAMETERS else key, value) for key, value in messages.parse_extensions(data)])),
               ANY_ALERT)
    yield Rule("parameters: empty", ALL, replace(Part.PARAMETERS, b""), (TRANSPORT_PARAMETER_ERROR, MISSING_EXTENSION))
    twice = edit(Part.EXTENSIONS, lambda data: data + encode_extensions(messages.parse_extensions(data)[-1:]))
    yield Rule("parameters: the extension twice", CLIENTS, twice, ANY_ALERT)
    # GnuTLS does not look for repeated extensions in EncryptedExtensions.
    yield Rule("parameters: the extension twice", SERVER, twice, (*ANY_ALERT, CONTINUES))
    yield Rule("parameters: one of them twice", ALL, append(Part.PARAMETERS, encode(Parameter.INITIAL_MAX_DATA, 1, 1)),
               (TRANSPORT_PARAMETER_ERROR, CONTINUES))
    invalid = {
        "truncated": edit(Part.PARAMETERS, lambda data: data[:-1]),
        "a length beyond the end": append(Part.PARAMETERS, encode(27, LARGEST)),
        "an ID without a length": append(Part.PARAMETERS, encode(27)),
        "an empty integer": parameter(Parameter.INITIAL_MAX_DATA, b""),
        "an integer with trailing bytes": parameter(Parameter.INITIAL_MAX_DATA, b"\x01\x01"),
        "max_udp_payload_size of 1199": parameter(Parameter.MAX_UDP_PAYLOAD_SIZE, 1199),
        "ack_delay_exponent of 21": parameter(Parameter.ACK_DELAY_EXPONENT, 21),
        "max_ack_delay of 2^14": parameter(Parameter.MAX_ACK_DELAY, 1 << 14),
        "active_connection_id_limit of 1": parameter(Parameter.ACTIVE_CONNECTION_ID_LIMIT, 1),
        "initial_max_streams_bidi over 2^60": parameter(Parameter.INITIAL_MAX_STREAMS_BIDI, 2**60 + 1),
        "initial_max_streams_uni over 2^60": parameter(Parameter.INITIAL_MAX_STREAMS_UNI, 2**60 + 1),
        "disable_active_migration with a value": parameter(Parameter.DISABLE_ACTIVE_MIGRATION, 1),
        "no initial_source_connection_id": parameter(Parameter.INITIAL_SOURCE_CONNECTION_ID, None),
        "a wrong initial_source_connection_id": parameter(Parameter.INITIAL_SOURCE_CONNECTION_ID, bytes(8)),
        "an initial_source_connection_id of 21 bytes": parameter(Parameter.INITIAL_SOURCE_CONNECTION_ID, bytes(21)),
        "an unexpected original_destination_connection_id": parameter(Parameter.ORIGINAL_DESTINATION_CONNECTION_ID, bytes(8)),
        "an unexpected retry_source_connection_id": parameter(Parameter.RETRY_SOURCE_CONNECTION_ID, bytes(8)),
        "a stateless_reset_token of 15 bytes": parameter(Parameter.STATELESS_RESET_TOKEN, bytes(15)),
        "a preferred_address with an empty connection ID": preferred_address(b""),
        "an empty version_information": parameter(Parameter.VERSION_INFORMATION, b""),
        "a version_information of 5 bytes": parameter(Parameter.VERSION_INFORMATION, versions(VERSION) + b"\0"),
        "a version_information that chooses version 0": parameter(Parameter.VERSION_INFORMATION, versions(0, VERSION)),
        "a version_information that lists version 0": parameter(Parameter.VERSION_INFORMATION, versions(VERSION, VERSION, 0)),
    }
    for name, fault in invalid.items():
        yield Rule(f"parameters: {name}", ALL, fault, TRANSPORT_PARAMETER_ERROR)
    valid = {
        "an unknown one": parameter(27, bytes(100)),
        "max_idle_timeout of 0": parameter(Parameter.MAX_IDLE_TIMEOUT, 0),
        "the largest max_idle_timeout": parameter(Parameter.MAX_IDLE_TIMEOUT, LARGEST),
        "the largest max_udp_payload_size": parameter(Parameter.MAX_UDP_PAYLOAD_SIZE, LARGEST),
        "the largest active_connection_id_limit": parameter(Parameter.ACTIVE_CONNECTION_ID_LIMIT, LARGEST),
        "the largest max_datagram_frame_size": parameter(Parameter.MAX_DATAGRAM_FRAME_SIZE, LARGEST),
        "max_datagram_frame_size of 1": parameter(Parameter.MAX_DATAGRAM_FRAME_SIZE, 1),
        "a version_information with a reserved version":
            parameter(Parameter.VERSION_INFORMATION, versions(VERSION, RESERVED_VERSION, VERSION)),
    }
    for name, fault in valid.items():
        yield Rule(f"parameters: {name}", ADMITTED, fault, CONTINUES)
    for name, fault in (("stateless_reset_token", parameter(Parameter.STATELESS_RESET_TOKEN, bytes(16))),
                        ("preferred_address", preferred_address(bytes(8)))):
        yield Rule(f"parameters: {name} from a client", CLIENTS, fault, TRANSPORT_PARAMETER_ERROR)
        yield Rule(f"parameters: {name} from a server", SERVER, fault, CONTINUES)
    yield Rule("parameters: no original_destination_connection_id", SERVER,
               parameter(Parameter.ORIGINAL_DESTINATION_CONNECTION_ID, None), TRANSPORT_PARAMETER_ERROR)
    bad_version = (VERSION_NEGOTIATION_ERROR, TRANSPORT_PARAMETER_ERROR)
    yield Rule("parameters: a version_information that chooses another version", ALL,
               parameter(Parameter.VERSION_INFORMATION, versions(RESERVED_VERSION, RESERVED_VERSION, VERSION)), bad_version)
    yield Rule("parameters: a version_information that does not list its choice", CLIENTS,
               parameter(Parameter.VERSION_INFORMATION, versions(VERSION, RESERVED_VERSION)), bad_version)


def hello_rules() -> Iterator[Rule]:
    """RFC 8446, section 4.1; RFC 9001, section 8."""
    yield Rule("hello: correct", ALL, Fault(), CONTINUES)
    for size, packets in ((1_300, "two"), (7_000, "eight")):
        padded = extension(Extension.UNKNOWN, bytes(size))
        yield Rule(f"hello: {packets} packets", CLIENTS, padded, CONTINUES)
        yield Rule(f"hello: {packets} packets in reverse order", CLIENTS, padded | REVERSE, CONTINUES)
    yield Rule("hello: no ALPN", ALL, extension(Extension.ALPN, None), NO_APPLICATION_PROTOCOL)
    yield Rule("hello: an unknown ALPN name", ALL, extension(Extension.ALPN, messages.alpn(b"h3")), ANY_ALERT)
    yield Rule("hello: an empty ALPN name", ALL, extension(Extension.ALPN, messages.alpn(b"")), ANY_ALERT)
    yield Rule("hello: the server selects enrollment", SERVER, extension(Extension.ALPN, messages.alpn(ENROLLMENT_ALPN)), ANY_ALERT)
    for key in (Extension.SUPPORTED_VERSIONS, Extension.KEY_SHARE):
        yield Rule(f"hello: no {key.name.lower()}", CLIENTS, extension(key, None), ANY_ALERT)
        yield Rule(f"hello: no {key.name.lower()}", SERVER, extension(key, None, Part.SERVER_HELLO_EXTENSIONS), ANY_ALERT)
    yield Rule("hello: no signature_algorithms", CLIENTS, extension(Extension.SIGNATURE_ALGORITHMS, None), ANY_ALERT)
    yield Rule("hello: only TLS 1.2", CLIENTS, extension(Extension.SUPPORTED_VERSIONS, vector(1, messages.TLS_1_2)), ANY_ALERT)
    yield Rule("hello: a key share of zeros", CLIENTS,
               extension(Extension.KEY_SHARE, vector(2, messages.X25519 + vector(2, bytes(32)))), ANY_ALERT)
    yield Rule("hello: an unknown cipher suite", ALL,
               edit(Part.HELLO, lambda data: data.replace(messages.AES_128_GCM_SHA256, b"\x13\x7f", 1)), ANY_ALERT)
    yield Rule("hello: a legacy session ID", CLIENTS, body(Part.HELLO, lambda data: data[:34] + vector(1, bytes(32)) + data[35:]),
               (PROTOCOL_VIOLATION, CONTINUES))
    yield Rule("hello: empty", ALL, body(Part.HELLO, lambda _: b""), ANY_ALERT)
    yield Rule("hello: truncated", ALL, body(Part.HELLO, lambda data: data[:-1]), ANY_ALERT)
    yield Rule("hello: an unknown session", CLIENTS, append(Part.EXTENSIONS, encode_extensions(messages.UNKNOWN_SESSION)), CONTINUES)
    early_data = append(Part.EXTENSIONS, encode_extensions([(Extension.EARLY_DATA, b""), *messages.UNKNOWN_SESSION]))
    yield Rule("hello: early data for an unknown session", CLIENTS,
               early_data | send(frames.stream(0, b"\x02"), level=Level.ZERO_RTT, moment=Moment.AFTER_HELLO), CONTINUES)
    yield Rule("hello: early_data that the client did not offer", SERVER, extension(Extension.EARLY_DATA, b""), ANY_ALERT)
    yield Rule("hello: a pre_shared_key that the client did not offer", SERVER,
               extension(Extension.PRE_SHARED_KEY, bytes(2), Part.SERVER_HELLO_EXTENSIONS), ANY_ALERT)


def hello_retry_rules() -> Iterator[Rule]:
    """RFC 8446, section 4.1.4."""
    def second(key: int, value: bytes | None) -> Fault:
        return HELLO_RETRY | extension(key, value, Part.RETRY_EXTENSIONS)

    yield Rule("HelloRetryRequest: correct", ALL, HELLO_RETRY, CONTINUES)
    yield Rule("HelloRetryRequest: with a cookie", SERVER, second(Extension.COOKIE, vector(2, bytes(3_000))), CONTINUES)
    yield Rule("HelloRetryRequest: still no key share", CLIENTS, second(Extension.KEY_SHARE, vector(2, b"")), ANY_ALERT)
    yield Rule("HelloRetryRequest: for an unknown group", SERVER, second(Extension.KEY_SHARE, b"\x7f\x7f"), ANY_ALERT)
    yield Rule("HelloRetryRequest: twice", SERVER,
               HELLO_RETRY | body(Part.HELLO, lambda data: data[:2] + messages.HELLO_RETRY_RANDOM + data[34:]), ANY_ALERT)
    # A server need not compare the two hellos, so it may go on with what the first one said.
    yield Rule("HelloRetryRequest: parameters only in the first ClientHello", CLIENTS, second(Extension.TRANSPORT_PARAMETERS, None),
               (*ANY_ALERT, CONTINUES))
    yield Rule("HelloRetryRequest: parameters only in the second ClientHello", CLIENTS,
               HELLO_RETRY | extension(Extension.TRANSPORT_PARAMETERS, None), (*ANY_ALERT, CONTINUES))
    yield Rule("HelloRetryRequest: malformed parameters in the second ClientHello", CLIENTS,
               second(Extension.TRANSPORT_PARAMETERS, b"\x01"), (TRANSPORT_PARAMETER_ERROR, CONTINUES))
    yield Rule("HelloRetryRequest: a member turns to enrollment", (Role.ANONYMOUS,),
               second(Extension.ALPN, messages.alpn(ENROLLMENT_ALPN)), (*ANY_ALERT, SILENT))
    # If the handshake completes, the connection must keep the limits of enrollment, which allow no datagrams.
    yield Rule("HelloRetryRequest: an enrolling host turns to membership", ENROLLING,
               second(Extension.ALPN, messages.alpn(MEMBER_ALPN)) | send(frames.datagram(b"\xff")), (*ANY_ALERT, PROTOCOL_VIOLATION))


def message_order_rules() -> Iterator[Rule]:
    """RFC 9001, sections 4.1.3, 4.4, 6 and 8.3."""
    finished = message(Message.FINISHED, bytes(32))
    misplaced = {"Finished": finished, "KeyUpdate": KEY_UPDATE, "NewSessionTicket": session_ticket(),
                 "EndOfEarlyData": message(Message.END_OF_EARLY_DATA), "an unknown message": message(99, b"?")}
    refused = (*ANY_ALERT, PROTOCOL_VIOLATION)
    for name, data in misplaced.items():
        yield Rule(f"order: {name} instead of the hello", ALL, replace(Part.HELLO, data), ANY_ALERT)
        yield Rule(f"order: {name} after the hello", ALL, append(Part.HELLO, data), refused)
        yield Rule(f"order: {name} before Finished", ADMITTED, prepend(Part.FINISHED, data), refused)
        yield Rule(f"order: {name} after Finished", ADMITTED, append(Part.FINISHED, data), refused)
    yield Rule("order: the hello twice", ALL, edit(Part.HELLO, lambda data: data * 2), refused)
    yield Rule("order: one byte after the hello", ALL, append(Part.HELLO, b"\x0b"), refused)
    yield Rule("order: one byte after Finished", ADMITTED, append(Part.FINISHED, b"\x18"), refused)
    for level in (Level.INITIAL, Level.HANDSHAKE):
        yield Rule(f"order: a second ClientHello in a later {level.name} packet", CLIENTS,
                   send_tls(messages.client_hello(b""), level, Moment.AFTER_HELLO), refused)
    yield Rule("order: KeyUpdate in a 1-RTT packet before Finished", ADMITTED_CLIENTS,
               send_tls(KEY_UPDATE, Level.ONE_RTT, Moment.AFTER_HELLO), UNEXPECTED_MESSAGE)
    yield Rule("order: no EncryptedExtensions", SERVER, replace(Part.ENCRYPTED_EXTENSIONS, b""), ANY_ALERT)
    yield Rule("order: EncryptedExtensions twice", SERVER, edit(Part.ENCRYPTED_EXTENSIONS, lambda data: data * 2), ANY_ALERT)
    for part in (Part.CERTIFICATE, Part.CERTIFICATE_VERIFY):
        yield Rule(f"authentication: no {part.name}", CERTIFIED, replace(part, b""), ANY_ALERT)
        yield Rule(f"authentication: {part.name} twice", CERTIFIED, edit(part, lambda data: data * 2), ANY_ALERT)
    yield Rule("authentication: only Finished", CERTIFIED, replace(Part.CERTIFICATE, b"") | replace(Part.CERTIFICATE_VERIFY, b""),
               ANY_ALERT)
    yield Rule("authentication: an empty chain", CERTIFIED, replace(Part.CERTIFICATE, messages.certificate([])), ANY_ALERT)
    yield Rule("authentication: a certificate that is not DER", (*CERTIFIED, Role.ENROLLING),
               replace(Part.CERTIFICATE, messages.certificate([bytes(100)])), ANY_ALERT)
    for part, roles in ((Part.CERTIFICATE_VERIFY, CERTIFIED), (Part.FINISHED, ADMITTED)):
        yield Rule(f"authentication: a wrong {part.name}", roles, edit(part, lambda data: data[:-1] + bytes([data[-1] ^ 1])), ANY_ALERT)
        yield Rule(f"authentication: an empty {part.name}", roles, body(part, lambda _: b""), ANY_ALERT)


def post_handshake_rules() -> Iterator[Rule]:
    """Patina uses no TLS message after the handshake. As a client it discards session tickets, which any server may send."""
    forbidden = {
        "KeyUpdate": KEY_UPDATE, "KeyUpdate that requests one": message(Message.KEY_UPDATE, b"\x01"),
        "CertificateRequest": messages.CERTIFICATE_REQUEST, "ClientHello": messages.client_hello(b""),
        "Finished": message(Message.FINISHED, bytes(32)), "an unknown message": message(99),
        "KeyUpdate after NewSessionTicket": session_ticket() + KEY_UPDATE,
    }
    for name, data in forbidden.items():
        yield Rule(f"after the handshake: {name}", ADMITTED, send_tls(data), UNEXPECTED_MESSAGE)

    def bytewise(data: bytes) -> Fault:
        return send(*(frames.crypto(offset, bytes([byte])) for offset, byte in enumerate(data)))

    yield Rule("after the handshake: KeyUpdate after NewSessionTicket, byte by byte", ADMITTED, bytewise(session_ticket() + KEY_UPDATE),
               UNEXPECTED_MESSAGE)
    tickets = {
        "NewSessionTicket": send_tls(session_ticket()),
        "NewSessionTicket three times": send_tls(session_ticket() * 3),
        "NewSessionTicket twice, byte by byte": bytewise(session_ticket() * 2),
        "NewSessionTicket that contains KeyUpdate": send_tls(session_ticket(KEY_UPDATE * 600)),
        "the first byte of NewSessionTicket": send_tls(session_ticket()[:1]),
    }
    for name, fault in tickets.items():
        yield Rule(f"after the handshake: {name}", ADMITTED_CLIENTS, fault, UNEXPECTED_MESSAGE)
        yield Rule(f"after the handshake: {name}", SERVER, fault, CONTINUES)


def incomplete_message(level: Level, kind: int, sent: int, size: int = 16 << 20) -> Fault:
    """Sends the first bytes of a message. Both sizes include its header."""
    data = (bytes([kind]) + (size - messages.HEADER_BYTES).to_bytes(3)).ljust(sent, b"\0")

    def act(connection: Connection) -> None:
        if level == Level.INITIAL and connection.is_client:
            # The agent may demand a Retry before it buffers anything.
            connection.send(level, frames.crypto(0, data[:1]))
            connection.wait(lambda: connection.retry_id or connection.seen)
        connection.send_crypto(level, data)
        stop_if_open(connection, level)

    return at({Level.INITIAL: Moment.BEFORE_HELLO, Level.HANDSHAKE: Moment.AFTER_HELLO, Level.ONE_RTT: Moment.ESTABLISHED}[level], act)


def crypto_limit_rules() -> Iterator[Rule]:
    """RFC 9000, section 7.5."""
    for roles, level, kind in (
        (CLIENTS, Level.INITIAL, Message.CLIENT_HELLO), (SERVER, Level.INITIAL, Message.SERVER_HELLO),
        (CLIENTS, Level.HANDSHAKE, Message.CERTIFICATE), (SERVER, Level.HANDSHAKE, Message.ENCRYPTED_EXTENSIONS),
        (SERVER, Level.ONE_RTT, Message.NEW_SESSION_TICKET),
    ):
        limit = CRYPTO_LIMITS[level]
        yield Rule(f"CRYPTO limit: {level.name} data up to the limit", roles, incomplete_message(level, kind, limit - 1, limit), CONTINUES)
        yield Rule(f"CRYPTO limit: {level.name} data over the limit", roles, incomplete_message(level, kind, limit + 1),
                   CRYPTO_BUFFER_EXCEEDED)
    too_many = CRYPTO_LIMITS[Level.ONE_RTT] + 1
    yield Rule("CRYPTO limit: ONE_RTT data over the limit", ADMITTED_CLIENTS,
               incomplete_message(Level.ONE_RTT, Message.NEW_SESSION_TICKET, too_many), UNEXPECTED_MESSAGE)
    yield Rule("CRYPTO limit: many session tickets", SERVER, send_tls(session_ticket(bytes(1_000)) * 17), CRYPTO_BUFFER_EXCEEDED)
    distant = frames.crypto(1 << 30, b"?")
    yield Rule("CRYPTO limit: a distant INITIAL offset", ALL, prepend(Part.INITIAL_FRAMES, distant), (CRYPTO_BUFFER_EXCEEDED, SILENT))
    yield Rule("CRYPTO limit: a distant HANDSHAKE offset", ALL, prepend(Part.HANDSHAKE_FRAMES, distant), CRYPTO_BUFFER_EXCEEDED)
    yield Rule("CRYPTO limit: a distant ONE_RTT offset", ADMITTED, send(distant), (CRYPTO_BUFFER_EXCEEDED, UNEXPECTED_MESSAGE))


def demand_retry(connection: Connection, token: bytes = b"token") -> None:
    """Sends a correct Retry packet, and waits for the ClientHello that follows."""
    connection.retry_id = os.urandom(8)
    connection.udp.send(connection.retry_packet(connection.retry_id, token))
    connection.set_initial_keys(connection.retry_id)
    connection.spaces[Level.INITIAL].crypto_received = b""
    connection.wait(lambda: connection.next_message(Level.INITIAL))


def version_negotiation(*offered: int) -> Fault:
    return send_datagram(lambda c: encode_quic_version_negotiation(c.original_id, c.destination_id, list(offered)), Moment.BEFORE_HELLO)


def first_packet_rules() -> Iterator[Rule]:
    """RFC 9000, sections 6, 8.1, 14.1 and 17.2."""
    def retry_twice(connection: Connection) -> None:
        demand_retry(connection)
        connection.udp.send(connection.retry_packet(bytes(8), b"second"))

    def unknown_version(connection: Connection) -> None:
        connection.udp.send(connection.packet(Level.INITIAL, encode(Frame.PING), version=RESERVED_VERSION))
        connection.wait(lambda: versions(VERSION) in connection.offered_versions)

    def small_datagram(connection: Connection) -> None:
        connection.udp.send(connection.packet(Level.INITIAL, frames.crypto(0, messages.client_hello(b"")), pad=False))
        connection.wait(lambda: connection.seen)

    def check_retry(connection: Connection) -> None:
        if connection.retry_id is None:
            raise Ended("no Retry")

    def token(value: bytes) -> Fault:
        return at(Moment.BEFORE_HELLO, lambda connection: setattr(connection, "token", value))

    retry = at(Moment.BEFORE_HELLO, demand_retry)
    yield Rule("Retry: enrollment needs one", ENROLLING, at(Moment.AFTER_HELLO, check_retry), CONTINUES)
    yield Rule("Retry: correct", SERVER, retry, CONTINUES)
    yield Rule("Retry: twice", SERVER, at(Moment.BEFORE_HELLO, retry_twice), CONTINUES)
    yield Rule("Retry: before a HelloRetryRequest", SERVER, retry | HELLO_RETRY, CONTINUES)
    yield Rule("Retry: a token that fills a packet", SERVER, at(Moment.BEFORE_HELLO, lambda c: demand_retry(c, bytes(1_300))), SILENT)
    yield Rule("Retry: no retry_source_connection_id", SERVER, retry | parameter(Parameter.RETRY_SOURCE_CONNECTION_ID, None),
               TRANSPORT_PARAMETER_ERROR)
    yield Rule("Retry: a wrong integrity tag", SERVER,
               send_datagram(lambda c: c.retry_packet(bytes(8), b"token")[:-16] + bytes(16), Moment.BEFORE_HELLO), CONTINUES)
    yield Rule("Retry: an empty token", SERVER, send_datagram(lambda c: c.retry_packet(bytes(8), b""), Moment.BEFORE_HELLO), CONTINUES)
    yield Rule("Retry: the original connection ID", SERVER,
               send_datagram(lambda c: c.retry_packet(c.original_id, b"token"), Moment.BEFORE_HELLO), CONTINUES)
    for moment in (Moment.AFTER_HELLO, Moment.ESTABLISHED):
        yield Rule(f"Retry: at {moment.name}", ADMITTED, send_datagram(lambda c: c.retry_packet(bytes(8), b"token"), moment), CONTINUES)
        yield Rule(f"Version Negotiation: at {moment.name}", ADMITTED,
                   send_datagram(lambda c: encode_quic_version_negotiation(c.source_id, c.destination_id, [RESERVED_VERSION]), moment),
                   CONTINUES)
    yield Rule("Version Negotiation: lists the version in use", SERVER, version_negotiation(RESERVED_VERSION, VERSION), CONTINUES)
    yield Rule("Version Negotiation: no common version", SERVER, version_negotiation(RESERVED_VERSION), SILENT)
    yield Rule("Version Negotiation: no version", SERVER, version_negotiation(), (SILENT, CONTINUES))
    yield Rule("first packet: an unknown version", CLIENTS, at(Moment.BEFORE_HELLO, unknown_version), CONTINUES)
    yield Rule("first packet: under 1,200 bytes", CLIENTS, at(Moment.BEFORE_HELLO, small_datagram), SILENT)
    yield Rule("first packet: a forged Retry token", CLIENTS, token(b"\xb6" + bytes(77)), (SILENT, INVALID_TOKEN))
    yield Rule("first packet: 0-RTT", CLIENTS, send(bytes(1_200), level=Level.ZERO_RTT, moment=Moment.BEFORE_HELLO), CONTINUES)
    yield Rule("first packet: an empty source connection ID", CLIENTS,
               at(Moment.BEFORE_HELLO, lambda connection: setattr(connection, "source_id", b"")), CONTINUES)


def silent_clients(group: bytes, share: bytes) -> Fault:
    """Starts a handshake for each length of a connection ID, and responds to none until the agent has retransmitted its flight."""
    def stop(_: Connection) -> None:
        raise Ended(SILENT)

    def act(connection: Connection) -> None:
        fault = extension(Extension.KEY_SHARE, vector(2, share)) | at(Moment.AFTER_HELLO, stop)
        fault |= edit(Part.HELLO, lambda data: data.replace(groups(messages.X25519), groups(group), 1))
        with contextlib.ExitStack() as stack:
            clients = []
            for length in range(21):
                udp = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
                udp.bind((connection.udp.getsockname()[0], 0))
                udp.connect(connection.udp.getpeername())
                clients.append(Connection(udp, True, connection.round_trip, connection.patience))
                clients[-1].source_id = bytes(length)
                stack.callback(clients[-1].close)
                with contextlib.suppress(Ended):
                    Handshake(clients[-1], fault, None).run()
            for client in clients:
                await_retransmission(client)

    def await_retransmission(client: Connection) -> None:
        client.wait(lambda: client.spaces[Level.INITIAL].largest_received > 0)

    def groups(name: bytes) -> bytes:
        return encode_extensions([(Extension.SUPPORTED_GROUPS, vector(2, name))])

    return at(Moment.BEFORE_HELLO, act)


def retransmission_rules() -> Iterator[Rule]:
    """The group and the connection ID vary the size of the agent's flight. ngtcp2 mishandles sizes just under 1,200 bytes."""
    yield Rule("retransmission: x25519", (Role.ANONYMOUS, Role.PLAINTEXT),
               silent_clients(messages.X25519, KEY_SHARES[messages.X25519]), CONTINUES)
    for number, curve in enumerate((ec.SECP256R1(), ec.SECP384R1(), ec.SECP521R1()), 0x17):
        group, key = number.to_bytes(2), ec.generate_private_key(curve).public_key()
        share = group + vector(2, key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint))
        yield Rule(f"retransmission: {curve.name}", (Role.ANONYMOUS, Role.PLAINTEXT), silent_clients(group, share), CONTINUES)


RULES = [*hello_rules(), *parameter_rules(), *hello_retry_rules(), *message_order_rules(), *post_handshake_rules(), *crypto_limit_rules(),
         *first_packet_rules(), *retransmission_rules()]
