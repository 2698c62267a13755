import CSQLite
import PatinaCore
import Synchronization

/// Defines the SQL functions that forward to a `FunctionHost`, and the collation of decimal texts.
package enum HostedFunctions {
    package static func install(on connection: Connection) throws(StoreError) {
        // A schema cannot use them, because the host exists only while its client's statement runs.
        let flags = SQLITE_UTF8 | SQLITE_DIRECTONLY
        // The connection keeps it through `patina_call`, whose destructor releases it.
        let recent = Unmanaged.passRetained(FunctionBinding.RecentTarget()).toOpaque()
        let codes = [
            sqlite3_create_function_v2(
                connection.handle, "patina_call", -1, flags, recent, { HostedFunctions.call($0, $1, $2) }, nil, nil,
                { if let recent = $0 { Unmanaged<FunctionBinding.RecentTarget>.fromOpaque(recent).release() } }),
            sqlite3_create_window_function(
                connection.handle, "patina_aggregate", -1, flags, recent, { HostedFunctions.step($0, $1, $2) },
                { HostedFunctions.value($0, isFinal: true) }, { HostedFunctions.value($0, isFinal: false) },
                { call, _, _ in HostedFunctions.frame(of: call)?.removeFirst() }, nil),
            sqlite3_create_collation_v2(
                connection.handle, "patina_decimal", SQLITE_UTF8, nil,
                { _, leftCount, left, rightCount, right in
                    DecimalCollation.compare(
                        UnsafeRawBufferPointer(start: left, count: Int(leftCount)),
                        UnsafeRawBufferPointer(start: right, count: Int(rightCount)))
                }, nil),
        ]
        for code in codes where code != SQLITE_OK { throw .sqlite(code: code, message: "cannot define the hosted functions", sql: nil) }
        try VirtualTableModule.add(HostedRowsTable(), to: connection.handle)
    }

    private static let shortcutArguments = 8
    private static let shortcutTextBytes: Int32 = 4 << 10

    private typealias Arguments = UnsafeMutablePointer<OpaquePointer?>?

    /// The host and the function's number, which are the first two arguments.
    private static func function(_ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments) throws(StoreError)
        -> (FunctionBinding.Target, Int)
    {
        guard count >= 2, let arguments else { return (try FunctionBinding.target(of: -1), 0) }
        let recent = Unmanaged<FunctionBinding.RecentTarget>.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
        return (try recent.target(of: sqlite3_value_int64(arguments[0])), Int(sqlite3_value_int64(arguments[1])))
    }

    /// A call with a blob, or with a text whose copy has to be charged to the statement, takes no shortcut.
    private static func shortcut(_ host: any FunctionHost, _ function: Int, _ count: Int32, _ arguments: Arguments) -> Value? {
        let count = Int(count) - 2
        guard count <= shortcutArguments, let arguments else { return nil }
        return withUnsafeTemporaryAllocation(of: Cell.self, capacity: shortcutArguments) { cells -> Value? in
            for index in 0..<count {
                let argument = arguments[index + 2]
                switch sqlite3_value_type(argument) {
                case SQLITE_NULL: cells[index] = .null
                case SQLITE_INTEGER: cells[index] = .integer(sqlite3_value_int64(argument))
                case SQLITE_FLOAT: cells[index] = .real(sqlite3_value_double(argument))
                case SQLITE_TEXT where sqlite3_value_bytes(argument) <= shortcutTextBytes:
                    guard let text = sqlite3_value_text(argument) else { return nil }
                    cells[index] = .text(UnsafeRawBufferPointer(start: text, count: Int(sqlite3_value_bytes(argument))))
                default: return nil
                }
            }
            return host.shortcut(function, UnsafeBufferPointer(rebasing: cells[..<count]))
        }
    }

    private static func values(_ count: Int32, _ arguments: Arguments, _ memory: inout QueryMemory.Lease) throws(StoreError) -> [Value] {
        var values: [Value] = []
        values.reserveCapacity(Int(count) - 2)
        for index in 2..<Int(count) { if let argument = arguments?[index] { values.append(try memory.copy(argument)) } }
        return values
    }

    private static func reporting(to call: OpaquePointer?, _ body: () throws(StoreError) -> Void) {
        do throws(StoreError) { try body() } catch {
            if error.isOutOfMemory { return sqlite3_result_error_nomem(call) }
            sqlite3_result_error(call, error.description, -1)
            if case .interrupted = error { sqlite3_result_error_code(call, SQLITE_INTERRUPT) }
        }
    }

    private static func call(_ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments) {
        reporting(to: call) { () throws(StoreError) in
            let (target, number) = try function(call, count, arguments)
            if let result = shortcut(target.host, number, count, arguments) { return result.giveResult(to: call) }
            var memory = QueryMemory.Lease()
            let values = try values(count, arguments, &memory)
            try target.recordingFailure { try target.host.call(number, values) }.giveResult(to: call)
        }
    }

    // MARK: Aggregates

    /// The rows of a group or a window frame.
    ///
    /// Hosts implement no inverse step, and SQLite does not say in advance whether it will need one. A frame therefore keeps its rows, up
    /// to a limit, and aggregates the remaining ones again after a removal.
    private final class Frame {
        private static let keptRowLimit = 65_536
        private static let keptByteLimit = 4 << 20
        /// The limit for all frames of the process, because a query may have thousands. Each frame's first step is free.
        private static let (sharedByteLimit, step) = (128 << 20, 16 << 10)
        private static let sharedBytes = Atomic(0)

        private let target: FunctionBinding.Target
        private let number: Int
        /// Nil after a row was removed.
        private var aggregate: (any HostedAggregate)?
        /// Nil once there were too many.
        private var rows: Queue<[Value]>? = Queue()
        private var bytes = 0
        private var reserved = 0

        init(_ target: FunctionBinding.Target, _ number: Int) throws(StoreError) {
            self.target = target
            self.number = number
            aggregate = try target.recordingFailure { try target.host.aggregate(number) }
        }

        deinit { release() }

        func append(_ row: [Value]) throws(StoreError) {
            try target.recordingFailure { try aggregate?.step(row) }
            guard let count = rows?.count else { return }
            bytes += Self.size(of: row)
            if count < Self.keptRowLimit, bytes <= Self.keptByteLimit, reserve() { rows?.append(row) } else { release() }
        }

        private func reserve() -> Bool {
            guard bytes > reserved + Self.step else { return true }
            let growth = bytes - reserved
            reserved = bytes
            return Self.sharedBytes.add(growth, ordering: .relaxed).newValue <= Self.sharedByteLimit
        }

        private func release() {
            if reserved > 0 { Self.sharedBytes.subtract(reserved, ordering: .relaxed) }
            (rows, reserved) = (nil, 0)
        }

        func removeFirst() {
            aggregate = nil
            if let row = rows?.popFirst() { bytes -= Self.size(of: row) }
        }

        func value() throws(StoreError) -> Value {
            if let aggregate { return try target.recordingFailure { try aggregate.value() } }
            guard let rows else {
                throw .tooLarge(
                    message: "a moving window frame can hold \(Self.keptRowLimit) rows and \(Self.keptByteLimit >> 20) MiB, and "
                        + "all aggregates together \(Self.sharedByteLimit >> 20) MiB")
            }
            if Interrupter.endsStatementOfThread { throw .interrupted }
            return try target.recordingFailure {
                let fresh = try target.host.aggregate(number)
                for row in rows { try fresh.step(row) }
                aggregate = fresh
                return try fresh.value()
            }
        }

        private static func size(of row: [Value]) -> Int { row.reduce(48) { $0 + 16 + $1.contentBytes } }
    }

    private static func slot(of call: OpaquePointer?, creates: Bool) -> UnsafeMutablePointer<UnsafeMutableRawPointer?>? {
        sqlite3_aggregate_context(call, creates ? Int32(MemoryLayout<UnsafeMutableRawPointer?>.size) : 0)?
            .assumingMemoryBound(to: UnsafeMutableRawPointer?.self)
    }

    private static func frame(of call: OpaquePointer?) -> Frame? {
        slot(of: call, creates: false)?.pointee.map { Unmanaged<Frame>.fromOpaque($0).takeUnretainedValue() }
    }

    private static func step(_ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments) {
        guard let slot = slot(of: call, creates: true) else { return sqlite3_result_error_nomem(call) }
        reporting(to: call) { () throws(StoreError) in
            if slot.pointee == nil {
                let (target, number) = try function(call, count, arguments)
                slot.pointee = Unmanaged.passRetained(try Frame(target, number)).toOpaque()
            }
            var memory = QueryMemory.Lease()
            try frame(of: call)?.append(try values(count, arguments, &memory))
        }
    }

    private static func value(_ call: OpaquePointer?, isFinal: Bool) {
        guard let frame = frame(of: call) else { return sqlite3_result_null(call) }
        reporting(to: call) { () throws(StoreError) in try frame.value().giveResult(to: call) }
        guard isFinal else { return }
        slot(of: call, creates: false)?.pointee = nil
        Unmanaged.passUnretained(frame).release()
    }
}

