/// The store operations that are out, by token.
struct StoreOperations: Sendable {
    enum Purpose: Hashable, Sendable {
        case apply
        case read(SessionID)
        /// For the audit, which numbers its questions.
        case audit(UInt64)
        /// For a peer's audit.
        case examine(SessionID)
        indirect case copy(CopyPurpose)
        case saveMembers([MemberRecord])
    }

    private var next: UInt64 = 0
    /// Apply operations, served sessions and one list of members: a handful.
    private var out: [(token: StoreToken, purpose: Purpose)] = []

    var count: Int { out.count }

    /// A new token.
    mutating func give(_ purpose: Purpose) -> StoreToken {
        let token = StoreToken(next)
        next += 1
        out.append((token, purpose))
        return token
    }

    /// Removes the task that a reply belongs to, and returns its purpose.
    mutating func take(_ token: StoreToken) -> Purpose { out.remove(at: index(of: token)).purpose }

    func kind(of token: StoreToken) -> StoreTask.Kind {
        switch out[index(of: token)].purpose {
        case .apply: .apply
        case .read: .read
        case .audit, .examine: .audit
        case .copy: .snapshot
        case .saveMembers: .saveMembers
        }
    }

    private func index(of token: StoreToken) -> Int {
        guard let index = out.firstIndex(where: { $0.token == token }) else {
            preconditionFailure("the store answers each operation once: token \(token.number) is not out")
        }
        return index
    }
}
