/// The chunks that were announced to this node and have not arrived, with the peers to request them from and the deadlines.
///
/// The node waits `graftDelay` for the pushed copy, then asks the announcers one by one, `graftTimeout` apart. When no announcer is left,
/// the chunk is dropped from this list. Sync compares ledgers, so it finds the chunk on its own.
struct MissingChunks: Sendable {
    private struct Entry: Sendable {
        /// Distinct, in the order of their announcements.
        var announcers: [Address]
        var asked = 0
        /// The current deadline. Queue items with another deadline are stale.
        var deadline: Instant
    }

    /// The actions for the chunks whose deadline has passed.
    struct Due {
        /// The peer to ask for each chunk, in deadline order.
        var grafts: [(Address, ChunkID)] = []
        /// The number of chunks that are left to sync.
        var abandoned = 0
    }

    private let configuration: BroadcastConfiguration
    private let limit: Int
    private var entries: [ChunkID: Entry] = [:]
    // Each of the two delays has its own queue, which keeps each queue in deadline order.
    private var waiting = Queue<(deadline: Instant, id: ChunkID)>()
    private var asked = Queue<(deadline: Instant, id: ChunkID)>()

    init(configuration: BroadcastConfiguration, limit: Int) {
        self.configuration = configuration
        self.limit = limit
    }

    var count: Int { entries.count }
    /// The earliest deadline, including stale ones; nil if there is none.
    var nextDeadline: Instant? {
        switch (waiting.first?.deadline, asked.first?.deadline) {
        case (let left?, let right?): min(left, right)
        case (let left, let right): left ?? right
        }
    }

    /// Records an announcement. Returns false if it was dropped because of the limit.
    ///
    /// - Parameter delay: a shorter wait than `graftDelay`. It does not end before waits that began earlier.
    mutating func announced(_ id: ChunkID, by announcer: Address, now: Instant, delay: Duration? = nil) -> Bool {
        if let known = entries[id] {
            if known.announcers.count < configuration.graftAttempts, !known.announcers.contains(announcer) {
                entries[id]?.announcers.append(announcer)
            }
            return true
        }
        // The stale deadlines of chunks that have arrived also take memory.
        guard entries.count < limit, waiting.count < 4 * limit else { return false }
        let deadline = now + min(delay ?? configuration.graftDelay, configuration.graftDelay)
        entries[id] = Entry(announcers: [announcer], deadline: deadline)
        waiting.append((deadline, id))
        return true
    }

    /// Stops waiting for a chunk.
    mutating func resolve(_ id: ChunkID) {
        // The dictionary is nearly always empty, and then the hash need not be computed.
        if !entries.isEmpty { entries.removeValue(forKey: id) }
    }

    /// Advances every chunk whose deadline has passed to its next announcer, and drops those that have arrived another way.
    mutating func due(now: Instant, isKnown: (ChunkID) -> Bool) -> Due {
        var result = Due()
        while let item = popDue(now: now) {
            guard var entry = entries[item.id], entry.deadline == item.deadline else { continue }
            if isKnown(item.id) {
                entries.removeValue(forKey: item.id)
            } else if entry.asked < entry.announcers.count {
                result.grafts.append((entry.announcers[entry.asked], item.id))
                entry.asked += 1
                entry.deadline = now + configuration.graftTimeout
                entries[item.id] = entry
                asked.append((entry.deadline, item.id))
            } else {
                entries.removeValue(forKey: item.id)
                result.abandoned += 1
            }
        }
        return result
    }

    private mutating func popDue(now: Instant) -> (deadline: Instant, id: ChunkID)? {
        if let item = waiting.first, item.deadline <= now { return waiting.popFirst() }
        if let item = asked.first, item.deadline <= now { return asked.popFirst() }
        return nil
    }

    func checkInvariants() {
        precondition(entries.count <= limit, "the number of missing chunks exceeds its limit")
        precondition(entries.count <= waiting.count + asked.count, "every announced chunk has a deadline")
    }
}
