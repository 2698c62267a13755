"""The rules about frames and protected packets."""

import socket
from collections.abc import Callable, Iterator

import frames
from connection import CONTINUES, SILENT, Connection, Ended, Level
from faults import (
    ADMITTED,
    ADMITTED_CLIENTS,
    ALL,
    CONNECTION_ID_LIMIT_ERROR,
    CRYPTO_BUFFER_EXCEEDED,
    ENROLLING,
    FINAL_SIZE_ERROR,
    FLOW_CONTROL_ERROR,
    FRAME_ENCODING_ERROR,
    INTERNAL_ERROR,
    MEMBERS,
    PROTOCOL_VIOLATION,
    SERVER,
    STREAM_LIMIT_ERROR,
    STREAM_STATE_ERROR,
    Rule,
    at,
    prepend,
    replace,
    send,
    send_datagram,
)
from frames import LARGEST, Frame, ack, connection_close, datagram, encode, new_connection_id, stream
from handshake import Fault, Moment, Part

PING = encode(Frame.PING)
# An agent does not understand this as a message, datagram or enrollment request, so it has no effect on the cluster.
FILLER = b"\xff"


def then_expect(fault: Fault, condition: Callable[[Connection], object]) -> Fault:
    """Also waits for a response of the agent."""
    def act(connection: Connection) -> None:
        fault.actions[Moment.ESTABLISHED](connection)
        connection.wait(lambda: condition(connection))

    return at(Moment.ESTABLISHED, act)


def packet_type_rules() -> Iterator[Rule]:
    """RFC 9000, sections 12.4, 12.5 and 13.1."""
    only_one_rtt = {
        "STREAM": stream(0, FILLER), "RESET_STREAM": encode(Frame.RESET_STREAM, 0, 0, 0), "MAX_DATA": encode(Frame.MAX_DATA, 1),
        "NEW_CONNECTION_ID": new_connection_id(1), "PATH_CHALLENGE": encode(Frame.PATH_CHALLENGE, bytes(8)),
        "NEW_TOKEN": encode(Frame.NEW_TOKEN, 1, b"t"), "HANDSHAKE_DONE": encode(Frame.HANDSHAKE_DONE), "DATAGRAM": datagram(FILLER),
        "an application close": encode(Frame.APPLICATION_CLOSE, 0, 0),
    }
    # Anyone can forge an Initial packet, so an invalid one may be discarded (section 11.1).
    for name, part, refused in (("an Initial", Part.INITIAL_FRAMES, (PROTOCOL_VIOLATION, SILENT)),
                                ("a Handshake", Part.HANDSHAKE_FRAMES, (PROTOCOL_VIOLATION,))):
        for kind, frame in only_one_rtt.items():
            yield Rule(f"packet type: {kind} in {name} packet", ALL, prepend(part, frame), refused)
        yield Rule(f"packet type: an unknown frame in {name} packet", ALL, prepend(part, encode(0x3F)), (FRAME_ENCODING_ERROR, *refused))
        yield Rule(f"ACK: of an unsent packet, in {name} packet", ALL, prepend(part, ack(1_000)), refused)
    yield Rule("packet type: HANDSHAKE_DONE from a client", ADMITTED_CLIENTS, send(only_one_rtt["HANDSHAKE_DONE"]), PROTOCOL_VIOLATION)
    yield Rule("packet type: HANDSHAKE_DONE twice", SERVER, send(only_one_rtt["HANDSHAKE_DONE"]), CONTINUES)
    yield Rule("packet type: NEW_TOKEN from a client", ADMITTED_CLIENTS, send(only_one_rtt["NEW_TOKEN"]), PROTOCOL_VIOLATION)
    yield Rule("packet type: NEW_TOKEN from a server", SERVER, send(only_one_rtt["NEW_TOKEN"]), CONTINUES)
    for level in (Level.INITIAL, Level.ZERO_RTT):
        yield Rule(f"packet type: a close in a late {level.name} packet", ADMITTED, send(connection_close(), level=level), CONTINUES)


