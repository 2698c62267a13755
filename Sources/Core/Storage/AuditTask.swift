/// What an audit asks of a store: its own, or that of a peer (`docs/internals/audits.md`).
package enum AuditTask: Hashable, Sendable {
    /// The next rows behind a place. The answer is a `survey`, or nothing when there is no further table.
    case survey(after: AuditPlace)
    /// Some rows of a table. The answer is an `answer`.
    case examine(AuditQuestion)
    /// A row is to be as `row`, if it still has the stamp `present`. The answer is `repaired` or `outdated`.
    case repair(table: String, present: UInt64, row: AuditedRow)
}

/// How far a pass has come.
package struct AuditPlace: Hashable, Sendable {
    /// In lower case; the empty one stands before all tables.
    package var table = ""
    /// The last key that was looked at; nil: the whole table was.
    package var key: [UInt8]?

    package init(table: String = "", key: [UInt8]? = nil) {
        self.table = table
        self.key = key
    }
}

/// Rows that follow each other by their keys.
package struct AuditRange: Hashable, Sendable {
    /// The key before the first; nil: the table begins.
    package var after: [UInt8]?
    /// The last key; nil: the table ends.
    package var through: [UInt8]?
    /// Of the digests of all rows.
    package var digest: UInt64

    package init(after: [UInt8]?, through: [UInt8]?, digest: UInt64) {
        self.after = after
        self.through = through
        self.digest = digest
    }

    /// No rows have it, so that whoever is asked tells them.
    package static let unknownDigest: UInt64 = 0
}

package struct AuditSurvey: Hashable, Sendable {
    package var table: String
    /// Of the names of the table's columns: rows are comparable where it is equal.
    package var shape: UInt64
    package var ranges: [AuditRange]
    package var rows: Int

    package init(table: String, shape: UInt64, ranges: [AuditRange], rows: Int) {
        self.table = table
        self.shape = shape
        self.ranges = ranges
        self.rows = rows
    }

    /// Where the next one begins.
    package var end: AuditPlace { AuditPlace(table: table, key: ranges.last?.through) }
}

package struct AuditQuestion: Hashable, Sendable {
    package var table: String
    package var shape: UInt64
    /// Their rows are told where the digest differs.
    package var ranges: [AuditRange] = []
    /// These rows are told in any case, but only by a node that knows all versions that they are made of.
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

    /// More is refused. A survey has less.
    package static let rangeLimit = 64
    static let keyLimit = 64
}

package struct AuditAnswer: Hashable, Sendable {
    package struct Range: Hashable, Sendable {
        /// Which of the ranges that were asked about.
        package var index: Int
        package var rows: [AuditedRow]
        /// There are more rows than fit, behind the last one.
        package var isCut: Bool

        package init(index: Int, rows: [AuditedRow], isCut: Bool) {
            self.index = index
            self.rows = rows
            self.isCut = isCut
        }
    }

    /// Those that differ.
    package var ranges: [Range] = []
    /// The rows that were asked for by key.
    package var rows: [AuditedRow] = []
    /// Others that were asked for by key, of which this node cannot know what became.
    package var doubts: [Doubt] = []
    /// Stands before them where an answer is written.
    static let doubtMark: UInt8 = 0xD0

    package struct Doubt: Hashable, Sendable {
        package var key: [UInt8]
        package var reason: AuditDoubt

        package init(key: [UInt8], reason: AuditDoubt) {
            self.key = key
            self.reason = reason
        }
    }

    package init() {}
}

/// What a store answers.
package enum AuditResult: Hashable, Sendable {
    case survey(AuditSurvey?)
    case answer(AuditAnswer)
    /// Why the row stays as it is; nil when it is mended.
    case repaired(String?)
    /// The row that was to be repaired has been written meanwhile.
    case outdated
    /// The row stays as it is, because this node cannot know what became of it.
    case unproven(AuditDoubt)
}

extension AuditTask {
    /// Bytes of rows in one answer, about.
    package static let answerBytes = 256 * 1_024
}

/// Why a node cannot know what became of a row, although it knows the versions that the row is made of.
package enum AuditDoubt: UInt8, Hashable, Sendable {
    /// The table, or a column, was dropped there and made again: what it held is gone there alone.
    case dropped = 1
    /// Deletions were forgotten since the row was written, there or before that node caught up; the row may have been among them.
    case forgotten = 2
}
