import PatinaStore

/// Knows the named tokens of an agent.
package protocol TokenSource: Sendable {
    /// Whose token this is; nil when it is nobody's. For event loops: what a wrong one costs is one hash of it.
    func bearer(of token: String) -> TokenBearer?

    /// Returns the stored SCRAM verifier and the identity of the token with this name, or nil if there is none.
    func credential(named name: String) -> (verifier: ScramVerifier, bearer: TokenBearer)?
}

/// Somebody who has shown a named token.
package struct TokenBearer: Sendable {
    package typealias Watch = @Sendable (@escaping @Sendable () -> Void) -> @Sendable () -> Void

    package let rights: Rights
    /// Has something called when the token is revoked or loses a right, at once if it has; returns what has that forgotten.
    package let watch: Watch

    package init(_ rights: Rights, watch: @escaping Watch) {
        self.rights = rights
        self.watch = watch
    }
}

extension Rights.Tables {
    /// Of names in any order and case; `*` stands for all.
    package init(listing names: [String]) { self = names.contains("*") ? .all : .named(Set(names.map(Self.lowered)).sorted()) }

    /// As `init(listing:)` takes them.
    package var listing: [String] { if case .named(let names) = self { names } else { ["*"] } }

    package func covers(table: String) -> Bool {
        guard case .named(let names) = self else { return true }
        let wanted = Self.lowered(table)
        // Texts that are equal for Swift may be two names for SQLite.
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
    /// Whether these allow all that the others do.
    package func covers(_ other: Rights) -> Bool {
        read.covers(other.read) && write.covers(other.write) && follow.covers(other.follow) && (administers || !other.administers)
    }
}
