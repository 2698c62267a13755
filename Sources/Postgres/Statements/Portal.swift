import PatinaCore
import PatinaPostgresTypes
import PatinaPostgresWire

/// The result of starting a statement.
struct StatementOutcome {
    var tag: CommandTag
    var rows: ResultRows?
    /// The number for the tag; nil to count the rows that are sent.
    var changes: Int?

    static func done(_ tag: String) -> StatementOutcome { StatementOutcome(tag: .fixed(tag)) }
}

/// A statement with its parameters, which Execute or FETCH runs in steps.
final class Portal {
    let statement: ClientStatement
    let plan: StatementPlan?
    let parameters: [Value]
    let columns: [ResultColumn]?
    let formats: FormatCodes
    /// Counts up in the order of creation, so that a rollback to a savepoint finds the later portals.
    var number = 0
    /// Nil until the statement has started.
    var outcome: StatementOutcome?
    /// Set while tracing is on.
    var origin: QueryOrigin?
    var cursor: ScrollingCursor?
    /// DECLARE ... WITH HOLD.
    var isHeld = false
    var charge: SessionCharge?
    /// The portal keeps its statement in memory even after the client has closed that.
    var statementCharge: SessionCharge?

    init(_ statement: ClientStatement, plan: StatementPlan?, parameters: [Value], columns: [ResultColumn]?, formats: FormatCodes) {
        (self.statement, self.plan, self.parameters, self.columns, self.formats) = (statement, plan, parameters, columns, formats)
    }

    /// Writes RowDescription or NoData.
    func describe(to output: inout BackendWriter) {
        guard let columns else { return output.send(.noData) }
        guard let outputs = plan?.outputs, !output.isLatin1 else { return output.rowDescription(columns, formats: formats) }
        output.bytes += outputs.rowDescription(of: columns, formats)
    }

    /// Returns the number of rows sent.
    func sendRows(limit: Int?, to connection: SessionConnection, _ context: FunctionContext) throws -> Int {
        guard let columns, let rows = outcome?.rows else { return 0 }
        if cursor == nil, let count = try rows.send(limit: limit, to: connection) { return count }
        var count = 0
        while count != limit {
            if !rows.isEncoded { try connection.control.checkInterruption() }
            let next = if let cursor { try cursor.move(to: cursor.position + 1) } else { try rows.next() }
            guard let row = next else { break }
            guard row.count >= columns.count else { throw PostgresError("XX000", "the result has fewer columns than were described") }
            let isLatin1 = connection.output.isLatin1
            try connection.output.row(columns: columns.count) { index in
                if rows.isEncoded { return row[index].encodedField }
                return try context.encode(row[index], as: columns[index].type, isBinary: formats.isBinary(index), isLatin1: isLatin1)
            }
            try connection.flushIfFull()
            count += 1
        }
        return count
    }
}

/// The position of a cursor, and the rows that it has passed, for as long as they fit `PostgresLimits.portalBytes`.
final class ScrollingCursor {
    private let source: ResultRows
    private let charge: SessionCharge
    private var keepsRows: Bool
    /// The rows that were read last. The final one has the number `readCount`.
    private var history: [[Value]] = []
    private var historyBytes = 0
    private var readCount = 0
    private var isExhausted = false
    /// The number of the current row, from 1. It is 0 before the first row, and one more than the number of rows after the last.
    private(set) var position = 0

    init(_ source: ResultRows, canScroll: Bool, memory: SessionMemory) {
        (self.source, keepsRows, charge) = (source, canScroll, SessionCharge(memory))
    }

    func requireReachable(_ target: Int) throws {
        guard target >= position || keepsRows else {
            throw PostgresError(
                "55000", "cursor can only scan forward",
                hint: "It was declared NO SCROLL, or has passed more than \(PostgresLimits.portalBytes >> 20) MiB of rows.")
        }
    }

    /// Moves to a row and returns it. Beyond either end it stops just outside of the rows and returns nil.
    func move(to target: Int) throws -> [Value]? {
        try requireReachable(target)
        while readCount < target, !isExhausted { try read() }
        position = max(0, min(target, readCount + 1))
        return position >= 1 && position <= readCount ? history[history.count - 1 - (readCount - position)] : nil
    }

    private func read() throws {
        guard let row = try source.next() else {
            isExhausted = true
            return
        }
        readCount += 1
        historyBytes += row.memoryBytes
        if keepsRows, historyBytes > PostgresLimits.portalBytes || (try? charge.set(historyBytes, for: "a cursor")) == nil {
            (keepsRows, history) = (false, [])
            charge.release()
        }
        if !keepsRows { history.removeAll(keepingCapacity: true) }
        history.append(row)
    }
}
