import PatinaProtocol
import PatinaStore

/// Looks up an agent's named tokens.
package protocol TokenSource: Sendable {
    /// Returns the token's identity, or nil if the token is invalid. An invalid token costs only one hash, so event loops may call this.
    func bearer(of token: String) -> TokenBearer?

    /// The verifier whose salt a SCRAM exchange offers for the token with this name, or nil if there is no such token.
    func scramVerifier(named name: String) -> ScramVerifier?

    /// Returns the identity of the first valid secret of this name for whose verifier `isProved` returns true.
    func bearer(named name: String, where isProved: (ScramVerifier) -> Bool) -> TokenBearer?

    /// Why `bearer(of:)` has not accepted a token.
    func rejection(of token: String) -> TokenRejection

    /// False until the source has its first token, and true from then on.
    var hasHadTokens: Bool { get }
}

extension TokenSource {
    package func rejection(of token: String) -> TokenRejection { .invalid }
    package var hasHadTokens: Bool { true }
}

/// Why a token was not accepted.
package enum TokenRejection: Hashable, Sendable {
    case invalid
    /// The secret is right, but it has expired or a rotation has replaced it.
    case expired
    /// It may be a cluster token that this node has not received yet, so the client should retry.
    case unknownYet
}

extension MemberFeatures {
    /// The member's HTTP API accepts any client, and its configuration does not say that this is intended.
    package static let openAPI = MemberFeatures(rawValue: 1 << 20)
}

/// A client that has presented a valid named token.
package struct TokenBearer: Sendable {
    package typealias Watch = @Sendable (@escaping @Sendable () -> Void) -> @Sendable () -> Void
    package typealias Delay = @Sendable (@escaping @Sendable () -> Void) -> Bool

    package let rights: Rights
    /// Registers a callback for when the token expires, is revoked or loses a right. If that has already happened, the callback runs at
    /// once. Returns a function that unregisters it.
    package let watch: Watch
    /// Returns true if the request must wait, because the host has just started and may have missed the token's revocation. The callback
    /// then runs later, on any thread, and must authenticate the request again.
    package let delay: Delay

    package init(_ rights: Rights, delay: @escaping Delay = { _ in false }, watch: @escaping Watch) {
        self.rights = rights
        self.delay = delay
        self.watch = watch
    }
}

extension Rights.Tables {
    /// Accepts names in any order and case. `*` stands for all tables.
    package init(listing names: [String]) { self = names.contains("*") ? .all : .named(BytewiseSet(names.map(Self.lowered)).sorted()) }

    /// The inverse of `init(listing:)`.
    package var listing: [String] { if case .named(let names) = self { names } else { ["*"] } }

    package func covers(table: String) -> Bool {
        guard case .named(let names) = self else { return true }
        let wanted = Self.lowered(table)
        // Compare bytes: strings that are equal in Swift can be different names in SQLite.
        return names.contains { $0.utf8.elementsEqual(wanted.utf8) }
    }

    fileprivate func covers(_ other: Self) -> Bool {
        guard case .named(let names) = other else { return self == .all }
        return names.allSatisfy { covers(table: $0) }
    }

    private static func lowered(_ name: String) -> String {
        String(decoding: name.utf8.map { 0x41...0x5A ~= $0 ? $0 | 0x20 : $0 }, as: UTF8.self)
    }
}

extension Rights {
    /// Whether these rights include all of `other`.
    package func covers(_ other: Rights) -> Bool {
        read.covers(other.read) && write.covers(other.write) && follow.covers(other.follow) && (administers || !other.administers)
            && (changesSchema || !other.changesSchema)
    }
}
