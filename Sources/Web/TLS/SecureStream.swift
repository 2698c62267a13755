import CGnuTLS
import Glibc
import PatinaCore
import Synchronization

/// TLS on a connected socket, which stays its owner's. Waits only when the socket does.
///
/// One side of a connection may be read while another thread writes: the session has a lock, which is held for a few records at a time.
///
/// Unchecked because the compiler cannot see that `lock` guards the session.
final class SecureStream: @unchecked Sendable {
    /// Whom a server lets in.
    enum Clients: Hashable, Sendable {
        /// Nobody is asked for a certificate.
        case anybody
        /// Who shows a certificate must have it from the authority.
        case checked
        /// The same, and everybody must show one.
        case demanded
    }

    enum Role {
        case server(Clients)
        /// The name or IP address that the server's certificate must have, unless any certificate will do; what is spoken behind TLS; and
        /// whether the server may be as old as GnuTLS lets it be.
        case client(of: String, isVerified: Bool = true, speaks: String = "http/1.1", takesOldServers: Bool = false)
    }

    enum Greeting: Hashable {
        case done
        /// To be called again when the socket can be read, or written to.
        case wantsRead, wantsWrite
        /// The other side was told, if it can be.
        case failed(reason: String)
    }

    enum Reading: Hashable {
        /// So many have come; never 0.
        case bytes(Int)
        /// There is nothing yet.
        case nothing
        /// Nothing is read before `send` has got rid of what the socket did not take.
        case mustSend
        /// The other side has said all.
        case ended
        /// It does not accept this side, which it may say only now.
        case refused(reason: String)
        case failed(reason: String)
    }

    /// Bytes of a record at most.
    private static let recordBytes = 16 * 1_024
    /// Warnings that are passed over at the beginning.
    private static let warnings = 16

    let session: gnutls_session_t
    /// The session refers to them.
    private let credentials: StreamCredentials
    /// Clients may have to show a certificate, which is looked at once they have.
    private let looksAfterwards: Bool
    /// What the server's certificate must have. GnuTLS keeps the pointer.
    private let wanted: WantedCertificate?
    private let lock = Mutex(())
    /// The socket did not take all of the last record. Its bytes count as sent once it has.
    private var isHeldBack = false

