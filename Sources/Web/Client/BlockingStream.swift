import Glibc
import PatinaCore
import PatinaIO

/// A client's connection for a thread that may wait, over TLS or not.
final class BlockingStream {
    private let descriptor: CInt
    private let secure: SecureStream?
    /// For a socket with TLS, which never waits itself: its session may need more than one call for anything.
    private let patience: CInt

    /// - Parameters:
    ///   - timeout: of each wait; nil: none.
    ///   - connecting: in its place for the connection, without which the server is `unreachable`.
    init(to endpoint: WebEndpoint, timeout: Duration?, connecting: Duration? = nil) throws(HTTPClientError) {
        do throws(SystemError) {
            descriptor = try endpoint.connect(timeout: connecting ?? timeout)
        } catch {
            throw error.code == ETIMEDOUT && connecting == nil ? .timedOut : .unreachable(reason: error.reason)
        }
        if connecting != nil { Sockets.setTimeout(descriptor, timeout) }
        patience = timeout.map { CInt(clamping: max(1, $0.nanoseconds / 1_000_000)) } ?? -1
        do throws(TLSFault) {
            secure = try endpoint.secure(descriptor)
        } catch {
            close(descriptor)
            throw .refused(reason: error.description)
        }
        if let secure { try greet(secure) }
    }

    deinit { close(descriptor) }

    private func greet(_ secure: SecureStream) throws(HTTPClientError) {
        Sockets.setNonBlocking(descriptor)
        while true {
            switch secure.greet() {
            case .done: return
            case .wantsRead: try wait(for: POLLIN)
            case .wantsWrite: try wait(for: POLLOUT)
            case .failed(let reason): throw .refused(reason: reason)
            }
        }
    }

    private func wait(for event: CInt) throws(HTTPClientError) {
        var wanted = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        if poll(&wanted, 1, patience) == 0 { throw .timedOut }
    }

    /// Sends everything, or as much as the server takes: one that refuses early reads no further, and its answer is there all the same.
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

    /// The next bytes, and how many they are; 0 at the end.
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
            // Everything was sent.
            case .nothing, .mustSend: try wait(for: POLLIN)
            case .ended: return 0
            case .refused(let reason): throw .refused(reason: reason)
            case .failed(let reason): throw .cutOff(reason: reason)
            }
        }
    }
}
