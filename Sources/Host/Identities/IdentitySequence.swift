import PatinaProtocol
import PatinaStore

/// A sequence whose values an `IdentityAllocator` hands out.
package protocol IdentitySequence: Sendable {
    /// Identifies the counter. It survives renames, and differs for a sequence that is dropped and created again.
    var key: String { get }
    var width: IdentityWidth { get }
    var start: Int64 { get }
    var increment: Int64 { get }
    /// The column that takes its values, if any.
    var column: (table: String, name: String)? { get }
}

package enum IdentityError: Error {
    /// This node has no range of values left.
    case exhausted
    case unsaved(any Error)
}

/// A query for the highest value that a column already has in this node's ranges.
package struct IdentityProbe: Sendable {
    /// In SQLite's dialect. It returns one row with one column.
    package let sql: String
    let sequence: any IdentitySequence

    package var key: String { sequence.key }

    /// The lowest value that the sequence may continue with, given the query's result.
    func value(after highest: Value) -> Int64 {
        guard case .integer(let value) = highest, value <= sequence.width.maximum else { return 1 }
        return value + sequence.increment
    }
}
