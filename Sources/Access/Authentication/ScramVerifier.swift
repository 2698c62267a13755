import PatinaJSON

/// The stored form of a password for SCRAM-SHA-256 (RFC 5802, RFC 7677). Its text format is that of PostgreSQL's `pg_authid` (RFC 5803):
/// `SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey`, with the last three fields in Base64.
package struct ScramVerifier: Hashable, Sendable, CustomStringConvertible {
    /// PostgreSQL's default, and the lowest count that all of its clients accept.
    package static let defaultIterations: UInt32 = 4_096
    private static let mechanism = "SCRAM-SHA-256"

    package let iterations: UInt32
    package let salt: [UInt8]
    package let storedKey: [UInt8]
    package let serverKey: [UInt8]

    /// Runs PBKDF2, so it is deliberately slow.
    ///
    /// - Parameter password: the password after SASLprep, which leaves printable ASCII unchanged.
    package init(password: [UInt8], salt: [UInt8], iterations: UInt32 = defaultIterations) {
        let salted = Crypto.pbkdf2(password, salt: salt, iterations: iterations)
        self.iterations = iterations
        self.salt = salt
        storedKey = Crypto.sha256(Crypto.hmac(Array("Client Key".utf8), key: salted))
        serverKey = Crypto.hmac(Array("Server Key".utf8), key: salted)
    }

    /// Nil for anything that `description` would not write.
    package init?(_ text: String) {
        let parts = text.split(omittingEmptySubsequences: false) { $0 == "$" || $0 == ":" }
        guard parts.count == 5, let iterations = UInt32(parts[1]), iterations > 0, let salt = Base64.decoded(Array(parts[2].utf8)),
            let storedKey = Base64.decoded(Array(parts[3].utf8)), let serverKey = Base64.decoded(Array(parts[4].utf8)), !salt.isEmpty,
            storedKey.count == Crypto.bytes, serverKey.count == Crypto.bytes
        else { return nil }
        (self.iterations, self.salt, self.storedKey, self.serverKey) = (iterations, salt, storedKey, serverKey)
        guard description == text else { return nil }
    }

    package var description: String {
        "\(Self.mechanism)$\(iterations):\(Base64.text(salt))$\(Base64.text(storedKey)):\(Base64.text(serverKey))"
    }

    /// Checks a plaintext password. Runs PBKDF2, so it is deliberately slow.
    package func accepts(_ password: [UInt8]) -> Bool {
        let other = ScramVerifier(password: password, salt: salt, iterations: iterations)
        return Crypto.constantTimeEqual(other.storedKey + other.serverKey, storedKey + serverKey)
    }

    /// Checks a client's proof (RFC 5802, section 3). Returns the signature for the server's final message, or nil if the proof is wrong.
    package func serverSignature(forProof proof: [UInt8], authMessage: [UInt8]) -> [UInt8]? {
        guard proof.count == Crypto.bytes else { return nil }
        let clientKey = zip(proof, Crypto.hmac(authMessage, key: storedKey)).map { $0 ^ $1 }
        return Crypto.constantTimeEqual(Crypto.sha256(clientKey), storedKey) ? Crypto.hmac(authMessage, key: serverKey) : nil
    }
}
