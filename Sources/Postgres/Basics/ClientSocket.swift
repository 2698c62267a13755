import Glibc
import PatinaWeb

/// A client's socket, with or without TLS. Its calls do not block unless they are asked to.
struct ClientSocket: Sendable {
    let descriptor: CInt
    var tls: ServerTLSStream?

    /// Returns false if `receive` cannot block, as with TLS.
    func allowBlocking() -> Bool { tls == nil && fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) & ~O_NONBLOCK) == 0 }

    /// Returns the number of bytes received, 0 if none are available yet, or nil if the connection has ended.
    func receive(into buffer: UnsafeMutableRawBufferPointer, blocks: Bool = false) -> Int? {
        if let tls { return tls.receive(into: buffer) }
        let count = recv(descriptor, buffer.baseAddress, buffer.count, blocks ? 0 : CInt(MSG_DONTWAIT))
        return count > 0 ? count : count < 0 && Self.isTemporary ? 0 : nil
    }

    /// Returns the number of bytes accepted, or nil if the connection has ended.
    func send(_ bytes: ArraySlice<UInt8>) -> Int? {
        bytes.withUnsafeBytes { bytes in
            if let tls { return tls.send(bytes) }
            let count = Glibc.send(descriptor, bytes.baseAddress, bytes.count, CInt(MSG_NOSIGNAL | MSG_DONTWAIT))
            return count >= 0 ? count : Self.isTemporary ? 0 : nil
        }
    }

    /// Whether the client has closed its side, even if unread data remains.
    var hasHungUp: Bool {
        // POLLRDHUP, which Swift does not import.
        var entry = pollfd(fd: descriptor, events: 0x2000, revents: 0)
        return poll(&entry, 1, 0) > 0
    }

    func close() {
        tls?.end()
        Glibc.close(descriptor)
    }

    private static var isTemporary: Bool { errno == EAGAIN || errno == EINTR }
}