def early_frame_rules() -> Iterator[Rule]:
    """1-RTT frames that the agent reads together with Finished, before it writes again. ngtcp2 is then still in its handshake state."""
    # The agent may refuse the frames that ngtcp2 cannot handle in that state.
    tolerated = (CONTINUES, INTERNAL_ERROR, PROTOCOL_VIOLATION)
    for name, payload, roles, expected in (
        ("HANDSHAKE_DONE", encode(Frame.HANDSHAKE_DONE), SERVER, (*tolerated, SILENT)),
        ("HANDSHAKE_DONE", encode(Frame.HANDSHAKE_DONE), ADMITTED_CLIENTS, PROTOCOL_VIOLATION),
        ("NEW_CONNECTION_ID that retires the first", new_connection_id(1, 1), ADMITTED, tolerated),
        ("NEW_CONNECTION_ID", new_connection_id(1), ADMITTED, CONTINUES),
        ("PATH_CHALLENGE", encode(Frame.PATH_CHALLENGE, bytes(8)), ADMITTED, CONTINUES),
        ("DATAGRAM", datagram(FILLER), MEMBERS, CONTINUES),
    ):
        yield Rule(f"with Finished: {name}", roles, replace(Part.EARLY_FRAMES, payload), expected)
    yield Rule("with Finished: STREAM", ADMITTED, replace(Part.EARLY_FRAMES, lambda c: stream(c.stream_id(), FILLER, fin=True)), CONTINUES)
    yield Rule("with Finished: the ServerHello", SERVER, Fault(coalesce=True), CONTINUES)
    # The agent may be unable to send its Finished, so it stays in that state after it writes.
    for name, payload in (("HANDSHAKE_DONE", encode(Frame.HANDSHAKE_DONE)), ("a retired connection ID", new_connection_id(1, 1))):
        for count in range(10, 16):
            yield Rule(f"full congestion window: {name} after {count} packets", SERVER, congested(count, payload), (*tolerated, SILENT))


def fill_congestion_window(connection: Connection, count: int) -> None:
    """A client pads each acknowledgement of an Initial packet, so these count as bytes in flight."""
    for _ in range(count):
        connection.send(Level.INITIAL, PING)
        connection.synchronize()


def congested(count: int, payload: bytes) -> Fault:
    def act(connection: Connection) -> None:
        for level, data in ((Level.ONE_RTT, payload), (Level.INITIAL, PING)):
            connection.synchronize()
            connection.send(level, data)

    return Fault(coalesce=True) | at(Moment.BEFORE_HELLO, lambda c: fill_congestion_window(c, count)) | at(Moment.AFTER_FINISHED, act)


