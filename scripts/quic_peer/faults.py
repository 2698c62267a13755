"""The vocabulary of the rule tables: a rule, the outcomes, and short ways to build a fault."""

from collections.abc import Callable
from dataclasses import dataclass

from connection import CONTINUES, Connection, Ended, Level, Outcome
from frames import Pairs, encode, encode_parameters, parse_parameters
from handshake import Action, Fault, Moment, Part
from messages import HEADER_BYTES, encode_extensions, message, parse_extensions
from target import Role

# Transport error codes (RFC 9000, section 20.1, and RFC 9368).
NO_ERROR, INTERNAL_ERROR, FLOW_CONTROL_ERROR, STREAM_LIMIT_ERROR, STREAM_STATE_ERROR = 0x00, 0x01, 0x03, 0x04, 0x05
FINAL_SIZE_ERROR, FRAME_ENCODING_ERROR, TRANSPORT_PARAMETER_ERROR, CONNECTION_ID_LIMIT_ERROR = 0x06, 0x07, 0x08, 0x09
PROTOCOL_VIOLATION, INVALID_TOKEN, CRYPTO_BUFFER_EXCEEDED, VERSION_NEGOTIATION_ERROR = 0x0A, 0x0B, 0x0D, 0x11
# TLS alerts (RFC 9001, section 4.8).
UNEXPECTED_MESSAGE, MISSING_EXTENSION, NO_APPLICATION_PROTOCOL = 0x10A, 0x16D, 0x178
# RFC 9001 lets an endpoint replace an alert with a generic one.
ANY_ALERT = tuple(range(0x101, 0x200))

ALL = tuple(Role)
CLIENTS = (Role.ANONYMOUS, Role.ENROLLING, Role.MEMBER, Role.PLAINTEXT)
SERVER = (Role.SERVER,)
ENROLLING = (Role.ENROLLING,)
# The roles that can complete a handshake.
ADMITTED_CLIENTS = (Role.ENROLLING, Role.MEMBER, Role.PLAINTEXT)
ADMITTED = (*ADMITTED_CLIENTS, Role.SERVER)
MEMBERS = (Role.MEMBER, Role.PLAINTEXT, Role.SERVER)
CERTIFIED = (Role.MEMBER, Role.SERVER)

# Bytes, or a function that makes them from the state of the connection.
Data = bytes | Callable[[Connection], bytes]


@dataclass
class Rule:
    name: str
    roles: tuple[Role, ...]
    fault: Fault
    # The outcome, or the outcomes that are acceptable.
    expected: Outcome | tuple[Outcome, ...]

    def allows(self, outcome: Outcome) -> bool:
        return outcome in self.expected if isinstance(self.expected, tuple) else outcome == self.expected


def resolve(data: Data, connection: Connection) -> bytes:
    return data if isinstance(data, bytes) else data(connection)


def at(moment: Moment, action: Action) -> Fault:
    return Fault(actions={moment: action})


def edit(part: Part, change: Callable[[bytes], bytes]) -> Fault:
    return Fault({part: lambda _, data: change(data)})


def replace(part: Part, new: Data) -> Fault:
    return Fault({part: lambda connection, _: resolve(new, connection)})


def append(part: Part, more: Data) -> Fault:
    return Fault({part: lambda connection, data: data + resolve(more, connection)})


def prepend(part: Part, more: Data) -> Fault:
    return Fault({part: lambda connection, data: resolve(more, connection) + data})


def body(part: Part, change: Callable[[bytes], bytes]) -> Fault:
    """Edits the body of a TLS message, and corrects the length in its header."""
    return edit(part, lambda data: message(data[0], change(data[HEADER_BYTES:])))


def assign(pairs: Pairs, key: int, value: bytes | None) -> Pairs:
    return [pair for pair in pairs if pair[0] != key] + ([] if value is None else [(key, value)])


def parameter(key: int, value: int | bytes | None) -> Fault:
    """Sets a transport parameter, or removes it."""
    encoded = None if value is None else encode(value)
    return edit(Part.PARAMETERS, lambda data: encode_parameters(assign(parse_parameters(data), key, encoded)))


def extension(key: int, value: bytes | None, part: Part = Part.EXTENSIONS) -> Fault:
    """Sets a TLS extension, or removes it."""
    return edit(part, lambda data: encode_extensions(assign(parse_extensions(data), key, value)))


def send(*payloads: Data, level: Level = Level.ONE_RTT, moment: Moment = Moment.ESTABLISHED) -> Fault:
    """Sends one packet for each payload."""
    return at(moment, lambda connection: connection.send(level, *(resolve(payload, connection) for payload in payloads)))


def send_tls(data: bytes, level: Level = Level.ONE_RTT, moment: Moment = Moment.ESTABLISHED) -> Fault:
    return at(moment, lambda connection: connection.send_crypto(level, data))


def send_datagram(make: Callable[[Connection], bytes], moment: Moment = Moment.ESTABLISHED) -> Fault:
    return at(moment, lambda connection: connection.udp.send(make(connection)))


def stop_if_open(connection: Connection, level: Level) -> None:
    """Ends a connection whose handshake cannot go on, with the outcome that it is still open."""
    connection.ping(level)
    raise Ended(CONTINUES)
