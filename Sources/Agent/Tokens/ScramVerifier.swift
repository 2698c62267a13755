import CGnuTLS
import PatinaJSON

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
        guard parts.count == 5, let iterations = UInt32(parts[1]), iterations > 0, let salt = Base64.decoded(Array(parts[2].utf8)),
            let storedKey = Base64.decoded(Array(parts[3].utf8)), let serverKey = Base64.decoded(Array(parts[4].utf8)), !salt.isEmpty,
            storedKey.count == Digests.bytes, serverKey.count == Digests.bytes
        else { return nil }
        (self.iterations, self.salt, self.storedKey, self.serverKey) = (iterations, salt, storedKey, serverKey)
        guard description == text else { return nil }
    }

    var description: String {
        "\(Self.mechanism)$\(iterations):\(Base64.text(salt))$\(Base64.text(storedKey)):\(Base64.text(serverKey))"
    }

    /// Takes as long as the iterations do.
    func accepts(_ password: [UInt8]) -> Bool {
        let other = ScramVerifier(password: password, salt: salt, iterations: iterations)
        return Digests.areEqual(other.storedKey + other.serverKey, storedKey + serverKey)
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
