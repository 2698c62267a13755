"""A TLS peer that can send any record, correctly encrypted. Python's ssl module does the handshake and decrypts; this module encrypts."""

import contextlib
import ctypes
import functools
import hmac
import pathlib
import socket
import ssl
import tempfile

from support import check_equal

ALERT, HANDSHAKE, APPLICATION_DATA = 21, 22, 23
CLIENT_HELLO, NEW_SESSION_TICKET, CERTIFICATE, KEY_UPDATE = 1, 4, 11, 24
RECORD_BYTES = 16_384
TAG_BYTES = 16
# The key size and hash of each cipher suite that may be negotiated.
SUITES = {
    "TLS_AES_128_GCM_SHA256": (16, "sha256"), "TLS_AES_256_GCM_SHA384": (32, "sha384"), "ECDHE-ECDSA-AES128-GCM-SHA256": (16, "sha256"),
}
# The position of the random value in the first record of a ClientHello or ServerHello.
RANDOM = slice(11, 43)


class Datum(ctypes.Structure):
    _fields_ = [("data", ctypes.c_char_p), ("size", ctypes.c_uint)]


@functools.cache
def gnutls() -> ctypes.CDLL:
    """Python's standard library has no cipher."""
    return ctypes.CDLL("libgnutls.so.30")


def aes_gcm(key: bytes, nonce: bytes, associated: bytes, text: bytes) -> bytes:
    library, handle, size = gnutls(), ctypes.c_void_p(), ctypes.c_size_t
    cipher = library.gnutls_cipher_get_id(f"AES-{8 * len(key)}-GCM".encode())
    check_equal(library.gnutls_aead_cipher_init(ctypes.byref(handle), cipher, ctypes.byref(Datum(key, len(key)))), 0, "the cipher's setup")
    output = ctypes.create_string_buffer(len(text) + TAG_BYTES)
    code = library.gnutls_aead_cipher_encrypt(
        handle, nonce, size(len(nonce)), associated, size(len(associated)), size(TAG_BYTES), text, size(len(text)), output,
        ctypes.byref(size(len(output))))
    library.gnutls_aead_cipher_deinit(handle)
    check_equal(code, 0, "the encryption")
    return output.raw


def record_header(kind: int, length: int) -> bytes:
    return bytes([kind, 3, 3]) + length.to_bytes(2)


class Peer:
    """Starts with the handshake. Unless `finishes`, a TLS 1.3 client holds back its last flight and encrypts with the handshake keys."""

    def __init__(self, connection: socket.socket, context: ssl.SSLContext, finishes: bool = True) -> None:
        self.socket, self.input, output = connection, ssl.MemoryBIO(), ssl.MemoryBIO()
        is_server, sent, received = context.protocol == ssl.PROTOCOL_TLS_SERVER, b"", b""
        with tempfile.TemporaryDirectory() as directory:
            context.keylog_filename = log = pathlib.Path(directory, "keys")
            self.tls = context.wrap_bio(self.input, output, server_side=is_server)
            while True:
                with contextlib.suppress(ssl.SSLWantReadError):
                    self.tls.do_handshake()
                    break
                connection.sendall(flight := output.read())
                sent, received = sent + flight, received + self.fill()
            secrets = {words[0]: words[-1] for words in map(str.split, log.read_text().splitlines())}
        if finishes:
            connection.sendall(output.read())
        self.key_bytes, self.hash = SUITES[self.tls.cipher()[0]]
        self.is_tls13 = self.tls.version() == "TLSv1.3"
        if self.is_tls13:
            name = ("SERVER" if is_server else "CLIENT") + ("_TRAFFIC_SECRET_0" if finishes else "_HANDSHAKE_TRAFFIC_SECRET")
            self.use_secret(bytes.fromhex(secrets[name]))
        else:
            self.use_master_secret(bytes.fromhex(secrets["CLIENT_RANDOM"]), received[RANDOM] + sent[RANDOM])

    def expand(self, label: bytes, length: int) -> bytes:
        """HKDF-Expand-Label of RFC 8446, for at most one block."""
        label = b"tls13 " + label
        return hmac.digest(self.secret, length.to_bytes(2) + bytes([len(label)]) + label + b"\0\1", self.hash)[:length]

    def use_secret(self, secret: bytes) -> None:
        self.secret, self.sequence = secret, 0
        self.key, self.iv = self.expand(b"key", self.key_bytes), self.expand(b"iv", 12)

    def use_master_secret(self, secret: bytes, randoms: bytes) -> None:
        """Derives the client's keys of TLS 1.2 (RFC 5246, section 6.3). Its Finished message was record 0."""
        seed = chain = b"key expansion" + randoms
        block = b""
        while len(block) < 2 * self.key_bytes + 4:
            chain = hmac.digest(secret, chain, self.hash)
            block += hmac.digest(secret, chain + seed, self.hash)
        self.key, self.iv, self.sequence = block[:self.key_bytes], block[2 * self.key_bytes:][:4], 1

    def record(self, kind: int, content: bytes) -> bytes:
        number = self.sequence.to_bytes(8)
        self.sequence += 1
        if self.is_tls13:
            header = record_header(APPLICATION_DATA, len(content) + 1 + TAG_BYTES)
            nonce = (int.from_bytes(self.iv) ^ int.from_bytes(number)).to_bytes(12)
            return header + aes_gcm(self.key, nonce, header, content + bytes([kind]))
        body = number + aes_gcm(self.key, self.iv + number, number + record_header(kind, len(content)), content)
        return record_header(kind, len(body)) + body

    def key_update(self) -> bytes:
        """A KeyUpdate that asks for one in return. Later records use the new keys."""
        record = self.record(HANDSHAKE, bytes([KEY_UPDATE, 0, 0, 1, 1]))
        self.use_secret(self.expand(b"traffic upd", len(self.secret)))
        return record

    def fill(self) -> bytes:
        if not (data := self.socket.recv(65_536)):
            raise ConnectionError("the agent closed the connection")
        self.input.write(data)
        return data

    def read_until(self, wanted: bytes) -> None:
        data = b""
        while wanted not in data:
            try:
                part = self.tls.read(65_536)
            except ssl.SSLWantReadError:
                self.fill()
                continue
            if not part:
                raise ConnectionError("the agent sent close_notify")
            data += part
