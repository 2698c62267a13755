/// A row as a store has it: what was written to it, and by which versions. All nodes that know these versions have the same.
package struct AuditedRow: Hashable, Sendable {
    /// Where a value comes from.
    package struct Mark: Hashable, Sendable {
        package var actor: ActorID
        package var version: UInt64
        package var sequence: UInt64

        package init(actor: ActorID, version: UInt64, sequence: UInt64) {
            self.actor = actor
            self.version = version
            self.sequence = sequence
        }
    }

    package struct Cell: Hashable, Sendable {
        /// In lower case: nodes may spell it differently.
        package var column: String
        package var columnVersion: UInt64
        package var mark: Mark
        /// As it was written, whatever the column shows.
        package var value: Value

        package init(column: String, columnVersion: UInt64, mark: Mark, value: Value) {
            self.column = column
            self.columnVersion = columnVersion
            self.mark = mark
            self.value = value
        }
    }

    /// What a node has to know of a version that it gives a row back to.
    package struct Origin: Hashable, Sendable {
        package var actor: ActorID
        package var version: UInt64
        package var timestamp: HybridTimestamp
        package var lastSequence: UInt64

        package init(actor: ActorID, version: UInt64, timestamp: HybridTimestamp, lastSequence: UInt64) {
            self.actor = actor
            self.version = version
            self.timestamp = timestamp
            self.lastSequence = lastSequence
        }
    }

    /// The packed primary key.
    package var key: [UInt8]
    /// Odd: the row is there; even: it was deleted; 0: nobody knows of it.
    package var causalLength: UInt64
    /// By column.
    package var cells: [Cell]
    /// What the row was created, or deleted, by, where that was noted. Not compared: some nodes may do without.
    package var sentinel: Mark?
    package var origins: [Origin] = []

    package init(key: [UInt8], causalLength: UInt64, cells: [Cell], sentinel: Mark?) {
        self.key = key
        self.causalLength = causalLength
        self.cells = cells
        self.sentinel = sentinel
    }

    package var isThere: Bool { causalLength & 1 == 1 }

    /// Equal for rows that are the same: of a row that is not there nothing else counts.
    package var digest: UInt64 {
        guard isThere else { return 0 }
        var hasher = Fingerprint.Hasher(seed: 0x6175_6469)
        hasher.combine(key)
        hasher.combine(causalLength)
        for cell in cells {
            hasher.combine(cell.column)
            hasher.combine(cell.columnVersion)
            hasher.combine(cell.mark.actor)
            hasher.combine(cell.mark.version)
            hasher.combine(cell.mark.sequence)
            hasher.combine(cell.value)
        }
        return hasher.finish().low | 1
    }

    /// Moves with whatever is written to the row, also where it is not there: a row that was deleted again is another one.
    package var stamp: UInt64 {
        var hasher = Fingerprint.Hasher(seed: 0x7374_616D)
        hasher.combine(digest)
        hasher.combine(causalLength)
        if let sentinel {
            hasher.combine(sentinel.actor)
            hasher.combine(sentinel.version)
        }
        return hasher.finish().low
    }

    /// The versions that the row is made of.
    package var marks: [Mark] { cells.map(\.mark) + (sentinel.map { [$0] } ?? []) }
}
