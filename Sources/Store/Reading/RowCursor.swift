import CSQLite
import PatinaCore

/// The rows of a query, one at a time. While it is open it holds the snapshot that its first row came from.
public final class RowCursor {
    /// The names of the result's columns.
    public let columns: [String]
    private let connection: Connection
    /// What was asked. Its parameters are bound without a copy, and so have to live as long as the cursor.
    private let query: Statement
    private var statement: PreparedStatement?
    /// How often SQLite had compiled the statement anew before it began; nil once it has begun.
    private var compilations: Int32?
    /// That of the statement, from its first row until it ends. All rows but the first need nothing else, and so count no references.
    @exclusivity(unchecked) private var running: OpaquePointer?
    /// The present row.
    private let cells: UnsafeMutableBufferPointer<Cell>
    /// What the query of a token needs for as long as it runs.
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

    /// The schema may have changed since the names of the columns were read; then SQLite compiles the query for the new one.
    @inline(__always)
    private func begin(_ statement: PreparedStatement) throws(StoreError) {
        guard let before = compilations else { return }
        compilations = nil
        guard statement.compilations != before, statement.columnNames != columns else { return }
        throw .sqlite(code: SQLITE_SCHEMA, message: "the schema changed while the query began: ask again", sql: query.sql)
    }

    /// Ends the query early. Called by itself after the last row.
    public func finish() {
        guard let statement else { return }
        (self.statement, running) = (nil, nil)
        connection.recycle(statement, query.sql)
        held = nil
    }
}

/// Takes the rows of a query, on the thread that reads them, and makes of them what its client wants.
///
/// Calls come one after the other, though from several threads in turn.
public protocol RowSink: AnyObject, Sendable {
    /// The statement is good, and its rows follow. Called at most once.
    func open(columns: [String])

    /// Takes the next row, whose bytes are valid during the call.
    ///
    /// - Returns: true when enough rows were taken to pass them on.
    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool

    /// Passes on what was taken.
    ///
    /// - Parameter resume: to be called once, later and from any thread, if and only if the answer is `.full`.
    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState

    /// Nothing follows. Called once, also when `open` never was.
    ///
    /// - Parameter error: why rows are missing; nil when all were given.
    func close(_ error: StoreError?)
}

/// What a sink says after it has passed rows on.
public enum RowSinkState: Sendable {
    case ready
    /// Its client is slow: the query rests until `resume` is called.
    case full
    /// Nobody wants the rows any more.
    case gone
}
