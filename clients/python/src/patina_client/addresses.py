"""Where an agent is, and who asks it. What cannot be right is refused before anything is sent, and no error shows a secret."""

import os
import re
import ssl
from base64 import b64encode
from dataclasses import dataclass, field
from typing import TypeAlias
from urllib.parse import quote, unquote, urlsplit

DEFAULT_URL = "http://127.0.0.1:8080"

Verify: TypeAlias = ssl.SSLContext | str | os.PathLike[str] | None
"""Whose certificates are trusted: the file of an authority, or a context, which may have a client certificate. None: public authorities."""


@dataclass(frozen=True, slots=True)
class Address:
    url: str
    """Without a password."""
    host: str = "localhost"
    port: int = 80
    authority: str = "localhost"
    prefix: str = ""
    has_tls: bool = False
    socket_path: str | None = None
    basic: str | None = field(default=None, repr=False)
    """What a name and a password in the URL become, for a proxy that asks for them."""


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
        raise ValueError(f"{shown!r} is no URL of an agent: write http://host:port, https://host:port or unix:/path")
    authority = (f"[{host}]" if ":" in host else host) + ("" if port is None else f":{port}")
    prefix = quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
    basic = None
    if parts.username or parts.password:
        basic = "Basic " + b64encode(f"{unquote(parts.username or '')}:{unquote(parts.password or '')}".encode()).decode()
    has_tls = parts.scheme == "https"
    return Address(f"{parts.scheme}://{authority}{prefix}", host, port or (443 if has_tls else 80), authority, prefix, has_tls, None, basic)


def bearer(token: object) -> str:
    if not isinstance(token, str):
        raise TypeError(f"the token is a text, or a function that gives one, not {type(token).__name__}")
    if not re.fullmatch("[!-~]([ -~]*[!-~])?", token):
        raise ValueError("the token is empty, or has a line break or other characters than ASCII: strip() it, or pass None for no token")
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
        raise ValueError(f"verify: {os.fspath(verify)} is no file with the certificate of an authority ({error})") from None
