/// A row as an audit compares it: its values, and the versions that wrote them. All nodes that have those versions must have the same row.
package struct AuditedRow: Hashable, Sendable {
    /// The write that produced a value.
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
        /// In lower case, because nodes may capitalise it differently.
        package var column: String
        package var columnVersion: UInt64
        package var mark: Mark
        /// The value as it was written, which may differ from what the column returns.
        package var value: Value

        package init(column: String, columnVersion: UInt64, mark: Mark, value: Value) {
            self.column = column
            self.columnVersion = columnVersion
            self.mark = mark
            self.value = value
        }
    }

    /// The bookkeeping that a node needs to attach a repaired row to one of its versions.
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
    /// Odd if the row exists, even if it is deleted, 0 if it is unknown.
    package var causalLength: UInt64
    /// Ordered by column.
    package var cells: [Cell]
    /// The write that inserted or deleted the row, if recorded. It is not compared, because some nodes may not have it.
    package var sentinel: Mark?
    package var origins: [Origin] = []

    package init(key: [UInt8], causalLength: UInt64, cells: [Cell], sentinel: Mark?) {
        self.key = key
        self.causalLength = causalLength
        self.cells = cells
        self.sentinel = sentinel
    }

    package var isThere: Bool { causalLength & 1 == 1 }

    /// Equal for equal rows. All rows that do not exist have the digest 0.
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

    /// Changes with every write to the row. Unlike `digest`, it also changes when a row is re-inserted and deleted again.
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

    /// The writes that the row consists of.
    package var marks: [Mark] { cells.map(\.mark) + (sentinel.map { [$0] } ?? []) }
}
