/// The queue of received chunks in front of the store, including the batches that the store is working on.
///
/// A chunk is *pending* from the moment it is accepted until the store responds. After that it is either in the ledger or nowhere: a
/// refused or failed chunk leaves no trace here, so it is accepted again the next time it arrives.
struct ApplyQueue: Sendable {
    enum Verdict: Hashable, Sendable {
        case taken
        /// The same chunk is already pending.
        case pending
        /// A limit was reached, and the chunk is dropped.
        case full(Measurement.Bound)
    }

    /// The content of one store operation.
    struct Batch: Hashable, Sendable {
        var token: StoreToken
        var chunks: [ChunkID]
        var bytes: Int
        /// The batch is a group for one transaction. Groups do not count against this queue's limits, because `CatchUp` has limited them.
        var isTogether = false
        var empties: [EmptyVersions] = []
    }

    /// Chunks that must be merged in one transaction.
    private struct Group: Sendable {
        var content: VersionGroup
        /// The value of `taken` before the group was added. Earlier chunks go first.
        var position: UInt64
    }

    private let limits: Limits
    private var waiting = Queue<Chunk>()
    private var groups = Queue<Group>()
    private var pending: Set<ChunkID> = []
    /// The number of pending chunks that belong to groups.
    private(set) var together = 0
    /// The total number of chunks given to the store.
    private var given: UInt64 = 0
    /// The batches that the store is working on; usually one.
    private var inHand: [Batch] = []
    /// The body bytes of the pending chunks.
    private(set) var bytes = 0
    /// The total number of chunks accepted, and of those that the store has responded to. The queue is FIFO, so once `answeredFor` reaches
    /// an earlier value of `taken`, all chunks accepted up to then have been processed.
    private(set) var taken: UInt64 = 0
    private(set) var answeredFor: UInt64 = 0

    init(limits: Limits) { self.limits = limits }

    /// The number of pending chunks.
    var count: Int { pending.count }
    /// The number of operations that the store has not responded to.
    var operations: Int { inHand.count }
    var hasWaiting: Bool { !waiting.isEmpty || !groups.isEmpty }
    /// True if a group is queued or being stored.
    var hasGroups: Bool { !groups.isEmpty || inHand.contains(where: \.isTogether) }
    func contains(_ id: ChunkID) -> Bool { !pending.isEmpty && pending.contains(id) }

    /// The number of queued chunks, and an estimate of the changes in them. A chunk from sync may lack part of its range, but each change
    /// takes at least one byte.
    var queued: (chunks: Int, changes: UInt64) {
        var (chunks, changes): (Int, UInt64) = (0, 0)
        func add(_ chunk: Chunk) {
            chunks += 1
            changes += min(chunk.id.sequences.upperBound - chunk.id.sequences.lowerBound, UInt64(chunk.body.count)) + 1
        }
        for chunk in waiting { add(chunk) }
        for group in groups { for chunk in group.content.chunks { add(chunk) } }
        return (chunks, changes)
    }

    mutating func offer(_ chunk: Chunk) -> Verdict {
        guard pending.count - together < limits.pendingChunks else { return contains(chunk.id) ? .pending : .full(.pendingChunks) }
        // A chunk larger than the limit is accepted into an empty queue; otherwise it could never be stored.
        guard bytes + chunk.body.count <= limits.pendingBytes || bytes == 0 else {
            return contains(chunk.id) ? .pending : .full(.pendingBytes)
        }
        guard pending.insert(chunk.id).inserted else { return .pending }
        bytes += chunk.body.count
        waiting.append(chunk)
        taken += 1
        return .taken
    }

    /// Queues chunks and empty versions for one transaction, leaving out chunks that are already pending.
    mutating func offerTogether(_ chunks: [Chunk], _ empties: [EmptyVersions], required: VersionSets = VersionSets()) {
        let position = taken
        let added = chunks.filter { pending.insert($0.id).inserted }
        guard !added.isEmpty || !empties.isEmpty else { return }
        together += added.count
        taken += UInt64(added.count)
        groups.append(Group(content: VersionGroup(chunks: added, empties: empties, required: required), position: position))
    }

    /// The next operation for the store, with at most `limit` chunks; nil if the queue is empty.
    mutating func nextOperation(token: StoreToken, limit: Int = .max) -> StoreOperation? {
        guard hasWaiting else { return nil }
        var limit = max(1, min(limit, limits.applyBatchChunks))
        if let group = groups.first {
            if group.position == given, let group = groups.popFirst()?.content {
                given += UInt64(group.chunks.count)
                inHand.append(Batch(token: token, chunks: group.chunks.map(\.id), bytes: 0, isTogether: true, empties: group.empties))
                return group.operation
            }
            limit = min(limit, Int(group.position - given))
        }
        var chunks: [Chunk] = []
        var batch = Batch(token: token, chunks: [], bytes: 0)
        chunks.reserveCapacity(min(waiting.count, limit))
        batch.chunks.reserveCapacity(min(waiting.count, limit))
        while chunks.count < limit, let chunk = waiting.popFirst() {
            batch.chunks.append(chunk.id)
            batch.bytes += chunk.body.count
            chunks.append(chunk)
        }
        given += UInt64(chunks.count)
        inHand.append(batch)
        return .apply(chunks: chunks, empties: [])
    }

    /// Removes and returns a batch that the store has responded to, whatever the result. Nil if the token is not that of an apply
    /// operation.
    mutating func answered(_ token: StoreToken) -> Batch? {
        guard let index = inHand.firstIndex(where: { $0.token == token }) else { return nil }
        let batch = inHand.remove(at: index)
        for id in batch.chunks {
            guard pending.remove(id) != nil else { preconditionFailure("a chunk that the store is working on must be pending") }
        }
        bytes -= batch.bytes
        if batch.isTogether { together -= batch.chunks.count }
        answeredFor += UInt64(batch.chunks.count)
        return batch
    }

    func checkInvariants() {
        let inHandChunks = inHand.reduce(0) { $0 + $1.chunks.count }
        let grouped = groups.reduce(0) { $0 + $1.content.chunks.count }
        precondition(pending.count == waiting.count + grouped + inHandChunks, "every pending chunk must be queued or in a batch")
        precondition(pending.count - together <= limits.pendingChunks, "the number of pending chunks exceeds its limit")
        precondition(!pending.isEmpty || bytes == 0, "an empty queue must have no bytes")
        precondition(taken - answeredFor == UInt64(pending.count), "every accepted chunk without a response must be pending")
        precondition(bytes >= 0, "the pending byte count must not be negative")
    }
}