def encoding_rules() -> Iterator[Rule]:
    """RFC 9000, sections 12.4, 17.3 and 19."""
    malformed = {
        "an unknown frame": encode(0x3F), "the largest frame type": encode(LARGEST),
        "a truncated STREAM frame": stream(0, bytes(10))[:-1], "a truncated CRYPTO frame": frames.crypto(0, bytes(10))[:-1],
        "a truncated DATAGRAM frame": datagram(bytes(10))[:-1], "a truncated close": connection_close(0, bytes(10))[:-1],
        "a truncated PATH_CHALLENGE": encode(Frame.PATH_CHALLENGE, bytes(7)), "a truncated integer": encode(Frame.MAX_DATA, b"\xc0"),
        "more ACK ranges than bytes": encode(Frame.ACK, 0, 0, LARGEST, 0),
        "MAX_STREAMS over 2^60": encode(Frame.MAX_STREAMS_BIDI, 2**60 + 1),
        "a new connection ID of 0 bytes": new_connection_id(1, 0, b""),
        "a new connection ID of 21 bytes": new_connection_id(1, 0, bytes(21)),
        "Retire Prior To over the sequence number": new_connection_id(1, 2),
    }
    for name, payload in malformed.items():
        yield Rule(f"encoding: {name}", ADMITTED, send(payload), FRAME_ENCODING_ERROR)
    yield Rule("encoding: an empty NEW_TOKEN", SERVER, send(encode(Frame.NEW_TOKEN, 0)), FRAME_ENCODING_ERROR)
    yield Rule("encoding: STREAMS_BLOCKED over 2^60", ADMITTED, send(encode(Frame.STREAMS_BLOCKED_BIDI, 2**60 + 1)),
               (FRAME_ENCODING_ERROR, STREAM_LIMIT_ERROR))
    yield Rule("encoding: CRYPTO data beyond 2^62", ADMITTED, send(frames.crypto(LARGEST, b"??")),
               (FRAME_ENCODING_ERROR, CRYPTO_BUFFER_EXCEEDED))
    yield Rule("encoding: a packet without frames", ADMITTED, send(b""), PROTOCOL_VIOLATION)
    yield Rule("encoding: reserved header bits", ADMITTED, send_datagram(lambda c: c.packet(Level.ONE_RTT, PING, flip=0x18)),
               PROTOCOL_VIOLATION)
    yield Rule("ACK: of an unsent packet", ADMITTED, send(ack(1_000)), PROTOCOL_VIOLATION)
    yield Rule("ACK: of the largest packet number", ADMITTED, send(ack(LARGEST, LARGEST)), PROTOCOL_VIOLATION)
    yield Rule("ACK: a range below zero", ADMITTED, send(ack(0, 1)), FRAME_ENCODING_ERROR)
    yield Rule("ACK: a gap below zero", ADMITTED, send(encode(Frame.ACK, 0, 0, 1, 0, 5, 0)), FRAME_ENCODING_ERROR)
    yield Rule("ACK: the largest delay", ADMITTED_CLIENTS, send(ack(0, 0, LARGEST)), CONTINUES)
    yield Rule("ACK: false ECN counts", ADMITTED_CLIENTS, send(encode(Frame.ACK_ECN, 0, 0, 0, 0, *[LARGEST] * 3)), CONTINUES)


def on_stream(*makers: Callable[[int], bytes], index: int = 0, one_way: bool = False, own: bool = True) -> Fault:
    """Sends frames for one stream in one packet, so that the agent cannot end the stream between them."""
    return send(lambda connection: b"".join(make(connection.stream_id(index, one_way, own)) for make in makers))


