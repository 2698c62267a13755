"""Random faults. The seed and the number of a connection determine its role and its mutations, but not its keys and connection IDs."""

import random
from collections.abc import Callable

import frames
import messages
from connection import PAYLOAD_BYTES, Connection, Level
from faults import assign
from frame_rules import FILLER, fill_congestion_window
from frames import INTEGER_FIELDS, LARGEST, Frame, Pairs, Parameter, encode
from handshake import Fault, Moment, Part
from handshake_rules import demand_retry, versions
from messages import HEADER_BYTES, Extension, Message, message
from target import Role

# An agent admits 20 enrollments a second, and makes 20 callbacks, so those roles have smaller shares.
ROLE_WEIGHTS = {Role.ANONYMOUS: 20, Role.ENROLLING: 18, Role.MEMBER: 22, Role.PLAINTEXT: 26, Role.SERVER: 14}
BOUNDARIES = [0, 1, 2, 20, 21, 63, 64, 1199, 1200, 16_383, 16_384, 16_385, 65_535, 65_536, (2 << 20) - 1, 2 << 20, 2**30, 2**31, 2**32,
              2**63 // 10**6, 2**64 // 10**6, 2**60, 2**60 + 1, LARGEST - 1, LARGEST]
# A random preferred address could direct the agent to a socket that is not the test's.
PARAMETERS = [key for key in Parameter if key != Parameter.PREFERRED_ADDRESS]


class Mutator:
    def __init__(self, seed: int, number: int) -> None:
        self.random = random.Random(f"{seed}/{number}")
        self.role = self.random.choices(list(ROLE_WEIGHTS), list(ROLE_WEIGHTS.values()))[0]
        # The share of implausible choices. Where it is low, a connection lives long enough to build up state.
        self.wildness = self.random.choice([0.01, 0.05, 0.3])
        self.history: list[bytes] = []
        self.offsets: dict[int, int] = {}
        self.sequence = 0

    def fault(self) -> Fault:
        fault = Fault(hello_retry=self._chance(0.1), reverse=self._chance(0.05), actions={Moment.ESTABLISHED: self._traffic})
        if self.role == Role.SERVER and self._chance(0.1):
            token = bytes(self.random.choice([1, 20, 100]))
            fault.actions[Moment.BEFORE_HELLO] = lambda connection: demand_retry(connection, token)
        elif self.role == Role.SERVER and self._chance(0.15):
            count = self._below(16)
            fault.actions[Moment.BEFORE_HELLO] = lambda connection: fill_congestion_window(connection, count)
        fault.coalesce = self.role == Role.SERVER and self._chance(0.5)
        if self._chance(0.1):
            fault.actions[Moment.AFTER_FINISHED] = self._traffic
        # An anonymous client never gets beyond the handshake.
        for _ in range(self.random.choice([1, 1, 2] if self.role == Role.ANONYMOUS else [0, 0, 1, 1, 2])):
            fault |= self._handshake_fault(fault.hello_retry)
        return fault

    # Values

    def _chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def _below(self, limit: int) -> int:
        """Unlike `randrange`, this draws the same number of bits for any limit. Signatures and certificates vary in length."""
        return int(self.random.random() * limit)

    def _integer(self, plausible: int) -> int:
        return self.random.choice(BOUNDARIES) if self._chance(self.wildness) else plausible

    def _bytes(self, data: bytes) -> bytes:
        start, count = self._below(len(data)), self.random.choice([1, 1, 1, 2, 4, 16])
        before, part, after, noise = data[:start], data[start:start + count], data[start + count:], self.random.randbytes(count)
        bit = 1 << self._below(8)
        middle = self.random.choice([bytes(byte ^ bit for byte in part), noise, bytes(count), b"\xff" * count, b"", part * 2, noise + part])
        return before if self._chance(0.1) else before + middle + after

    def _pairs(self, pairs: Pairs, key: int, value: bytes) -> Pairs:
        """Mutates a list of parameters or extensions. `key` and `value` are a candidate for a new entry."""
        index = self._below(len(pairs))
        others, (old_key, old_value) = pairs[:index] + pairs[index + 1:], pairs[index]
        return self.random.choice([
            others, [*pairs, pairs[index]], [pairs[index], *others], [*others, (old_key, b"")],
            [*others, (old_key, self._bytes(old_value))], *[assign(pairs, key, value)] * 5])

    # The handshake

    def _handshake_fault(self, hello_retry: bool) -> Fault:
        parts = [Part.PARAMETERS] * 5 + [Part.EXTENSIONS] * 3 + [Part.HELLO, Part.FINISHED, Part.INITIAL_FRAMES, Part.HANDSHAKE_FRAMES]
        parts += [Part.EARLY_FRAMES] * 3
        if self.role != Role.PLAINTEXT:
            parts += [Part.CERTIFICATE]
        if self.role in (Role.MEMBER, Role.SERVER):
            parts += [Part.CERTIFICATE, Part.CERTIFICATE_VERIFY]
        if self.role == Role.SERVER:
            parts += [Part.SERVER_HELLO_EXTENSIONS, Part.ENCRYPTED_EXTENSIONS, Part.CERTIFICATE_REQUEST]
        if hello_retry:
            parts += [Part.RETRY_EXTENSIONS, Part.RETRY_HELLO] * 4
        if self._chance(0.1):
            return Fault(actions={Moment.AFTER_HELLO: self._interjection})
        part = self.random.choice(parts)
        edits: dict[Part, Callable[[Connection, bytes], bytes]] = {
            Part.PARAMETERS: self._parameters, Part.EXTENSIONS: self._extensions, Part.SERVER_HELLO_EXTENSIONS: self._extensions,
            Part.RETRY_EXTENSIONS: self._extensions, Part.INITIAL_FRAMES: self._flight, Part.HANDSHAKE_FRAMES: self._flight,
            Part.EARLY_FRAMES: lambda connection, _: self._payload(connection)}
        return Fault({part: edits.get(part, self._message)})

    def _parameters(self, _: Connection, data: bytes) -> bytes:
        if self._chance(0.15):
            return self._bytes(data)
        pairs = frames.parse_parameters(data)
        for _count in range(self.random.choice([1, 1, 2, 3])):
            key, value = self.random.choice(PARAMETERS), encode(self.random.choice(BOUNDARIES))
            if key == Parameter.VERSION_INFORMATION:
                value = versions(*self.random.choices([0, 1, 1, 1, 0x6B3343CF, 0x709A50C4, 0xFF00001D], k=self._below(4)))
            elif self._chance(0.2):
                value = bytes(self.random.choice([0, 8, 16, 21]))
            pairs = self._pairs(pairs, key, value)
        return frames.encode_parameters(pairs)

    def _extensions(self, _: Connection, data: bytes) -> bytes:
        if self._chance(0.15):
            return data + self._bytes(messages.encode_extensions([(Extension.EARLY_DATA, b""), *messages.UNKNOWN_SESSION]))
        content = self.random.randbytes(self.random.choice([0, 1, 2, 4, 32]))
        value = self.random.choice([content, messages.vector(1, content), messages.vector(2, content), bytes(self._below(4_000))])
        return messages.encode_extensions(self._pairs(messages.parse_extensions(data), self.random.choice(list(Extension)), value))

    def _any_message(self) -> bytes:
        other = message(self.random.choice(list(Message)), self.random.randbytes(self.random.choice([0, 1, 4, 32])))
        data = self.random.choice([messages.KEY_UPDATE, messages.session_ticket(), messages.CERTIFICATE_REQUEST, other, other])
        return self._bytes(data) if self._chance(0.3) else data

    def _message(self, _: Connection, data: bytes) -> bytes:
        if self._chance(0.6):
            return message(data[0], self._bytes(data[HEADER_BYTES:]))
        other = self._any_message()
        return self.random.choice([b"", data * 2, other, other + data, data + other, other[:1] + data[1:], self._bytes(data)])

    def _flight(self, connection: Connection, payload: bytes) -> bytes:
        frame = self._frame(connection, Level.INITIAL)
        return self.random.choice([frame + payload, payload + frame, self._bytes(payload)])[:PAYLOAD_BYTES]

    def _interjection(self, connection: Connection) -> None:
        """Sends a packet of any level in the middle of the handshake."""
        level = self.random.choice([Level.INITIAL, Level.HANDSHAKE, Level.ONE_RTT if connection.is_client else Level.ZERO_RTT])
        if level != Level.ZERO_RTT and self._chance(0.5):
            connection.send_crypto(level, self._any_message())
        else:
            connection.send(level, self._frame(connection, Level.HANDSHAKE if level == Level.ZERO_RTT else level))

    # Frames

    def _traffic(self, connection: Connection) -> None:
        for _ in range(self.random.choice([1, 3, 8, 14])):
            if self._chance(0.02):
                connection.update_keys()
            level = self.random.choice(list(Level)) if self._chance(self.wildness / 2) else Level.ONE_RTT
            flip = self._below(0x80) if self._chance(self.wildness / 2) else 0
            connection.spaces[Level.ONE_RTT].next_number += self.random.choice([0, 0, 0, 1, 1_000])
            connection.udp.send(connection.packet(level, self._payload(connection), flip))
            # Later frames then meet the state after the agent's response.
            if self._chance(0.25):
                connection.synchronize()

    def _payload(self, connection: Connection) -> bytes:
        payload = b"".join(self._frame(connection, Level.ONE_RTT) for _ in range(self.random.choice([1, 1, 2, 5])))
        return (self._bytes(payload) if self._chance(self.wildness) else payload)[:PAYLOAD_BYTES]

    def _frame(self, connection: Connection, level: Level) -> bytes:
        if self.history and self._chance(0.15):
            return self.history[self._below(len(self.history))]
        makers = [self._stream_data] * 4 + [self._stream_control, self._connection_id] * 2 + [self._other_frame] * 3
        frame = self._any_frame(connection, level) if self._chance(self.wildness) else self.random.choice(makers)(connection, level)
        self.history.append(frame)
        return frame

    def _stream_id(self, connection: Connection, may_be_one_way: bool = True) -> int:
        if self._chance(self.wildness):
            return self._integer(self._below(140))
        return 0 if self.role == Role.ENROLLING else connection.stream_id(self._below(3), may_be_one_way and self._chance(0.4))

    def _stream_data(self, connection: Connection, _: Level) -> bytes:
        identifier, data = self._stream_id(connection), FILLER * self.random.choice([0, 1, 5, 200])
        offset = self.offsets.get(identifier, 0)
        if offset == 0:
            # The kind of the stream, and the length of a first message.
            kind, length = self.random.choice([1, 2, 2, 3, 0xFF]), self.random.choice([0, 5, 2**22, 2**32 - 1])
            data = bytes([kind]) + length.to_bytes(4, "little") + data
        offset = self.random.choice([offset, offset, offset, offset + 3, offset // 2])
        self.offsets[identifier] = max(self.offsets.get(identifier, 0), offset + len(data))
        return frames.stream(identifier, data, self._integer(offset), self._chance(0.15))

    def _stream_control(self, connection: Connection, _: Level) -> bytes:
        kind = self.random.choice([Frame.RESET_STREAM, Frame.STOP_SENDING, Frame.MAX_STREAM_DATA, Frame.STREAM_DATA_BLOCKED])
        identifier = self._stream_id(connection, kind in (Frame.RESET_STREAM, Frame.STREAM_DATA_BLOCKED))
        size, number = self._integer(self.offsets.get(identifier, 0)), self.random.choice(BOUNDARIES)
        fields = [number, size] if kind == Frame.RESET_STREAM else [size if kind == Frame.STREAM_DATA_BLOCKED else number]
        return encode(kind, identifier, *fields)

    def _connection_id(self, _connection: Connection, _level: Level) -> bytes:
        if self._chance(0.25):
            return encode(Frame.RETIRE_CONNECTION_ID, self._integer(1 + self._below(3)))
        self.sequence += self.random.choice([0, 1, 1, 20])
        sequence = max(1, self._integer(self.sequence - self.random.choice([0, 0, 1, 2])))
        return frames.new_connection_id(sequence, self._integer(sequence - self._below(2)))

    def _other_frame(self, connection: Connection, level: Level) -> bytes:
        largest = max(0, connection.spaces[level].largest_received)
        choices = [
            encode(Frame.PING), bytes(20), encode(Frame.MAX_DATA, self.random.choice(BOUNDARIES)), encode(Frame.DATA_BLOCKED, 0),
            encode(self.random.choice([Frame.MAX_STREAMS_BIDI, Frame.MAX_STREAMS_UNI]), self._integer(100)),
            encode(self.random.choice([Frame.PATH_CHALLENGE, Frame.PATH_RESPONSE]), self.random.randbytes(8)),
            *[frames.ack(self._integer(largest), self._integer(self._below(largest + 1)), self.random.choice(BOUNDARIES))] * 3,
        ]
        if self.role != Role.ENROLLING:
            choices.append(frames.datagram(FILLER * self.random.choice([0, 1, 200])))
        return self.random.choice(choices)

    def _any_frame(self, connection: Connection, level: Level) -> bytes:
        kind = self.random.choice(list(Frame))
        if self._chance(0.3):
            return frames.crypto(self._integer(connection.spaces[level].crypto_sent), self._any_message())
        count = INTEGER_FIELDS.get(kind, self._below(8))
        return encode(kind, *(self._integer(self._below(4)) for _ in range(count)))
