"""Opens and closes QUIC connections to an agent on loopback, one after the other. It needs aioquic, so leaks.py runs it in .venv.

    quic_connections.py PORT COUNT CERTIFICATE KEY     as a member
    quic_connections.py PORT COUNT                     as a host that enrolls

Every second connection is closed during the handshake.
"""

import socket
import ssl
import sys
import time

from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.connection import QuicConnection
from aioquic.quic.events import ConnectionTerminated, HandshakeCompleted, PingAcknowledged, ProtocolNegotiated, StreamDataReceived

SECONDS = 60
CONNECTION_REFUSED = 2
# The agent limits the rate of enrollment for each source, and remembers the certificates of up to 65,536 addresses. The clients therefore
# take turns at a fixed set of addresses, with the port number of the agent.
SOURCES = 250
PAUSE_AFTER_REFUSAL = 0.05
# It reaches the agent's handler, which responds with an error.
UNKNOWN_REQUEST = b"\xff"


def visit(configuration: QuicConfiguration, port: int, source: str, completes: bool) -> bool:
    """Returns false if the agent refused the connection because of a limit."""
    address, connection = ("127.0.0.1", port), QuicConnection(configuration=configuration)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind((source, port))
        connection.connect(address, time.monotonic())
        is_member, is_closed = configuration.certificate is not None, False
        while True:
            for datagram, _ in connection.datagrams_to_send(time.monotonic()):
                udp.sendto(datagram, address)
            if is_closed:
                return True
            udp.settimeout(max(0.001, (connection.get_timer() or 0) - time.monotonic()))
            try:
                connection.receive_datagram(udp.recv(65_536), address, time.monotonic())
            except TimeoutError:
                connection.handle_timer(time.monotonic())
            while event := connection.next_event():
                if isinstance(event, ConnectionTerminated):
                    if event.error_code != CONNECTION_REFUSED:
                        sys.exit(f"the agent closed the connection: {event}")
                    return False
                if isinstance(event, HandshakeCompleted) and completes:
                    if is_member:
                        connection.send_ping(1)
                    else:
                        connection.send_stream_data(0, UNKNOWN_REQUEST, end_stream=True)
                elif isinstance(event, (PingAcknowledged, StreamDataReceived) if completes else ProtocolNegotiated):
                    connection.close()
                    is_closed = True


def main(port: str, count: str, *certificate: str) -> None:
    configuration = QuicConfiguration(
        alpn_protocols=["patina/1" if certificate else "patina-enroll/1"], verify_mode=ssl.CERT_NONE, max_datagram_frame_size=65_536,
        idle_timeout=SECONDS)
    if certificate:
        configuration.load_cert_chain(*certificate)
    for number in range(int(count)):
        deadline = time.monotonic() + SECONDS
        while not visit(configuration, int(port), f"127.0.0.{2 + number % SOURCES}", completes=number % 2 == 0):
            if time.monotonic() > deadline:
                sys.exit(f"the agent refused connection {number} for {SECONDS} s")
            time.sleep(PAUSE_AFTER_REFUSAL)


if __name__ == "__main__":
    main(*sys.argv[1:])
