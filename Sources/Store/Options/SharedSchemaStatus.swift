import PatinaCore
import Synchronization

/// How far one node has followed the shared schema.
package struct SharedSchemaStatus: Hashable, Sendable {
    /// A table that does not have its declared form on this node yet.
    package struct PendingTable: Hashable, Sendable {
        package enum State: Hashable, Sendable {
            /// `Store.upkeep` has not reached it yet.
            case waiting
            case rebuilding(copiedRows: Int)
            /// The step is retried later.
            case failed(reason: String)
        }

        package var id: String
        package var name: String
        package var state: State
        /// The reason of a failure may contain a key or value, so only those who may read the table may see it.
        package var mayQuoteRows = false
    }

    /// A dropped table or column that can still be restored. Times are in milliseconds since 1970.
    package struct DroppedObject: Hashable, Sendable {
        package var table: String
        /// Nil for a whole table.
        package var column: String?
        package var droppedAt: Int64
        package var expiresAt: Int64
    }

    /// A change that a concurrent one has overruled.
    package struct LostChange: Hashable, Sendable {
        package var changeID: String
        package var table: String
        package var reason: String
    }

    /// Examines the whole history, but only when it is asked. The status is read after every change, and mostly for its other parts.
    final class LostChanges: Hashable, Sendable {
        private let declarations: SchemaDeclarations
        private let history: SchemaHistory
        private let found = Mutex<[LostChange]?>(nil)

        init(_ declarations: SchemaDeclarations, _ history: SchemaHistory) { (self.declarations, self.history) = (declarations, history) }

        var all: [LostChange] {
            if let known = found.withLock({ $0 }) { return known }
            let changes = declarations.lostChanges(history).map { LostChange(changeID: $0.changeID, table: $0.table, reason: $0.reason) }
            found.withLock { $0 = changes }
            return changes
        }

        static func == (left: LostChanges, right: LostChanges) -> Bool { left.all == right.all }

        func hash(into hasher: inout Hasher) { hasher.combine(all) }
    }

    /// False while the cluster uses schema files.
    package var isShared = false
    /// Equals `Store.schemaHash` once every declaration is in force, unless this node has undeclared tables or columns.
    package var declaredHash: UInt64 = 0
    package var pending: [PendingTable] = []
    package var dropped: [DroppedObject] = []
    var lostChanges: LostChanges?
    package var lost: [LostChange] { lostChanges?.all ?? [] }
    package var unseen: [UnseenWriteSummary] = []
    /// The replicated tables and columns (`table.column`) of this node that the shared schema does not declare.
    package var undeclared: [String] = []
    /// How much of their limit on number or size the declarations take.
    package var usedPercent = 0

    package init() {}
}
