import CGnuTLS
import Glibc

/// Reads a socket for GnuTLS, and limits the bytes that yield no application data.
///
/// GnuTLS checks the size of a handshake message only when it is complete. Until then it buffers up to 16 MiB, also after the handshake.
/// It also accepts any number of warning alerts, empty records and session tickets. This one limit covers them all.
final class MeteredInput {
    /// The 128 KiB that GnuTLS allows for all messages of a handshake, with room for record headers and rejected early data.
    static let limit = 160 * 1_024

    private let descriptor: CInt
    private var remaining = MeteredInput.limit
    /// GnuTLS wanted more than the limit, and the session has failed.
    private(set) var isExceeded = false

    init(_ descriptor: CInt) { self.descriptor = descriptor }

    /// Makes the session use the socket. This object must outlive the session's last read.
    func attach(to session: gnutls_session_t) {
        // GnuTLS sends by itself, and takes the second pointer as the descriptor.
        gnutls_transport_set_ptr2(session, Unmanaged.passUnretained(self).toOpaque(), UnsafeMutableRawPointer(bitPattern: Int(descriptor)))
        gnutls_transport_set_pull_function(session) { input, buffer, capacity in
            guard let input else { return -1 }
            return Unmanaged<MeteredInput>.fromOpaque(input).takeUnretainedValue().read(into: buffer, capacity)
        }
    }

    /// Called when the handshake ends, and whenever application data arrives.
    func reset() { remaining = Self.limit }

    private func read(into buffer: UnsafeMutableRawPointer?, _ capacity: Int) -> Int {
        guard remaining > 0 else {
            isExceeded = true
            errno = EPROTO
            return -1
        }
        let count = recv(descriptor, buffer, min(capacity, remaining), 0)
        remaining -= max(0, count)
        return count
    }
}
