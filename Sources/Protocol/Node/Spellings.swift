// How words that came later are spelled in the public enums, whose cases are fixed because programs switch over all of them. Each spelling
// is a value that means nothing otherwise. Only this file knows them.

// MARK: Errands, for other programs and in event logs

extension Event {
    /// Somebody wants all rows to be compared with those of other members, now; `NodeStatus.audit` tells what comes of it.
    public static let auditWanted = Event.storeChanged([])

    /// Others reach this node at another address from now on: it tells them, and joins again from there.
    public static func addressChanged(_ address: Address) -> Event { .sessionOpened(SessionID(.node, .max), from: address) }

    package init(_ errand: Errand) {
        switch errand {
        case .audit: self = .auditWanted
        case .move(let address): self = .addressChanged(address)
        case .condition(let bytes): self = .sessionReceived(SessionID(.node, .max), bytes: bytes)
        case .askForLags: self = .sessionFinished(SessionID(.node, .max))
        case .passOnConditions: self = .deadlinePassed(.conditionsDue)
        }
    }

    /// Nil when the event is what it says.
    @inline(__always)
    package var errand: Errand? {
        switch self {
        case .storeChanged(let changes) where changes.isEmpty: .audit
        case .sessionOpened(let session, let address) where session.initiator == .node: .move(to: address)
        case .sessionReceived(let session, let bytes) where session.number == .max && session.initiator == .node: .condition(bytes)
        case .sessionFinished(let session) where session.number == .max && session.initiator == .node: .askForLags
        case .deadlinePassed(.sync(.request(let session))) where session.initiator == .peer: .passOnConditions
        default: nil
        }
    }
}

extension Timer {
    /// News of conditions has waited long enough: a request in a session in which this node makes none.
    static let conditionsDue = Timer.sync(.request(SessionID(.peer, .max)))
}
