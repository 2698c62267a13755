"""An agent on loopback, and the ways to get a connection with it in each role."""

import contextlib
import itertools
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum

from connection import CONTINUES, SILENT, Connection, Ended, Level, Outcome, Stage
from handshake import ENROLLMENT_ALPN, MEMBER_ALPN, Fault, Handshake, Identity

CONNECTION_REFUSED, CERTIFICATE_REQUIRED = 0x02, 0x174
TURNED_AWAY = "turned away"
# How long an agent may take to respond to a correct packet, in seconds.
RESPONSE_TIMEOUT = 20
# Only a new packet reveals that the port has been closed.
PING_INTERVAL = 0.1
# An agent admits 20 enrollments a second, and makes as many callbacks.
ATTEMPTS, ATTEMPT_PAUSE = 10, 0.1


class Role(StrEnum):
    # A client without a certificate. The agent refuses it at the end of the handshake.
    ANONYMOUS = "anonymous"
    ENROLLING = "enrolling"
    MEMBER = "member"
    # A member of an agent in plaintext mode.
    PLAINTEXT = "plaintext"
    # A member that the agent calls.
    SERVER = "server"


class AgentDown(Exception):
    """The agent no longer serves correct connections."""


class Interrupted(Exception):
    """The agent lost a correct connection. It closes all of them after its process has stalled, so this alone is not a failure."""


@dataclass
class Result:
    outcome: Outcome
    stage: Stage


class Target:
    def __init__(self, port: int, identity: Identity) -> None:
        self.port, self.identity = port, identity
        self.sources = itertools.cycle(f"127.77.{high}.{low}" for high in range(256) for low in range(1, 255))
        # A correct member's connection, which shows when the agent has handled the packets of another one.
        self.control: Connection | None = None
        self.repeated_attempts = 0

    def try_fault(self, role: Role, fault: Callable[[], Fault], patience: float) -> Result:
        """Makes a connection with a fault, and repeats that if the agent is at a limit. Raises AgentDown."""
        for _ in range(ATTEMPTS):
            try:
                if self.control is None:
                    self.control = self._open_control()
                with self._open_socket() as udp:
                    result = self._attempt(udp, role, fault(), patience)
                    self._round_trip()
                if result.outcome not in (CONNECTION_REFUSED, TURNED_AWAY):
                    return result
            except ConnectionRefusedError:
                raise AgentDown("the agent's port is closed") from None
            except Interrupted:
                self.close()
            self.repeated_attempts += 1
            time.sleep(ATTEMPT_PAUSE)
        return Result(TURNED_AWAY, Stage.STARTED)

    def close(self) -> None:
        if self.control:
            self.control.close()
            self.control.udp.close()
        self.control = None

    def _open_socket(self) -> socket.socket:
        """Each connection has an address of its own, because the agent limits enrollments and callbacks by address."""
        udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        udp.bind((next(self.sources), 0))
        udp.connect(("127.0.0.1", self.port))
        return udp

    def _open_control(self) -> Connection:
        control = Connection(self._open_socket(), True, lambda: None, RESPONSE_TIMEOUT)
        try:
            Handshake(control, Fault(), self.identity).run()
        except Ended as ended:
            control.udp.close()
            if ended.outcome == SILENT:
                raise AgentDown("the agent does not respond to a correct handshake") from None
            raise Interrupted from None
        control.patience = PING_INTERVAL
        return control

    def _round_trip(self) -> None:
        assert self.control
        for _ in range(int(RESPONSE_TIMEOUT / PING_INTERVAL)):
            try:
                return self.control.ping()
            except Ended as ended:
                if ended.outcome != SILENT:
                    break
        raise Interrupted

    def _attempt(self, udp: socket.socket, role: Role, fault: Fault, patience: float) -> Result:
        connection = Connection(udp, role != Role.SERVER, self._round_trip, patience)
        if role == Role.SERVER and not self._await_callback(connection):
            return Result(TURNED_AWAY, Stage.STARTED)
        identity = self.identity if role in (Role.MEMBER, Role.SERVER) else None
        outcome: Outcome = CONTINUES
        try:
            Handshake(connection, fault, identity, ENROLLMENT_ALPN if role == Role.ENROLLING else MEMBER_ALPN).run()
            connection.ping()
            connection.synchronize()
            connection.stage = Stage.SURVIVED
        except Ended as ended:
            outcome = ended.outcome
        finally:
            connection.close()
        # This is as far as an anonymous client can get.
        if role == Role.ANONYMOUS and outcome == CERTIFICATE_REQUIRED and connection.stage == Stage.HELLO_ACCEPTED:
            outcome = CONTINUES
        return Result(outcome, connection.stage)

    def _await_callback(self, server: Connection) -> bool:
        """An agent calls back a client that has no certificate. Returns whether its ClientHello has arrived."""
        with contextlib.suppress(Ended):
            Handshake(Connection(server.udp, True, self._round_trip, server.patience), Fault(), None).run()
        patience, server.patience = server.patience, 0
        try:
            server.wait(lambda: server.next_message(Level.INITIAL))
        except Ended:
            return False
        server.patience = patience
        return True
