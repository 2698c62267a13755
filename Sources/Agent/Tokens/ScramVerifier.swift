import CGnuTLS

/// What is kept of a password for SCRAM-SHA-256 (RFC 5802, RFC 7677), written as PostgreSQL does in `pg_authid` (RFC 5803):
/// `SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey`, the last three in Base64.
struct ScramVerifier: Hashable, Sendable, CustomStringConvertible {
    /// PostgreSQL's default, and the least that all of its clients take.
    static let usualIterations: UInt32 = 4_096
    private static let mechanism = "SCRAM-SHA-256"

    let iterations: UInt32
    let salt: [UInt8]
    let storedKey: [UInt8]
    let serverKey: [UInt8]

    /// Takes as long as the iterations do.
    ///
    /// - Parameter password: as SASLprep leaves it, which changes no printable ASCII.
    init(password: [UInt8], salt: [UInt8], iterations: UInt32 = usualIterations) {
        let salted = Digests.stretched(password, salt: salt, iterations: iterations)
        self.iterations = iterations
        self.salt = salt
        storedKey = Digests.hash(Digests.keyed(Array("Client Key".utf8), by: salted))
        serverKey = Digests.keyed(Array("Server Key".utf8), by: salted)
    }

    /// Nil for anything that `description` would not write.
    init?(_ text: String) {
        let parts = text.split(omittingEmptySubsequences: false) { $0 == "$" || $0 == ":" }
        guard parts.count == 5, let iterations = UInt32(parts[1]), iterations > 0, let salt = Self.decoded(parts[2]),
            let storedKey = Self.decoded(parts[3]), let serverKey = Self.decoded(parts[4]), !salt.isEmpty,
            storedKey.count == Digests.bytes, serverKey.count == Digests.bytes
        else { return nil }
        (self.iterations, self.salt, self.storedKey, self.serverKey) = (iterations, salt, storedKey, serverKey)
        guard description == text else { return nil }
    }

    var description: String {
        "\(Self.mechanism)$\(iterations):\(Self.encoded(salt))$\(Self.encoded(storedKey)):\(Self.encoded(serverKey))"
    }

    /// Takes as long as the iterations do.
    func accepts(_ password: [UInt8]) -> Bool {
        let other = ScramVerifier(password: password, salt: salt, iterations: iterations)
        return Digests.areEqual(other.storedKey + other.serverKey, storedKey + serverKey)
    }

    // MARK: Base64

    private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)

    static func encoded(_ bytes: [UInt8]) -> String {
        var text: [UInt8] = []
        for start in stride(from: 0, to: bytes.count, by: 3) {
            let group = bytes[start..<min(start + 3, bytes.count)]
            let bits = group.reduce(0) { $0 << 8 | Int($1) } << (8 * (3 - group.count))
            for place in 0..<4 { text.append(place <= group.count ? alphabet[(bits >> (18 - 6 * place)) & 63] : UInt8(ascii: "=")) }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Does not look at the padding.
    static func decoded(_ text: Substring) -> [UInt8]? {
        var (bytes, bits, count) = ([UInt8](), 0, 0)
        for letter in text.utf8 where letter != UInt8(ascii: "=") {
            guard let value = alphabet.firstIndex(of: letter) else { return nil }
            (bits, count) = ((bits << 6 | value) & 0xFFFF, count + 6)
            guard count >= 8 else { continue }
            count -= 8
            bytes.append(UInt8(truncatingIfNeeded: bits >> count))
        }
        return bytes
    }
}

/// SHA-256, and what is made of it.
enum Digests {
    static let bytes = 32

    static func hash(_ message: [UInt8]) -> [UInt8] { digest { gnutls_hash_fast(GNUTLS_DIG_SHA256, message, message.count, $0) } }

    /// HMAC
    static func keyed(_ message: [UInt8], by key: [UInt8]) -> [UInt8] {
        digest { gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, key.count, message, message.count, $0) }
    }

    /// PBKDF2
    static func stretched(_ password: [UInt8], salt: [UInt8], iterations: UInt32) -> [UInt8] {
        var (password, salt) = (password, salt)
        return password.withUnsafeMutableBufferPointer { password in
            salt.withUnsafeMutableBufferPointer { salt in
                var key = gnutls_datum_t(data: password.baseAddress, size: UInt32(password.count))
                var spice = gnutls_datum_t(data: salt.baseAddress, size: UInt32(salt.count))
                return digest { gnutls_pbkdf2(GNUTLS_MAC_SHA256, &key, &spice, iterations, $0, bytes) }
            }
        }
    }

    /// Takes the same time wherever the difference is.
    static func areEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        left.count == right.count && gnutls_memcmp(left, right, left.count) == 0
    }

    private static func digest(_ fill: (UnsafeMutableRawPointer?) -> CInt) -> [UInt8] {
        var result = [UInt8](repeating: 0, count: bytes)
        let code = result.withUnsafeMutableBytes { fill($0.baseAddress) }
        precondition(code == 0, "GnuTLS has no SHA-256 (error \(code)), without which no node can speak to another either")
        return result
    }
}
