"""Parses agent URLs and credentials. Invalid ones are rejected before anything is sent, and no error message contains a secret."""

import os
import re
import ssl
from base64 import b64encode
from dataclasses import dataclass, field
from typing import TypeAlias
from urllib.parse import quote, unquote, urlsplit

DEFAULT_URL = "http://127.0.0.1:8080"

Verify: TypeAlias = ssl.SSLContext | str | os.PathLike[str] | None
"""A CA certificate file, or an SSL context (which may hold a client certificate). None trusts the public CAs."""


@dataclass(frozen=True, slots=True)
class Address:
    url: str
    """The URL without its password."""
    host: str = "localhost"
    port: int = 80
    authority: str = "localhost"
    prefix: str = ""
    has_tls: bool = False
    socket_path: str | None = None
    basic: str | None = field(default=None, repr=False)
    """The Basic credentials from the URL's user name and password, for a proxy that requires them."""


def address(url: str) -> Address:
    if url.startswith("unix:") and (path := re.sub("^//(?=/)", "", url.removeprefix("unix:"))):
        return Address(f"unix:{path}", socket_path=path)
    try:
        parts = urlsplit(url)
        host, port = (parts.hostname or "").encode("idna").decode(), parts.port
        is_good = parts.scheme in ("http", "https") and re.fullmatch(r"[\w.:%-]+", host) and not parts.query and not parts.fragment
    except ValueError:
        is_good = False
    if not is_good:
        shown = re.sub("(?s)^(\\w+://)?.*@", "\\1…@", url).partition("?")[0]
        raise ValueError(f"{shown!r} is not an agent's URL: use http://host:port, https://host:port or unix:/path")
    authority = (f"[{host}]" if ":" in host else host) + ("" if port is None else f":{port}")
    prefix = quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
    basic = None
    if parts.username or parts.password:
        basic = "Basic " + b64encode(f"{unquote(parts.username or '')}:{unquote(parts.password or '')}".encode()).decode()
    has_tls = parts.scheme == "https"
    return Address(f"{parts.scheme}://{authority}{prefix}", host, port or (443 if has_tls else 80), authority, prefix, has_tls, None, basic)


def bearer(token: object) -> str:
    if not isinstance(token, str):
        raise TypeError(f"the token must be a string, or a function that returns one, not {type(token).__name__}")
    if not re.fullmatch("[!-~]([ -~]*[!-~])?", token):
        raise ValueError("the token is empty, or has a line break or non-ASCII characters: strip() it, or pass None for no token")
    return f"Bearer {token}"


def tls_context(verify: Verify) -> ssl.SSLContext:
    if isinstance(verify, ssl.SSLContext):
        return verify
    if verify is None:
        import httpx

        return httpx.create_ssl_context()
    try:
        return ssl.create_default_context(cafile=os.fspath(verify))
    except OSError as error:
        raise ValueError(f"verify: {os.fspath(verify)} is not a CA certificate file ({error})") from None
