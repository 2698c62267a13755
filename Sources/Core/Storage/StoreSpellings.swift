// Values between store and node that the frozen public enums have no case for.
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
