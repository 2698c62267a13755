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

// MARK: Between store and node
//
// A program with an engine of its own hands these on without looking, so they cannot travel beside the enums.

extension StoreResult {
    /// The answer to an audit: a chunk of nobody's.
    package static func audited(_ result: AuditResult) -> StoreResult {
        var writer = ByteWriter()
        writer.write(result)
        return ofNobody(writer.bytes)
    }

    /// The answer to a `CopyTask`: the same.
    package static func copied(_ result: CopyResult) -> StoreResult {
        var writer = ByteWriter()
        writer.write(copyResult: result)
        return ofNobody(writer.bytes)
    }

    private static func ofNobody(_ body: [UInt8]) -> StoreResult {
        guard let id = ChunkID(actor: ActorID(high: 0, low: 0), version: 1, sequences: 0...0, lastSequence: 0) else {
            preconditionFailure("version 1 has a sequence number 0")
        }
        return .read(chunks: [Chunk(id: id, timestamp: HybridTimestamp(ntp64: 0), body: body)], empties: [], remaining: [])
    }

    /// What the store answered to an audit; nil when it failed.
    package var audit: AuditResult? {
        var reader = bodyOfNobody
        return try? reader?.readAuditResult()
    }

    /// What the store answered to a `CopyTask`; nil when it failed.
    package var copy: CopyResult? {
        var reader = bodyOfNobody
        return try? reader?.readCopyResult()
    }

    private var bodyOfNobody: ByteReader? {
        guard case .read(let chunks, _, _) = self, let chunk = chunks.first, chunk.id.actor == ActorID(high: 0, low: 0) else { return nil }
        return ByteReader(chunk.body)
    }
}

extension LedgerChange {
    /// The store has another schema, and may take what it refused: a change of nothing.
    package static let schemaChanged = LedgerChange.completed(ActorID(high: 0, low: 0), versions: 0...0)
}
