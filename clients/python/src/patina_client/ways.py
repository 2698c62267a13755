"""The transport interface. `sockets` has the built-in implementation, and `transports` those that use httpx."""

import ssl
from collections.abc import Mapping
from typing import Protocol

from .messages import Request
from .waiting import Steps

CONNECT_SECONDS = 5.0
"""The timeout for each address of a host, and again for the TLS handshake."""


class Break(Exception):
    """The response is missing or incomplete. Programs see it as `ConnectionFailed` or `OutcomeUnknown`."""

    def __init__(self, reason: str, *, was_sent: bool = True, is_final: bool = False, is_silence: bool = False) -> None:
        super().__init__(reason)
        self.was_sent = was_sent
        """False only if the agent certainly did not receive the request."""
        self.is_final = is_final
        """True if a retry cannot help."""
        self.is_silence = is_silence


class Answer(Protocol):
    status: int
    headers: Mapping[str, str]

    def read(self, silence: float | None) -> Steps[bytes]:
        """Returns the next piece of the body, or empty bytes at its end."""

    def close(self) -> None: ...


class Way(Protocol):
    def open(self, request: Request, body: bytes | None, authorization: str | None) -> Steps[Answer]:
        """Sends a request and waits for the response headers."""

    def forget(self) -> None:
        """Called in a forked child: drops the parent's connections without sending anything to the agent."""

    def close(self) -> None: ...


def silent(seconds: float | None) -> Break:
    return Break(f"no data arrived for {seconds or 0:g} seconds", is_silence=True)


def broken(error: BaseException) -> Break:
    return _of_tls(error, is_connected=True) or Break(_text(error))


def not_connected(error: BaseException) -> Break:
    text = f"cannot connect ({_text(error)}): is the agent running, and is this its api.bind_addr?"
    return _of_tls(error, is_connected=False) or Break(text, was_sent=False)


def _of_tls(error: BaseException | None, *, is_connected: bool) -> Break | None:
    # Not through `__context__`, which leads to whatever the program is handling. httpcore passes the cause as an argument.
    while error and not isinstance(error, ssl.SSLError):
        error = error.__cause__ or next((each for each in error.args if isinstance(each, BaseException)), None)
    if not isinstance(error, ssl.SSLError):
        return None
    reason = getattr(error, "reason", None) or ""
    if isinstance(error, ssl.SSLCertVerificationError):
        advice = 'pass its authority, as in verify="ca_cert.pem", and call the agent by a name or address that its certificate has'
    elif "ALERT" in reason and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason):
        # With TLS 1.3, the client gets this alert only after sending its request, which the agent has not read.
        advice = "the agent requires a client certificate signed by its CA: pass an ssl.SSLContext that has one as verify="
    elif not is_connected and reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "UNSUPPORTED_PROTOCOL"):
        advice = "this address does not speak HTTPS: try http://"
    else:
        return None
    return Break(f"cannot connect ({error}): {advice}", was_sent=False, is_final=True)


def _text(error: BaseException) -> str:
    return str(error) or type(error).__name__
