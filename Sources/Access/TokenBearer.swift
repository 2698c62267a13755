import PatinaStore
import Synchronization

/// Knows the named tokens of an agent.
package protocol TokenSource: Sendable {
    /// Whose token this is; nil when it is nobody's. For event loops: what a wrong one costs is one hash of it.
    func bearer(of token: String) -> TokenBearer?
}

/// Somebody who has shown a named token.
package struct TokenBearer: Sendable {
    package let rights: Rights
    /// Ends when the token is revoked, or loses a right.
    package let lease: TokenLease

    package init(_ rights: Rights, lease: TokenLease) {
        self.rights = rights
        self.lease = lease
    }
}

/// For how long that which a token was allowed may go on.
package final class TokenLease: Sendable {
    private struct State {
        var isOver = false
        /// One for each request under way, of which the servers bound the number.
        var watchers: [UInt64: @Sendable () -> Void] = [:]
        var next: UInt64 = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// Has `body` called when the lease ends, on the thread that ends it; at once when it is over.
    ///
    /// - Returns: what has `body` forgotten.
    package func watch(_ body: @escaping @Sendable () -> Void) -> @Sendable () -> Void {
        let number = state.withLock { state -> UInt64? in
            guard !state.isOver else { return nil }
            state.next += 1
            state.watchers[state.next] = body
            return state.next
        }
        guard let number else {
            body()
            return {}
        }
        return { [self] in _ = state.withLock { $0.watchers.removeValue(forKey: number) } }
    }

    package func end() {
        let watchers = state.withLock { state in
            defer { state = State(isOver: true) }
            return Array(state.watchers.values)
        }
        for body in watchers { body() }
    }

    /// How many wait for its end.
    package var watcherCount: Int { state.withLock { $0.watchers.count } }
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
