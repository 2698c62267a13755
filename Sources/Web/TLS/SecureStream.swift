import CGnuTLS
import Glibc
import PatinaCore
import Synchronization

/// A GnuTLS session on a connected socket, which the caller still owns. It blocks only if the socket does.
///
/// One thread may read while another writes. A lock guards the session and is held for a few records at a time.
///
/// `Sendable` is unchecked because the compiler cannot see that `lock` guards the session.
final class SecureStream: @unchecked Sendable {
    /// A server's policy for client certificates.
    enum Clients: Hashable, Sendable {
        /// No certificate is requested.
        case unverified
        /// A certificate is optional, but must be signed by the CA.
        case checked
        /// A certificate signed by the CA is required.
        case demanded
    }

    enum Role {
        /// The second payload lists the ALPN protocols, in order of preference.
        case server(Clients, speaks: [String] = ["h2", "http/1.1"])
        /// The payloads are the name or IP address for the server's certificate, whether it is verified, the ALPN protocol, and whether to
        /// allow every TLS version that GnuTLS allows by default.
        case client(of: String, isVerified: Bool = true, speaks: String = "http/1.1", takesOldServers: Bool = false)
    }

    enum HandshakeResult: Hashable {
        case done
        /// Call again when the socket is readable or writable.
        case wantsRead, wantsWrite
        /// The peer was sent an alert, if possible.
        case failed(reason: String)
    }

    enum Reading: Hashable {
        /// The number of bytes received, never 0.
        case bytes(Int)
        /// No data is available yet.
        case nothing
        /// `send` must first flush the bytes that the socket did not accept.
        case mustSend
        /// The peer has closed its side.
        case ended
        /// The peer sent a fatal alert. In TLS 1.3, a rejected client certificate is reported only after the handshake.
        case refused(reason: String)
        case failed(reason: String)
    }

    /// The maximum size of a TLS record.
    private static let recordBytes = 16 * 1_024
    /// The number of warning alerts that the handshake tolerates.
    private static let warnings = 16
    private static let revoked = "the client's certificate is revoked"

    let session: gnutls_session_t
    /// Retained because the session refers to them.
    private let credentials: StreamCredentials
    /// The credentials that last verified the client's certificate, after a reload.
    private var reloaded: StreamCredentials?
    /// The key of the client's certificate and those of its CAs; empty if it presented none, or the server's own.
    private var clientKeys: [PublicKeyID] = []
    /// A client certificate is verified after the handshake.
    private let looksAfterwards: Bool
    /// The requirements for the server's certificate. GnuTLS keeps the pointer.
    private let wanted: WantedCertificate?
    private let input: MeteredInput
    private let isServer: Bool
    private let lock = Mutex(())
    /// The socket did not accept all of the last record. Its bytes count as sent only when it does.
    private var isHeldBack = false

