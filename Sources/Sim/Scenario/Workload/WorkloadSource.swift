import PatinaProtocol
import PatinaStore

/// A transaction that the workload asks of a node.
package struct PlannedTransaction {
    /// Index of the node.
    package let node: Int
    package var statements: [Statement] = []
    package private(set) var rows: [RowWrite] = []
    /// In place of a transaction: nodes get another schema.
    package var schema: SchemaStep?
    /// Of a workload of kind `sql`: the engine gets the statements from it when it is their time.
    package var own: OwnTransaction?
    /// How many others are asked for.
    package fileprivate(set) var confirmations = 0

    package struct SchemaStep: Sendable {
        /// In ascending order.
        package let nodes: [Int]
        package let change: SchemaChange
    }

    package init(node: Int) { self.node = node }

    package init(node: Int, _ write: (Statement, RowWrite)) {
        self.node = node
        append(write)
    }

    package mutating func append(_ write: (Statement, RowWrite)) {
        statements.append(write.0)
        rows.append(write.1)
    }
}

/// What one statement of a workload does to one row.
package struct RowWrite: Hashable {
    /// Index into `WorkloadPlan.tables`.
    package var table: Int
    package var key: UInt64
    /// The mark that the written cells carry.
    package var number: UInt64
    package var kind: Kind
    /// It is an UPDATE: where there is no such row, it does nothing.
    package var needsRow = false

    package enum Kind: Hashable {
        /// Value columns by index; bit i for column i.
        case upsert(columns: UInt64)
        /// The number in a column becomes one more; it carries no mark.
        case count(column: Int)
        case delete
    }
}

/// The stream of transactions of one workload: when, where and what, as a function of the seed alone. What the cluster does,
/// and whether a node is up to take a transaction, changes nothing about the next one.
package struct WorkloadSource {
    private let interval: Duration
    private let confirmations: Int
    private let begin: Instant
    private let end: Instant
    private let isOnce: Bool
    private var script: any WorkloadScript
    private var random: Random
    /// The stream has ended; what is left is to close it.
    private var closing: PlannedTransaction?

    /// When the next transaction comes; nil when there is none.
    package private(set) var next: Instant?

    package init(_ workload: Workload, script: any WorkloadScript, from: Instant, to: Instant, random: Random) {
        interval = workload.interval
        confirmations = workload.confirmations
        self.script = script
        self.random = random
        (begin, end) = (from, to)
        next = from
        isOnce = workload.own?.isOnce ?? false
        if !isOnce { advance() }
    }

    private mutating func advance() {
        guard let last = next, closing == nil, !isOnce else {
            next = nil
            return
        }
        if script.isUnderWay { return }
        let following = last + max(.nanoseconds(1), random.exponential(mean: interval))
        if following < end {
            next = following
            return
        }
        closing = script.close()
        next = closing == nil ? nil : end
    }

    /// Draws from another stream, and anew when the next transaction comes: the wait for it has no memory.
    mutating func reseed(_ random: Random, at now: Instant) {
        self.random = random
        guard !isOnce, closing == nil, !script.isUnderWay, now < end else { return }
        next = max(begin, now)
        advance()
    }

    /// The transaction that is due at `next`; moves on to the one after it. `number` is the last mark that was given out.
    package mutating func take(number: inout UInt64) -> PlannedTransaction {
        var transaction = closing ?? script.next(number: &number, using: &random)
        transaction.confirmations = confirmations
        advance()
        return transaction
    }
}
