import CSQLite
import PatinaCore

/// Iterates over the rows of a query. While it is open, it holds the read snapshot of its first row.
public final class RowCursor {
    /// The names of the result's columns.
    public let columns: [String]
    private let connection: Connection
    /// The query. Its parameters are bound without a copy, so it must live as long as the cursor.
    private let query: Statement
    private var statement: PreparedStatement?
    /// SQLite's count of recompilations before the first step; nil afterwards.
    private var compilations: Int32?
    /// The statement's handle while it runs. Later rows need nothing else, which avoids reference counting.
    @exclusivity(unchecked) private var running: OpaquePointer?
    /// The current row.
    private let cells: UnsafeMutableBufferPointer<Cell>
    /// An object that a restricted token's query needs to keep alive while it runs.
    @exclusivity(unchecked) var held: AnyObject?

    init(_ statement: PreparedStatement, _ query: Statement, _ connection: Connection) {
        self.statement = statement
        self.query = query
        self.connection = connection
        columns = statement.columnNames
        compilations = statement.compilations
        cells = .allocate(capacity: columns.count)
        cells.initialize(repeating: .null)
    }

    deinit {
        finish()
        cells.deallocate()
    }

    /// The columns with their declared types; empty once the query has ended.
    package var describedColumns: [DescribedColumn] { statement?.describedColumns ?? [] }

    /// The next row; nil after the last.
    public func next() throws(StoreError) -> [Value]? { try nextCells()?.map(\.value) }

    /// The next row without a copy: valid until the cursor is used again. Nil after the last.
    public func nextCells() throws(StoreError) -> UnsafeBufferPointer<Cell>? {
        guard let running else { return try firstCells() }
        let code = sqlite3_step(running)
        if code == SQLITE_ROW { return cells(of: running) }
        let error = code == SQLITE_DONE ? nil : statement?.runError(code)
        finish()
        if let error { throw error }
        return nil
    }

    @inline(never)
    private func firstCells() throws(StoreError) -> UnsafeBufferPointer<Cell>? {
        guard let statement else { return nil }
        do throws(StoreError) {
            guard try statement.step() else {
                try begin(statement)
                finish()
                return nil
            }
            try begin(statement)
        } catch {
            if compilations != nil, error.needsRetryWithBackports { return try firstCells() }
            finish()
            throw error
        }
        running = statement.handle
        return cells(of: statement.handle)
    }

    @inline(__always)
    private func cells(of handle: OpaquePointer) -> UnsafeBufferPointer<Cell> {
        let cells = cells
        var index = 0
        while index < cells.count {
            cells[index] = Cell(column: Int32(truncatingIfNeeded: index), of: handle)
            index &+= 1
        }
        return UnsafeBufferPointer(cells)
    }

    /// The schema may have changed since the column names were read. SQLite then recompiles the query.
    @inline(__always)
    private func begin(_ statement: PreparedStatement) throws(StoreError) {
        guard let before = compilations else { return }
        compilations = nil
        guard statement.compilations != before, statement.columnNames !== columns else { return }
        throw .sqlite(code: SQLITE_SCHEMA, message: "the schema changed while the query was starting: try again", sql: query.sql)
    }

    /// Ends the query early. This happens automatically after the last row.
    public func finish() {
        guard let statement else { return }
        (self.statement, running) = (nil, nil)
        connection.recycle(statement, query.sql)
        held = nil
    }
}

/// Receives the rows of a query on the reading thread, and encodes them for its client.
///
/// Calls never overlap, but may come from different threads.
public protocol RowSink: AnyObject, Sendable {
    /// Called at most once, when the statement has compiled and before its rows.
    func open(columns: [String])

    /// Receives the next row, whose bytes are valid only during the call.
    ///
    /// - Returns: true when enough rows are buffered for a `flush`.
    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool

    /// Sends the buffered rows.
    ///
    /// - Parameter resume: must be called once, later and from any thread, if and only if the result is `.full`.
    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState

    /// Called exactly once at the end, even if `open` was not.
    ///
    /// - Parameter error: why rows are missing; nil when all were delivered.
    func close(_ error: StoreError?)
}

/// The backpressure state of a `RowSink` after a flush.
public enum RowSinkState: Sendable {
    case ready
    /// The client is slow, so the query is suspended until `resume` is called.
    case full
    /// The client has disconnected.
    case gone
}
