import Glibc
import PatinaCore
import PatinaIO

/// A blocking client connection, with or without TLS.
final class BlockingStream {
    private let descriptor: CInt
    private let secure: SecureStream?
    /// The poll timeout in milliseconds. A TLS socket is non-blocking, because one operation may need several system calls.
    private let pollTimeout: CInt

    /// - Parameters:
    ///   - timeout: the limit for each wait. Nil means no limit.
    ///   - connecting: a separate limit for connecting, after which the server counts as `unreachable`.
    init(to endpoint: WebEndpoint, timeout: Duration?, connecting: Duration? = nil) throws(HTTPClientError) {
        do throws(SystemError) {
            descriptor = try endpoint.connect(timeout: connecting ?? timeout)
        } catch {
            throw error.code == ETIMEDOUT && connecting == nil ? .timedOut : .unreachable(reason: error.reason)
        }
        if connecting != nil { Sockets.setTimeout(descriptor, timeout) }
        pollTimeout = timeout.map { CInt(clamping: max(1, $0.nanoseconds / 1_000_000)) } ?? -1
        do throws(TLSFault) {
            secure = try endpoint.secure(descriptor)
        } catch {
            close(descriptor)
            throw .refused(reason: error.description)
        }
        if let secure { try handshake(secure) }
    }

    deinit { close(descriptor) }

    private func handshake(_ secure: SecureStream) throws(HTTPClientError) {
        Sockets.setNonBlocking(descriptor)
        while true {
            switch secure.handshake() {
            case .done: return
            case .wantsRead: try wait(for: POLLIN)
            case .wantsWrite: try wait(for: POLLOUT)
            case .failed(let reason): throw .refused(reason: reason)
            }
        }
    }

    private func wait(for event: CInt) throws(HTTPClientError) {
        var wanted = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        if poll(&wanted, 1, pollTimeout) == 0 { throw .timedOut }
    }

    /// Sends all bytes, or as many as the server accepts. A server that rejects a request early stops reading, but its response is still
    /// readable.
    func send(_ bytes: [UInt8]) throws(HTTPClientError) {
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes { bytes in
                let rest = UnsafeMutableRawPointer(mutating: bytes.baseAddress.map { $0 + sent })
                guard let secure else { return Glibc.send(descriptor, rest, bytes.count - sent, CInt(MSG_NOSIGNAL)) }
                return withUnsafePointer(to: iovec(iov_base: rest, iov_len: bytes.count - sent)) {
                    secure.send(UnsafeBufferPointer(start: $0, count: 1))
                }
            }
            if secure != nil {
                if count < 0 { return }
                if count == 0 { try wait(for: POLLOUT) }
            } else if count < 0 {
                if errno == EAGAIN { throw .timedOut }
                guard errno == EINTR else { return }
            }
            sent += max(0, count)
        }
    }

    /// Returns the number of bytes received, or 0 at the end of the stream.
    func receive(into buffer: UnsafeMutableRawBufferPointer) throws(HTTPClientError) -> Int {
        while true {
            guard let secure else {
                let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
                if count >= 0 { return count }
                if errno == EAGAIN { throw .timedOut }
                guard errno == EINTR else { throw .cutOff(reason: SystemError("recv").reason) }
                continue
            }
            switch secure.receive(into: buffer) {
            case .bytes(let count): return count
            // The whole request was sent, so only reading can block.
            case .nothing, .mustSend: try wait(for: POLLIN)
            case .ended: return 0
            case .refused(let reason): throw .refused(reason: reason)
            case .failed(let reason): throw .cutOff(reason: reason)
            }
        }
    }
}
