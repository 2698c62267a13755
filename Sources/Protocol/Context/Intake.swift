/// The queue of chunks before the store: what is waiting, and what the store has in hand.
///
/// A chunk is *pending* from the moment it is taken until the store has answered. Then it is known to the ledger, or it is
/// nowhere: a chunk that was refused, or whose operation failed, leaves no trace here, so that its next copy is taken again.
struct Intake: Sendable {
    enum Verdict: Hashable, Sendable {
        case taken
        /// The same chunk is pending already.
        case pending
        /// A bound was reached; the chunk is dropped.
        case full(Measurement.Bound)
    }

    /// What one store operation holds.
    struct Batch: Hashable, Sendable {
        var token: StoreToken
        var chunks: [ChunkID]
        var bytes: Int
        /// What came for one transaction is not counted among the waiting: it was counted where it was kept.
        var isTogether = false
        var empties: [EmptyVersions] = []
    }

    /// Chunks for one transaction.
    private struct Group: Sendable {
        var chunks: [Chunk]
        var empties: [EmptyVersions]
        /// `taken` before them: what was taken earlier goes first.
        var position: UInt64
    }

    private let limits: Limits
    private var waiting = Queue<Chunk>()
    private var groups = Queue<Group>()
    private var pending: Set<ChunkID> = []
    /// Those of `pending` that came for one transaction.
    private(set) var together = 0
    /// How many chunks the store was ever given.
    private var given: UInt64 = 0
    /// One or very few.
    private var inHand: [Batch] = []
    /// Body bytes of everything pending.
    private(set) var bytes = 0
    /// How many chunks were ever taken, and how many of them the store has answered for. Both only grow, and the queue is in
    /// order: what was taken before `taken` stood at some number is answered for when `answeredFor` gets there.
    private(set) var taken: UInt64 = 0
    private(set) var answeredFor: UInt64 = 0

    init(limits: Limits) { self.limits = limits }

    /// Chunks that wait or are in the store's hands.
    var count: Int { pending.count }
    /// Operations that the store has not answered.
    var operations: Int { inHand.count }
    var hasWaiting: Bool { !waiting.isEmpty || !groups.isEmpty }
    /// Something that came for one transaction waits, or is in the store's hands.
    var hasGroups: Bool { !groups.isEmpty || inHand.contains(where: \.isTogether) }
    func contains(_ id: ChunkID) -> Bool { !pending.isEmpty && pending.contains(id) }

    /// Chunks that wait, and the changes in them. A chunk that sync brought may lack some of its range; each takes a byte at least.
    var queued: (chunks: Int, changes: UInt64) {
        var (chunks, changes): (Int, UInt64) = (0, 0)
        func add(_ chunk: Chunk) {
            chunks += 1
            changes += min(chunk.id.sequences.upperBound - chunk.id.sequences.lowerBound, UInt64(chunk.body.count)) + 1
        }
        for chunk in waiting { add(chunk) }
        for group in groups { for chunk in group.chunks { add(chunk) } }
        return (chunks, changes)
    }

    mutating func offer(_ chunk: Chunk) -> Verdict {
        guard pending.count - together < limits.pendingChunks else { return contains(chunk.id) ? .pending : .full(.pendingChunks) }
        // A chunk larger than the bound is taken when it is alone, or it would never be.
        guard bytes + chunk.body.count <= limits.pendingBytes || bytes == 0 else {
            return contains(chunk.id) ? .pending : .full(.pendingBytes)
        }
        guard pending.insert(chunk.id).inserted else { return .pending }
        bytes += chunk.body.count
        waiting.append(chunk)
        taken += 1
        return .taken
    }

    /// Takes chunks for one transaction, and versions that are empty with them; those that are pending already are left out.
    mutating func offerTogether(_ chunks: [Chunk], _ empties: [EmptyVersions]) {
        let position = taken
        let news = chunks.filter { pending.insert($0.id).inserted }
        guard !news.isEmpty || !empties.isEmpty else { return }
        together += news.count
        taken += UInt64(news.count)
        groups.append(Group(chunks: news, empties: empties, position: position))
    }

    /// The next operation for the store, of at most `limit` chunks, or nil when nothing waits.
    mutating func nextOperation(token: StoreToken, limit: Int = .max) -> StoreOperation? {
        guard hasWaiting else { return nil }
        var limit = max(1, min(limit, limits.applyBatchChunks))
        if let group = groups.first {
            if group.position == given, let group = groups.popFirst() {
                given += UInt64(group.chunks.count)
                inHand.append(Batch(token: token, chunks: group.chunks.map(\.id), bytes: 0, isTogether: true, empties: group.empties))
                return .apply(chunks: group.chunks, empties: group.empties)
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

    /// The store has answered, whatever it said: nothing of the batch is pending any more. Nil when the token is not of an apply operation.
    mutating func answered(_ token: StoreToken) -> Batch? {
        guard let index = inHand.firstIndex(where: { $0.token == token }) else { return nil }
        let batch = inHand.remove(at: index)
        for id in batch.chunks {
            guard pending.remove(id) != nil else { preconditionFailure("a chunk in the store's hands is pending") }
        }
        bytes -= batch.bytes
        if batch.isTogether { together -= batch.chunks.count }
        answeredFor += UInt64(batch.chunks.count)
        return batch
    }

    func checkInvariants() {
        let inHandChunks = inHand.reduce(0) { $0 + $1.chunks.count }
        let grouped = groups.reduce(0) { $0 + $1.chunks.count }
        precondition(pending.count == waiting.count + grouped + inHandChunks, "what is pending waits or is in the store's hands")
        precondition(pending.count - together <= limits.pendingChunks, "pending chunks are within their bound")
        precondition(!pending.isEmpty || bytes == 0, "nothing pending has no bytes")
        precondition(taken - answeredFor == UInt64(pending.count), "every chunk that was taken and not answered for is pending")
        precondition(bytes >= 0, "pending bytes are counted once")
    }
}