    init(_ credentials: StreamCredentials, on descriptor: CInt, as role: Role) throws(TLSFault) {
        switch role {
        case .server(let clients, _):
            isServer = true
            looksAfterwards = clients != .unverified
            wanted = nil
        case .client(let name, let isVerified, _, _):
            isServer = false
            looksAfterwards = false
            wanted = isVerified ? WantedCertificate(GNUTLS_KP_TLS_WWW_SERVER, of: name) : nil
        }
        self.credentials = credentials
        input = MeteredInput(descriptor)
        var made: gnutls_session_t?
        let flags = (isServer ? GNUTLS_SERVER : GNUTLS_CLIENT) as Int32 | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS
        let result = gnutls_init(&made, UInt32(flags))
        guard result == 0, let made else { throw .library(call: "gnutls_init", reason: tlsReason(result)) }
        session = made
        if case .client(_, _, _, takesOldServers: true) = role {
            try check("gnutls_set_default_priority", gnutls_set_default_priority(session))
        } else {
            try check("gnutls_priority_set", gnutls_priority_set(session, credentials.priority))
        }
        try check(
            "gnutls_credentials_set",
            gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, UnsafeMutableRawPointer(credentials.handle)))
        input.attach(to: session)
        switch role {
        case .server(let clients, let protocols):
            try offer(protocols)
            guard clients != .unverified else { break }
            gnutls_certificate_server_set_request(session, clients == .demanded ? GNUTLS_CERT_REQUIRE : GNUTLS_CERT_REQUEST)
        case .client(let name, _, let alpn, _):
            try offer([alpn])
            // SNI carries names only, not IP addresses.
            if Address("\(name):0") == nil, !name.contains(":") {
                try check("gnutls_server_name_set", gnutls_server_name_set(session, GNUTLS_NAME_DNS, name, name.utf8.count))
            }
            if let wanted { gnutls_session_set_verify_cert2(session, wanted.pointer, wanted.count, 0) }
        }
    }

    deinit { gnutls_deinit(session) }

    private func offer(_ protocols: [String]) throws(TLSFault) {
        var bytes = protocols.flatMap(\.utf8)
        let result = bytes.withUnsafeMutableBufferPointer { bytes in
            var position = 0
            let names = protocols.map { name in
                defer { position += name.utf8.count }
                return gnutls_datum_t(data: bytes.baseAddress.map { $0 + position }, size: UInt32(name.utf8.count))
            }
            return gnutls_alpn_set_protocols(session, names, UInt32(names.count), GNUTLS_ALPN_SERVER_PRECEDENCE.rawValue)
        }
        try check("gnutls_alpn_set_protocols", result)
    }

    /// Advances the TLS handshake. Call it until it returns `done` or `failed`.
    ///
    /// - Parameter identity: a server's identity, which knows the revoked client certificates.
    func handshake(of identity: ServerIdentity? = nil) -> HandshakeResult {
        lock.withLock { _ in
            for _ in 0..<Self.warnings {
                let result = gnutls_handshake(session)
                if result == GNUTLS_E_SUCCESS {
                    input.reset()
                    return looksAfterwards ? look(identity) : .done
                }
                if result == GNUTLS_E_AGAIN { return gnutls_record_get_direction(session) == 0 ? .wantsRead : .wantsWrite }
                guard gnutls_error_is_fatal(result) == 0 else {
                    gnutls_alert_send_appropriate(session, result)
                    return .failed(reason: reason(result))
                }
            }
            return .failed(reason: "the peer sent too many warning alerts")
        }
    }

    /// Why the client of an open connection is no longer accepted, after a revocation or a reload; nil if it still is.
    func review(by identity: ServerIdentity) -> String? {
        lock.withLock { _ in
            guard !clientKeys.isEmpty else { return nil }
            let current = identity.current.credentials
            guard current !== reloaded ?? credentials else { return identity.isRevoked(clientKeys) ? Self.revoked : nil }
            let result = gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, UnsafeMutableRawPointer(current.handle))
            guard result == 0 else { return tlsReason(result) }
            reloaded = current
            if case .failed(let reason) = look(identity) { return reason }
            return nil
        }
    }

    func receive(into buffer: UnsafeMutableRawBufferPointer) -> Reading {
        lock.withLock { _ in
            // The peer may request new keys. GnuTLS would then lose its count of our unsent bytes and refuse to send them.
            if isHeldBack { return .mustSend }
            let result = gnutls_record_recv(session, buffer.baseAddress, buffer.count)
            if result > 0 {
                input.reset()
                return .bytes(result)
            }
            if result == 0 { return .ended }
            let code = CInt(result)
            // A client that renegotiates would wait for an answer until it times out. A server's request may be ignored.
            if code == GNUTLS_E_REHANDSHAKE, isServer {
                gnutls_alert_send(session, GNUTLS_AL_WARNING, GNUTLS_A_NO_RENEGOTIATION)
                return .failed(reason: "the client tried to renegotiate")
            }
            guard gnutls_error_is_fatal(code) != 0 else { return .nothing }
            return code == GNUTLS_E_FATAL_ALERT_RECEIVED ? .refused(reason: reason(code)) : .failed(reason: reason(code))
        }
    }

    /// Like `ByteTransport.send`. Bytes that were not accepted must start the next call.
    func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int {
        lock.withLock { _ in
            var taken = 0
            if isHeldBack {
                // The record is still in the session, which reports how many of the caller's bytes it held.
                let count = gnutls_record_send(session, nil, 0)
                isHeldBack = isFull(count)
                guard count >= 0 else { return isHeldBack ? 0 : -1 }
                taken = count
            }
            var skipped = taken
            for vector in vectors {
                var position = min(skipped, vector.iov_len)
                skipped -= position
                while position < vector.iov_len {
                    let count = gnutls_record_send(
                        session, vector.iov_base.map { $0 + position }, min(Self.recordBytes, vector.iov_len - position))
                    if count < 0 {
                        isHeldBack = isFull(count)
                        return isHeldBack || taken > 0 ? taken : -1
                    }
                    position += count
                    taken += count
                }
            }
            return taken
        }
    }

    /// Sends close_notify unless the socket is full. Reading remains possible.
    func end() { lock.withLock { _ in _ = gnutls_bye(session, GNUTLS_SHUT_WR) } }

    // MARK: Under the lock

    private func isFull(_ result: Int) -> Bool { result == Int(GNUTLS_E_AGAIN) || result == Int(GNUTLS_E_INTERRUPTED) }

    /// Verifies the client's certificate, if it sent one: it must be signed by the CA, valid, issued for clients and not revoked.
    private func look(_ identity: ServerIdentity?) -> HandshakeResult {
        var (count, status) = (UInt32(0), UInt32(0))
        guard let shown = gnutls_certificate_get_peers(session, &count), count > 0 else { return .done }
        // The local CLI presents the server's own certificate, whatever its key usage.
        if let own = gnutls_certificate_get_ours(session), own.pointee.size == shown.pointee.size,
            memcmp(own.pointee.data, shown.pointee.data, Int(own.pointee.size)) == 0
        {
            return .done
        }
        let clients = WantedCertificate(GNUTLS_KP_TLS_WWW_CLIENT)
        let result = gnutls_certificate_verify_peers(session, clients.pointer, clients.count, &status)
        if result == 0, status == 0 {
            clientKeys = (reloaded ?? credentials).keys(of: UnsafeBufferPointer(start: shown, count: Int(count)))
            if !clientKeys.isEmpty, identity?.isRevoked(clientKeys) != true { return .done }
            gnutls_alert_send(session, GNUTLS_AL_FATAL, GNUTLS_A_CERTIFICATE_REVOKED)
            return .failed(reason: Self.revoked)
        }
        gnutls_alert_send(session, GNUTLS_AL_FATAL, GNUTLS_A_BAD_CERTIFICATE)
        return .failed(reason: result == 0 ? words(status) ?? "the client's certificate was rejected" : tlsReason(result))
    }

    private func reason(_ code: CInt) -> String {
        switch code {
        case GNUTLS_E_FATAL_ALERT_RECEIVED:
            "the peer refused: " + (gnutls_alert_get_name(gnutls_alert_get(session)).map { String(cString: $0) } ?? "no reason")
        case _ where input.isExceeded: "the peer sent more than \(MeteredInput.limit) bytes of TLS records without application data"
        case GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR: words(gnutls_session_get_verify_cert_status(session)) ?? tlsReason(code)
        default: tlsReason(code)
        }
    }

    /// GnuTLS's description of a verification failure, without the final period.
    private func words(_ status: UInt32) -> String? {
        var text = gnutls_datum_t()
        guard gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0) == 0, let data = text.data else { return nil }
        defer { free(data) }
        let bytes = UnsafeBufferPointer(start: data, count: Int(text.size))
        let end = bytes.lastIndex { $0 > 0x20 && $0 != UInt8(ascii: ".") } ?? -1
        return String(decoding: Array(bytes[...end].split(separator: 0x20).joined(separator: [0x20])), as: UTF8.self)
    }
}

/// The key purpose and host name that a peer's certificate must have, in GnuTLS's format and at a stable address.
private final class WantedCertificate {
    let pointer: UnsafeMutablePointer<gnutls_typed_vdata_st>
    let count: UInt32
    private let texts: [UnsafeMutablePointer<CChar>?]

    /// - Parameter name: a DNS name or an IP address. Nil accepts any.
    init(_ purpose: String, of name: String? = nil) {
        texts = [strdup(purpose)] + (name.map { [strdup($0)] } ?? [])
        count = UInt32(texts.count)
        pointer = .allocate(capacity: texts.count)
        for (index, kind) in [GNUTLS_DT_KEY_PURPOSE_OID, GNUTLS_DT_DNS_HOSTNAME].prefix(texts.count).enumerated() {
            let text = UnsafeMutableRawPointer(texts[index])?.assumingMemoryBound(to: UInt8.self)
            (pointer + index).initialize(to: gnutls_typed_vdata_st(type: kind, data: text, size: 0))
        }
    }

    deinit {
        pointer.deallocate()
        for text in texts { free(text) }
    }
}
