/// The outstanding store operations by token, with the purpose of each, so that a result can be routed to its requester.
struct StoreOperations: Sendable {
    enum Purpose: Hashable, Sendable {
        case apply
        case read(SessionID)
        /// An audit task, with the audit's serial number for it.
        case audit(UInt64)
        /// For a peer's audit.
        case examine(SessionID)
        indirect case snapshot(SnapshotPurpose)
        case saveMembers([MemberRecord])
    }

    private var next: UInt64 = 0
    /// Only a handful: the apply operations, one read per served session, and one member list.
    private var out: [(token: StoreToken, purpose: Purpose)] = []

    var count: Int { out.count }

    /// Registers an operation and returns its token.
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
        case .snapshot: .snapshot
        case .saveMembers: .saveMembers
        }
    }

    private func index(of token: StoreToken) -> Int {
        guard let index = out.firstIndex(where: { $0.token == token }) else {
            preconditionFailure("the store must respond to each operation once: token \(token.number) is not outstanding")
        }
        return index
    }
}