def stream_rules() -> Iterator[Rule]:
    """RFC 9000, sections 3, 4 and 19.4 to 19.13; RFC 9221."""
    def data(offset: int = 0, fin: bool = False) -> Callable[[int], bytes]:
        return lambda identifier: stream(identifier, FILLER, offset, fin)

    def frame(kind: Frame, *fields: int) -> Callable[[int], bytes]:
        return lambda identifier: encode(kind, identifier, *fields)

    from_sender = {"STREAM": data(), "RESET_STREAM": frame(Frame.RESET_STREAM, 0, 0)}
    from_receiver = {"STOP_SENDING": frame(Frame.STOP_SENDING, 0), "MAX_STREAM_DATA": frame(Frame.MAX_STREAM_DATA, 1)}
    for name, make in from_sender.items():
        yield Rule(f"streams: {name} on a stream that only the agent may send on", ADMITTED, on_stream(make, one_way=True, own=False),
                   (STREAM_STATE_ERROR, PROTOCOL_VIOLATION))
    for name, make in from_receiver.items():
        yield Rule(f"streams: {name} on a stream that only the peer may send on", MEMBERS, on_stream(make, one_way=True),
                   STREAM_STATE_ERROR)
    for name, make in (from_sender | from_receiver).items():
        yield Rule(f"streams: {name} on a stream that the agent has not opened", ADMITTED, on_stream(make, index=9, own=False),
                   STREAM_STATE_ERROR)
        yield Rule(f"streams: {name} over the stream limit", ADMITTED, on_stream(make, index=1_000), STREAM_LIMIT_ERROR)
        yield Rule(f"streams: {name} opens a stream", ADMITTED, on_stream(make), CONTINUES)
    yield Rule("streams: a seventeenth lane", MEMBERS, on_stream(data(), index=16, one_way=True), STREAM_LIMIT_ERROR)
    yield Rule("streams: a lane in enrollment", ENROLLING, on_stream(data(), one_way=True), STREAM_LIMIT_ERROR)
    yield Rule("streams: a second request", ENROLLING, on_stream(data(), index=1), STREAM_LIMIT_ERROR)
    yield Rule("streams: a request gets a response", ENROLLING, then_expect(on_stream(data(fin=True)), lambda c: Frame.STREAM in c.seen),
               CONTINUES)
    yield Rule("streams: a request after STOP_SENDING", ENROLLING, on_stream(from_receiver["STOP_SENDING"], data(fin=True)), CONTINUES)
    yield Rule("streams: an empty stream", ADMITTED, on_stream(lambda identifier: stream(identifier, b"", fin=True)), CONTINUES)
    yield Rule("streams: many gaps", ADMITTED, on_stream(*(data(2 * n + 1) for n in range(200))), CONTINUES)
    final_size = {
        "data after the end": (data(5, True), data(9)), "a second end": (data(5, True), data(3, True)),
        "an end before received data": (data(9), data(5, True)), "a reset before received data": (data(9), frame(Frame.RESET_STREAM, 0, 5)),
        "a reset with another size": (data(5, True), frame(Frame.RESET_STREAM, 0, 9)),
    }
    for name, makers in final_size.items():
        yield Rule(f"final size: {name}", ADMITTED, on_stream(*makers), FINAL_SIZE_ERROR)
    yield Rule("flow control: data over the stream's window", ADMITTED, on_stream(data(2 << 20)), FLOW_CONTROL_ERROR)
    yield Rule("flow control: a request over its window", ENROLLING, on_stream(data((16 << 10) + 1)), FLOW_CONTROL_ERROR)
    yield Rule("flow control: a reset over the window", ADMITTED, on_stream(frame(Frame.RESET_STREAM, 0, LARGEST)), FLOW_CONTROL_ERROR)
    yield Rule("flow control: data beyond 2^62", ADMITTED, on_stream(data(LARGEST)), (FLOW_CONTROL_ERROR, FRAME_ENCODING_ERROR))
    yield Rule("flow control: data over the connection's window", MEMBERS,
               send(lambda c: b"".join(stream(c.stream_id(index), FILLER, (2 << 20) - 1) for index in range(5))), FLOW_CONTROL_ERROR)
    yield Rule("flow control: the largest and then a lower MAX_DATA", ADMITTED, send(encode(Frame.MAX_DATA, LARGEST, Frame.MAX_DATA, 0)),
               CONTINUES)
    datagrams = {"empty": datagram(b""), "large": datagram(FILLER * 1_200), "no length": encode(Frame.LAST_DATAGRAM, FILLER)}
    for name, payload in datagrams.items():
        yield Rule(f"datagrams: {name}", MEMBERS, send(payload), CONTINUES)
        yield Rule(f"datagrams: {name}", ENROLLING, send(payload), PROTOCOL_VIOLATION)