/// The table-valued function `patina_rows`.
private final class HostedRowsTable: VirtualTable {
    private static let parameters = FunctionBinding.rowArgumentLimit + 2
    // Computed once, because every connection registers the table. The parameters come first, so that a query plan can encode them.
    private static let allColumns =
        ((0..<parameters).map { "argument\($0) HIDDEN" } + (0..<FunctionBinding.rowColumnLimit).map { "c\($0)" })
        .joined(separator: ", ")
    private static let allParameters = (0..<parameters).map { SearchableColumn(index: $0, isParameter: true) }

    let name = "patina_rows"
    var columns: String { Self.allColumns }
    var searchable: [SearchableColumn] { Self.allParameters }
    var omittedColumns: Int { Self.parameters }

    func makeRows() -> any VirtualTableCursor { Cursor() }

    private final class Cursor: VirtualTableCursor {
        private var source: (target: FunctionBinding.Target, rows: any HostedRows)?

        func search(_ terms: [SearchTerm]) throws(StoreError) {
            source = nil
            var (handle, number): (Int64, Int64) = (-1, 0)
            if case .integer(let first) = terms.value(of: 0), case .integer(let second) = terms.value(of: 1) {
                (handle, number) = (first, second)
            }
            let target = try FunctionBinding.target(of: handle)
            let arguments = (2..<HostedRowsTable.parameters).compactMap { terms.value(of: $0) }
            source = (target, try target.recordingFailure { try target.host.rows(Int(number), arguments) })
        }

        func next() throws(StoreError) -> [Value]? {
            guard let source else { return nil }
            return try source.target.recordingFailure { try source.rows.next() }
        }
    }
}
