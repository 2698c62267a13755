/// Turns a client's credentials into a `Principal`. Every listener authenticates through this type.
///
/// No method blocks, so event loops may call them.
package struct Authenticator: Sendable {
    private let sharedToken: [UInt8]?
    private let namedTokens: (any TokenSource)?

    /// - Parameters:
    ///   - sharedToken: the token that grants every right.
    ///   - namedTokens: tokens with rights of their own. If this is set, a token is required even while the source is empty.
    package init(sharedToken: String? = nil, namedTokens: (any TokenSource)? = nil) {
        self.sharedToken = sharedToken.map { Array($0.utf8) }
        self.namedTokens = namedTokens
    }

    /// True if no token is required.
    package var isOpen: Bool { sharedToken == nil && namedTokens == nil }

    /// While this is false, no request can have been accepted with a named token, so none needs a second check.
    package var hasHadNamedTokens: Bool { namedTokens?.hasHadTokens ?? false }

    // MARK: Bearer tokens

    /// Extracts the token from an HTTP `Authorization` header. Returns nil for another scheme or an empty token.
    package static func bearerToken(in header: String) -> Substring? {
        let parts = header.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].lowercased() == "bearer" else { return nil }
        let token = parts[1].drop { $0 == " " }
        return token.isEmpty ? nil : token
    }

    /// Returns nil if a token is required and this one is missing or wrong.
    package func authenticate(token: Substring?) -> Principal? {
        if isOpen { return .anonymous }
        guard let token else { return nil }
        if let sharedToken, Crypto.constantTimeEqual(token.utf8, sharedToken) { return .sharedToken }
        return namedTokens?.bearer(of: String(token)).map { .named($0) }
    }

    /// Why `authenticate(token:)` has returned nil.
    package func rejection(of token: Substring?) -> TokenRejection { token.flatMap { namedTokens?.rejection(of: String($0)) } ?? .invalid }

    // MARK: SCRAM

    /// Returns the parameters of SCRAM's first server message. The user is the name of a token, and the password is the whole token.
    package func scramParameters(user: String) -> (salt: [UInt8], iterations: UInt32)? {
        namedTokens?.scramVerifier(named: user).map { ($0.salt, $0.iterations) }
    }

    /// Checks the client's proof of a SCRAM exchange. Returns nil if the user is unknown or the proof is wrong.
    ///
    /// - Parameter authMessage: the `AuthMessage` of RFC 5802.
    package func authenticate(user: String, proof: [UInt8], authMessage: [UInt8]) -> (principal: Principal, serverSignature: [UInt8])? {
        var signature: [UInt8]?
        let bearer = namedTokens?.bearer(named: user) { verifier in
            signature = verifier.serverSignature(forProof: proof, authMessage: authMessage)
            return signature != nil
        }
        guard let bearer, let signature else { return nil }
        return (.named(bearer), signature)
    }
}