    init(_ credentials: StreamCredentials, on descriptor: CInt, as role: Role) throws(TLSFault) {
        let isServer: Bool
        switch role {
        case .server(let clients):
            isServer = true
            looksAfterwards = clients != .anybody
            wanted = nil
        case .client(let name, let isVerified, _, _):
            isServer = false
            looksAfterwards = false
            wanted = isVerified ? WantedCertificate(GNUTLS_KP_TLS_WWW_SERVER, of: name) : nil
        }
        self.credentials = credentials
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
        gnutls_transport_set_int2(session, descriptor, descriptor)
        switch role {
        case .server(let clients):
            try offer(["h2", "http/1.1"])
            guard clients != .anybody else { break }
            gnutls_certificate_server_set_request(session, clients == .demanded ? GNUTLS_CERT_REQUIRE : GNUTLS_CERT_REQUEST)
        case .client(let name, _, let language, _):
            try offer([language])
            // Servers choose their certificate by names alone.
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

    /// Agrees with the other side, and is called until it has: then bytes may go to and fro.
    func greet() -> Greeting {
        lock.withLock { _ in
            for _ in 0..<Self.warnings {
                let result = gnutls_handshake(session)
                if result == GNUTLS_E_SUCCESS { return looksAfterwards ? look() : .done }
                if result == GNUTLS_E_AGAIN { return gnutls_record_get_direction(session) == 0 ? .wantsRead : .wantsWrite }
                guard gnutls_error_is_fatal(result) == 0 else {
                    gnutls_alert_send_appropriate(session, result)
                    return .failed(reason: reason(result))
                }
            }
            return .failed(reason: "it warns, and does not go on")
        }
    }

    func receive(into buffer: UnsafeMutableRawBufferPointer) -> Reading {
        lock.withLock { _ in
            // The other side may ask for new keys. GnuTLS then forgets how many of our bytes it holds back, and refuses to go on with them.
            if isHeldBack { return .mustSend }
            let result = gnutls_record_recv(session, buffer.baseAddress, buffer.count)
            if result > 0 { return .bytes(result) }
            if result == 0 { return .ended }
            let code = CInt(result)
            // A client that wants to agree anew is not answered, which it may take as it likes.
            guard gnutls_error_is_fatal(code) != 0 else { return .nothing }
            return code == GNUTLS_E_FATAL_ALERT_RECEIVED ? .refused(reason: reason(code)) : .failed(reason: reason(code))
        }
    }

    /// As `ByteTransport.send`. What was not taken must come again, as the first bytes of the next call.
    func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int {
        lock.withLock { _ in
            var taken = 0
            if isHeldBack {
                // The record is still in the session, which says how many of the caller's bytes were in it.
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

    /// Says that nothing more comes, unless the socket is full. What the other side still says can be read.
    func end() { lock.withLock { _ in _ = gnutls_bye(session, GNUTLS_SHUT_WR) } }

    // MARK: Under the lock

    private func isFull(_ result: Int) -> Bool { result == Int(GNUTLS_E_AGAIN) || result == Int(GNUTLS_E_INTERRUPTED) }

    /// Whether the certificate is good that the client has shown, if it has: signed by the authority, valid, and for clients.
    private func look() -> Greeting {
        var (count, status) = (UInt32(0), UInt32(0))
        guard let shown = gnutls_certificate_get_peers(session, &count), count > 0 else { return .done }
        // The command line of this host shows the server's own, whatever that is for.
        if let own = gnutls_certificate_get_ours(session), own.pointee.size == shown.pointee.size,
            memcmp(own.pointee.data, shown.pointee.data, Int(own.pointee.size)) == 0
        {
            return .done
        }
        let clients = WantedCertificate(GNUTLS_KP_TLS_WWW_CLIENT)
        let result = gnutls_certificate_verify_peers(session, clients.pointer, clients.count, &status)
        if result == 0, status == 0 { return .done }
        gnutls_alert_send(session, GNUTLS_AL_FATAL, GNUTLS_A_BAD_CERTIFICATE)
        return .failed(reason: result == 0 ? words(status) ?? "its certificate is refused" : tlsReason(result))
    }

    private func reason(_ code: CInt) -> String {
        switch code {
        case GNUTLS_E_FATAL_ALERT_RECEIVED:
            "the other side refused: " + (gnutls_alert_get_name(gnutls_alert_get(session)).map { String(cString: $0) } ?? "no reason")
        case GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR: words(gnutls_session_get_verify_cert_status(session)) ?? tlsReason(code)
        default: tlsReason(code)
        }
    }

    /// What is wrong with the other side's certificate, without a full stop.
    private func words(_ status: UInt32) -> String? {
        var text = gnutls_datum_t()
        guard gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0) == 0, let data = text.data else { return nil }
        defer { free(data) }
        let bytes = UnsafeBufferPointer(start: data, count: Int(text.size))
        let end = bytes.lastIndex { $0 > 0x20 && $0 != UInt8(ascii: ".") } ?? -1
        return String(decoding: Array(bytes[...end].split(separator: 0x20).joined(separator: [0x20])), as: UTF8.self)
    }
}

/// What the other side's certificate must have, as GnuTLS reads it: a purpose, and a name. It stays at its place.
private final class WantedCertificate {
    let pointer: UnsafeMutablePointer<gnutls_typed_vdata_st>
    let count: UInt32
    private let texts: [UnsafeMutablePointer<CChar>?]

    /// - Parameter name: a DNS name or an IP address; nil: any.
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