def connection_id_rules() -> Iterator[Rule]:
    """RFC 9000, sections 5.1, 19.15 and 19.16."""
    def switch(connection: Connection) -> None:
        connection.wait(lambda: 1 in connection.issued_ids)
        connection.destination_id = connection.issued_ids[1]
        connection.send(Level.ONE_RTT, encode(Frame.RETIRE_CONNECTION_ID, 0), encode(Frame.RETIRE_CONNECTION_ID, 0))

    retired = [new_connection_id(20, 20), new_connection_id(19), new_connection_id(19)]
    yield Rule("connection IDs: a retired one twice", ADMITTED, send(*retired), CONTINUES)
    yield Rule("connection IDs: a retired one twice in one packet", ADMITTED, send(b"".join(retired)), CONTINUES)
    yield Rule("connection IDs: one again after its retirement", ADMITTED,
               send(new_connection_id(1) + new_connection_id(2, 2) + new_connection_id(1)), CONTINUES)
    yield Rule("connection IDs: a new one twice", ADMITTED, send(new_connection_id(1), new_connection_id(1)), CONTINUES)
    yield Rule("connection IDs: the largest sequence number", ADMITTED, send(new_connection_id(LARGEST, LARGEST)), CONTINUES)
    yield Rule("connection IDs: two with one sequence number", ADMITTED, send(new_connection_id(1), new_connection_id(1, 0, b"12345678")),
               PROTOCOL_VIOLATION)
    yield Rule("connection IDs: over the limit", ADMITTED, send(b"".join(new_connection_id(n) for n in range(1, 20))),
               CONNECTION_ID_LIMIT_ERROR)
    yield Rule("connection IDs: many unacknowledged retirements", ADMITTED, send(*(new_connection_id(n, n) for n in range(1, 100))),
               (CONNECTION_ID_LIMIT_ERROR, CONTINUES))
    yield Rule("connection IDs: a new one from a peer that uses none", ADMITTED_CLIENTS,
               at(Moment.BEFORE_HELLO, lambda c: setattr(c, "source_id", b"")) | send(new_connection_id(1)), PROTOCOL_VIOLATION)
    yield Rule("connection IDs: retiring one that was not issued", ADMITTED, send(encode(Frame.RETIRE_CONNECTION_ID, 1_000)),
               PROTOCOL_VIOLATION)
    yield Rule("connection IDs: retiring the one in use", ADMITTED, send(encode(Frame.RETIRE_CONNECTION_ID, 0)),
               (PROTOCOL_VIOLATION, CONTINUES))
    yield Rule("connection IDs: a switch, and a repeated retirement", ADMITTED, at(Moment.ESTABLISHED, switch), CONTINUES)


def path_and_key_rules() -> Iterator[Rule]:
    """RFC 9000, sections 8.2, 9, 10 and 12.3; RFC 9001, section 6."""
    def migrate(connection: Connection) -> None:
        # Migration is off, so the agent must ignore even a close.
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
            other.bind((connection.udp.getsockname()[0], 0))
            other.sendto(connection.packet(Level.ONE_RTT, connection_close()), connection.udp.getpeername())

    def reuse_number(connection: Connection) -> None:
        connection.ping()
        connection.spaces[Level.ONE_RTT].next_number -= 1
        connection.send(Level.ONE_RTT, connection_close())

    def update(connection: Connection) -> None:
        connection.ping()
        connection.update_keys()
        connection.ping()
        if connection.spaces[Level.ONE_RTT].keys.recv.key_phase != 1:
            raise Ended("acknowledged with the old keys")

    def skip_phase(connection: Connection) -> None:
        connection.update_keys()
        connection.update_keys()

    challenge = encode(Frame.PATH_CHALLENGE, b"12345678")
    yield Rule("path: a challenge", ADMITTED, then_expect(send(challenge), lambda c: c.seen.get(Frame.PATH_RESPONSE) == b"12345678"),
               CONTINUES)
    yield Rule("path: many challenges", ADMITTED, send(*[challenge * 100] * 10), CONTINUES)
    yield Rule("path: a response without a challenge", ADMITTED, send(encode(Frame.PATH_RESPONSE, bytes(8))),
               (CONTINUES, PROTOCOL_VIOLATION))
    yield Rule("path: a packet from another port", ADMITTED, at(Moment.ESTABLISHED, migrate), CONTINUES)
    yield Rule("packets: a reused number", ADMITTED, at(Moment.ESTABLISHED, reuse_number), CONTINUES)
    yield Rule("keys: an update", ADMITTED, at(Moment.ESTABLISHED, update), CONTINUES)
    yield Rule("keys: a skipped phase", ADMITTED, at(Moment.ESTABLISHED, skip_phase), SILENT)
    yield Rule("keys: the next phase bit with the old keys", ADMITTED,
               send_datagram(lambda c: c.packet(Level.ONE_RTT, connection_close(), flip=0x04)), CONTINUES)
    yield Rule("close: a long reason that is not UTF-8", ADMITTED, send(connection_close(LARGEST, b"\xff\0\n" * 400)), SILENT)
    yield Rule("close: the largest application error", ADMITTED, send(encode(Frame.APPLICATION_CLOSE, LARGEST, 0)), SILENT)


RULES = [*packet_type_rules(), *early_frame_rules(), *encoding_rules(), *stream_rules(), *connection_id_rules(), *path_and_key_rules()]
