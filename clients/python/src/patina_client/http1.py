"""An incremental parser, without I/O, for one HTTP/1.1 response."""

import re

from .ways import Break

HEAD_BYTES = 64 << 10
"""The size limit for the headers, and for a line between chunks."""

_STATUS = re.compile(r"HTTP/1\.([01]) ([0-9]{3})(?: |$)")
_LENGTH = re.compile(r"[0-9]{1,18}")
_CHUNK = re.compile(rb"([0-9a-fA-F]{1,15})[ \t]*(?:;.*)?")


class AnswerReader:
    def __init__(self) -> None:
        self.status = 0
        """0 until the headers are complete."""
        self.headers: dict[str, str] = {}
        self.is_whole = False
        self.keeps_connection = False
        self._rest = b""
        self._is_chunked = False
        self._left: int | None = None
        """The remaining bytes of the body or chunk. None if the body ends with the connection."""
        self._line = "size"
        """The kind of line expected next between chunks."""

    def take(self, data: bytes) -> bytes:
        """Returns the body bytes in `data`. Empty `data` means that the connection has ended."""
        if not data:
            if not self.status or self._left is not None:
                raise Break("the connection ended in the middle of the response" if self.status else "the connection ended")
            self.is_whole = True
            return b""
        data, self._rest = self._rest + data, b""
        while not self.status:
            if not data.startswith(b"HTTP/"[: len(data)]):
                raise _malformed(data)
            head, end, data = data.partition(b"\r\n\r\n")
            if not end:
                self._keep(head)
                return b""
            self._read_head(head.decode("latin-1"))
        if self._is_chunked:
            return self._read_chunks(data)
        if self._left is not None:
            if len(data) > self._left:
                data, self.keeps_connection = data[: self._left], False
            self._left -= len(data)
            self.is_whole = not self._left
        return data

    def _keep(self, rest: bytes) -> None:
        if len(rest) > HEAD_BYTES:
            raise _malformed(rest)
        self._rest = rest

    def _read_head(self, head: str) -> None:
        first, *lines = head.split("\r\n")
        if not (found := _STATUS.match(first)):
            raise _malformed(first)
        status = int(found[2])
        if status < 200:
            return
        headers = self.headers
        for line in lines:
            name, _, value = line.partition(":")
            name, value = name.lower(), value.strip()
            # Joining makes two different lengths invalid, and keeps a second header from hiding a "close".
            headers[name] = value if headers.get(name, value) == value else f"{headers[name]}, {value}"
        if status in (204, 304):
            self._left = 0
        elif "transfer-encoding" in headers:
            if headers["transfer-encoding"].lower() != "chunked":
                raise _malformed(head)
            self._is_chunked, self._left = True, 0
        elif "content-length" in headers:
            if not _LENGTH.fullmatch(headers["content-length"]):
                raise _malformed(head)
            self._left = int(headers["content-length"])
        self.status = status
        has_clear_end = self._left is not None and not (self._is_chunked and "content-length" in headers)
        self.keeps_connection = found[1] == "1" and has_clear_end and "close" not in headers.get("connection", "").lower()

    def _read_chunks(self, data: bytes) -> bytes:
        pieces, place = [], 0
        while place < len(data):
            if self.is_whole:
                self.keeps_connection = False
                break
            if self._left:
                pieces.append(data[place : place + self._left])
                place += len(pieces[-1])
                self._left -= len(pieces[-1])
                continue
            end = data.find(b"\r\n", place)
            if end < 0:
                self._keep(data[place:])
                break
            line, place = data[place:end], end + 2
            if self._line == "trailer":
                self.is_whole = not line
            elif self._line == "end" and not line:
                self._line = "size"
            elif self._line == "size" and (found := _CHUNK.fullmatch(line)):
                self._left = int(found[1], 16)
                self._line = "end" if self._left else "trailer"
            else:
                raise _malformed(line)
        return b"".join(pieces)


def _malformed(text: str | bytes) -> Break:
    return Break(f"the response is not HTTP: {text[:60]!r}; check the address", is_final=True)
