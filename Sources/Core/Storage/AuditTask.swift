/// One step of an audit, the row-by-row comparison of replicas, for the local store or a peer's (`Sources/Store/merge-rules.md`).
package enum AuditTask: Hashable, Sendable {
    /// Digests the next rows after a position. The result is a `survey`, which is nil after the last table.
    case survey(after: AuditPlace)
    /// Reads some rows of a table. The result is an `answer`.
    case examine(AuditQuestion)
    /// Replaces a row with `row`, if it still has the stamp `present`. The result is `repaired` or `outdated`.
    case repair(table: String, present: UInt64, row: AuditedRow)
}

/// The position that an audit (a row-by-row comparison of replicas) has reached in its pass over the tables: a table and a key in it.
package struct AuditPlace: Hashable, Sendable {
    /// The table's name in lower case. The empty name sorts before all tables.
    package var table = ""
    /// The last key that was compared; nil if the whole table was.
    package var key: [UInt8]?

    package init(table: String = "", key: [UInt8]? = nil) {
        self.table = table
        self.key = key
    }
}

/// A range of a table's primary keys, with a digest of its rows.
package struct AuditRange: Hashable, Sendable {
    /// The exclusive lower bound; nil for the start of the table.
    package var after: [UInt8]?
    /// The inclusive upper bound; nil for the end of the table.
    package var through: [UInt8]?
    /// Combines the digests of all rows in the range.
    package var digest: UInt64

    package init(after: [UInt8]?, through: [UInt8]?, digest: UInt64) {
        self.after = after
        self.through = through
        self.digest = digest
    }

    /// A digest that no range has, so the store always returns the rows.
    package static let unknownDigest: UInt64 = 0
}

/// One slice of a table in an audit pass, as the digests of consecutive key ranges.
package struct AuditSurvey: Hashable, Sendable {
    package var table: String
    /// A hash of the table's column names. Two nodes can compare rows only if it is equal.
    package var shape: UInt64
    package var ranges: [AuditRange]
    package var rows: Int

    package init(table: String, shape: UInt64, ranges: [AuditRange], rows: Int) {
        self.table = table
        self.shape = shape
        self.ranges = ranges
        self.rows = rows
    }

    /// Where the next survey begins.
    package var end: AuditPlace { AuditPlace(table: table, key: ranges.last?.through) }
}

/// Asks a store for the rows of one table that an audit wants to compare, by range or by key.
package struct AuditQuestion: Hashable, Sendable {
    package var table: String
    package var shape: UInt64
    /// The store returns the rows of each range whose digest differs.
    package var ranges: [AuditRange] = []
    /// The store always returns these rows, but only if the node has all the versions that they consist of.
    package var keys: [Key] = []

    package struct Key: Hashable, Sendable {
        package var key: [UInt8]
        package var needs: [AuditedRow.Mark]

        package init(key: [UInt8], needs: [AuditedRow.Mark]) {
            self.key = key
            self.needs = needs
        }
    }

    package init(table: String, shape: UInt64) {
        self.table = table
        self.shape = shape
    }

    /// Larger questions are rejected. A survey has fewer ranges.
    package static let rangeLimit = 64
    static let keyLimit = 64
}

/// The rows that a store returns for an `AuditQuestion`.
package struct AuditAnswer: Hashable, Sendable {
    package struct Range: Hashable, Sendable {
        /// The range's index in the question.
        package var index: Int
        package var rows: [AuditedRow]
        /// The range has more rows after the last one, which did not fit.
        package var isCut: Bool

        package init(index: Int, rows: [AuditedRow], isCut: Bool) {
            self.index = index
            self.rows = rows
            self.isCut = isCut
        }
    }

    /// The ranges that differ.
    package var ranges: [Range] = []
    /// The rows that were asked for by key.
    package var rows: [AuditedRow] = []
    /// The rows that were asked for by key and whose state this node cannot know.
    package var uncertainRows: [UncertainRow] = []
    /// Precedes `uncertainRows` in the encoding.
    static let uncertainRowsMark: UInt8 = 0xD0

    package struct UncertainRow: Hashable, Sendable {
        package var key: [UInt8]
        package var reason: AuditUncertainty

        package init(key: [UInt8], reason: AuditUncertainty) {
            self.key = key
            self.reason = reason
        }
    }

    package init() {}
}

/// The store's result for an `AuditTask`.
package enum AuditResult: Hashable, Sendable {
    case survey(AuditSurvey?)
    case answer(AuditAnswer)
    /// Nil if the row was repaired; otherwise the reason why it was not.
    case repaired(String?)
    /// The row that was to be repaired has been written meanwhile.
    case outdated
    /// The row is unchanged, because this node cannot know its true state.
    case unproven(AuditUncertainty)
}

extension AuditTask {
    /// The approximate maximum size of the rows in one answer.
    package static let answerBytes = 256 * 1_024
}

/// Why a node cannot know the true state of a row, although it has all the versions that the row consists of.
package enum AuditUncertainty: UInt8, Hashable, Sendable {
    /// The table or a column was dropped and recreated on that node, so only that node has lost its contents.
    case dropped = 1
    /// Tombstones were removed after the row was written, on that node or before it caught up. The row's tombstone may have been among
    /// them.
    case forgotten = 2
}
