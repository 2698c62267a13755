import CSQLite
import PatinaCore

/// A compiled statement of one connection, finalized when the last reference is released.
///
/// The store calls the bind, step and column methods for every row, so the small ones are inlinable.
@usableFromInline package final class PreparedStatement {
    @usableFromInline package let handle: OpaquePointer
    /// Keeps the connection open for as long as the statement lives.
    package let connection: Connection
    /// The calls that were rewritten in the client's text before compilation.
    package var rewrittenCalls: [RewrittenCall] = []
    @usableFromInline var borrowsLarge = false
    /// The cached `columnNames`, valid until SQLite recompiles the statement.
    @exclusivity(unchecked) private var knownNames: (compilations: Int32, names: [String])?
    /// What the connection's owner has worked out about the statement. It lives as long as the statement, also in the cache.
    @exclusivity(unchecked) package var attachment: AnyObject?

    /// The memory that the idle statement uses. Cached, because measuring it takes microseconds.
    package private(set) lazy var bytes = Int(sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_MEMUSED, 0))

    init(_ handle: OpaquePointer, _ connection: Connection) {
        self.handle = handle
        self.connection = connection
    }

    deinit { sqlite3_finalize(handle) }

    // MARK: Binding. Indexes count from 1. Binding fails only for a bug or a value over SQLite's size limit.

    @inlinable package func bind(_ index: Int32, _ value: Int64) throws(StoreError) {
        let code = sqlite3_bind_int64(handle, index, value)
        if code != SQLITE_OK { try check(code) }
    }
    @inlinable package func bind(_ index: Int32, _ value: UInt64) throws(StoreError) { try bind(index, Int64(bitPattern: value)) }
    @inlinable package func bind(_ index: Int32, _ value: Int) throws(StoreError) { try bind(index, Int64(value)) }

    package func bind(_ index: Int32, _ value: Value) throws(StoreError) {
        switch value {
        case .null: try check(sqlite3_bind_null(handle, index))
        case .integer(let number): try check(sqlite3_bind_int64(handle, index, number))
        case .real(let number): try check(sqlite3_bind_double(handle, index, number))
        case .text(let text): try bindText(index, text)
        case .blob(let blob): try bind(index, blob: blob)
        }
    }

    /// Binds without copying. The value has to stay alive and unchanged until `clearBindings`.
    @inline(__always)
    @inlinable package func bindBorrowed(_ index: Int32, _ value: Value) throws(StoreError) {
        let code: Int32
        switch value {
        case .null: code = sqlite3_bind_null(handle, index)
        case .integer(let number): code = sqlite3_bind_int64(handle, index, number)
        case .real(let number): code = sqlite3_bind_double(handle, index, number)
        case .text(let text):
            code = text.withUnsafeBytes { bytes in
                guard let base = bytes.baseAddress, bytes.count > 0 else { return sqlite3_bind_text(handle, index, "", 0, nil) }
                return sqlite3_bind_text64(
                    handle, index, base.assumingMemoryBound(to: CChar.self), UInt64(bytes.count), nil, UInt8(SQLITE_UTF8))
            }
        case .blob(let blob):
            code = blob.withUnsafeBytes { bytes in
                guard let base = bytes.baseAddress, bytes.count > 0 else { return sqlite3_bind_zeroblob(handle, index, 0) }
                return sqlite3_bind_blob64(handle, index, base, UInt64(bytes.count), nil)
            }
        }
        if code != SQLITE_OK { try check(code) }
    }

    /// The size from which `bindSparingly` does not copy a value.
    private static let largeBytes = 16 << 10

    /// Copies a small value and borrows a large one, which has to stay alive and unchanged until `clearLargeBindings`. Otherwise a cached
    /// statement would retain a copy of the last large value.
    package func bindSparingly(_ index: Int32, _ value: Value) throws(StoreError) {
        guard value.contentBytes >= Self.largeBytes else { return try bind(index, value) }
        borrowsLarge = true
        try bindBorrowed(index, value)
    }

    /// Clears the bindings if `bindSparingly` has borrowed a value.
    @inlinable package func clearLargeBindings() {
        guard borrowsLarge else { return }
        borrowsLarge = false
        sqlite3_clear_bindings(handle)
    }

    /// Binds without a copy: the bytes have to stay where they are until the statement has run.
    @inlinable package func bindBorrowed(_ index: Int32, blob bytes: UnsafeRawBufferPointer) throws(StoreError) {
        guard let base = bytes.baseAddress, bytes.count > 0 else { return try check(sqlite3_bind_zeroblob(handle, index, 0)) }
        let code = sqlite3_bind_blob64(handle, index, base, UInt64(bytes.count), nil)
        if code != SQLITE_OK { try check(code) }
    }

    /// Binds text without copying, under the same condition.
    @inlinable package func bindBorrowed(_ index: Int32, text bytes: UnsafeRawBufferPointer) throws(StoreError) {
        guard let base = bytes.baseAddress, bytes.count > 0 else { return try check(sqlite3_bind_text(handle, index, "", 0, nil)) }
        let code = sqlite3_bind_text64(
            handle, index, base.assumingMemoryBound(to: CChar.self), UInt64(bytes.count), nil, UInt8(SQLITE_UTF8))
        if code != SQLITE_OK { try check(code) }
    }

    /// Clears all bindings, which releases borrowed values.
    @inlinable package func clearBindings() { sqlite3_clear_bindings(handle) }

    package func bind(_ index: Int32, blob: [UInt8]) throws(StoreError) {
        try check(blob.withUnsafeBytes { bytes in bindBlob(index, bytes) })
    }

    package func bind(_ index: Int32, text: String) throws(StoreError) { try bindText(index, Array(text.utf8)) }

    /// The bytes are copied.
    package func bindBlob(_ index: Int32, _ bytes: UnsafeRawBufferPointer) -> Int32 {
        // A null pointer would bind NULL.
        guard let base = bytes.baseAddress, bytes.count > 0 else { return sqlite3_bind_zeroblob(handle, index, 0) }
        return sqlite3_bind_blob64(handle, index, base, UInt64(bytes.count), patina_sqlite3_transient())
    }

    private func bindText(_ index: Int32, _ text: [UInt8]) throws(StoreError) {
        let code = text.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress, bytes.count > 0 else { return sqlite3_bind_text(handle, index, "", 0, nil) }
            return sqlite3_bind_text64(
                handle, index, base.assumingMemoryBound(to: CChar.self), UInt64(bytes.count), patina_sqlite3_transient(), UInt8(SQLITE_UTF8)
            )
        }
        try check(code)
    }

    @usableFromInline package func check(_ code: Int32) throws(StoreError) {
        guard code == SQLITE_OK else { throw connection.error(code, sql: sql) }
    }

    // MARK: Running

    package var sql: String { sqlite3_sql(handle).map { String(cString: $0) } ?? "" }

    /// True when there is a row to read; false at the end, where the statement is also reset.
    @inlinable package func step() throws(StoreError) -> Bool {
        let code = sqlite3_step(handle)
        if code == SQLITE_ROW { return true }
        if code == SQLITE_DONE {
            sqlite3_reset(handle)
            return false
        }
        throw resetAfterFailure(code)
    }

    @usableFromInline func resetAfterFailure(_ code: Int32) -> StoreError {
        defer { sqlite3_reset(handle) }
        return runError(code)
    }

    /// Runs a statement whose rows, if any, do not matter.
    @inlinable package func run() throws(StoreError) {
        while try step() {}
    }

    /// Ends reading before the last row.
    @inlinable package func reset() { sqlite3_reset(handle) }

    /// Ends reading and forgets the parameters, so that a cached statement holds neither locks nor values.
    @inlinable package func clear() {
        sqlite3_reset(handle)
        sqlite3_clear_bindings(handle)
    }

    // MARK: Columns of the current row. Indexes count from 0.

    /// How often SQLite has recompiled the statement after a schema change.
    package var compilations: Int32 { sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_REPREPARE, 0) }
    package var columnNames: [String] {
        if let known = knownNames, known.compilations == compilations { return known.names }
        let given = (0..<columnCount).map { sqlite3_column_name(handle, $0).map { String(cString: $0) } ?? "" }
        let names = rewrittenCalls.isEmpty ? given : given.map { RewrittenCall.restore($0, rewrittenCalls) }
        knownNames = (compilations, names)
        return names
    }
    /// The text that was compiled for the client's `sql`.
    package func compiledText(of sql: String) -> String { rewrittenCalls.isEmpty ? sql : self.sql }
    /// The highest number of a parameter.
    package var parameterCount: Int { Int(sqlite3_bind_parameter_count(handle)) }
    @inlinable package var columnCount: Int32 { sqlite3_column_count(handle) }
    @inlinable package func isNull(_ index: Int32) -> Bool { sqlite3_column_type(handle, index) == SQLITE_NULL }
    @inlinable package func integer(_ index: Int32) -> Int64 { sqlite3_column_int64(handle, index) }
    @inlinable package func unsigned(_ index: Int32) -> UInt64 { UInt64(bitPattern: integer(index)) }

    /// The bytes of a blob or text, valid until the next step.
    @inlinable package func bytes(_ index: Int32) -> UnsafeRawBufferPointer {
        let base = sqlite3_column_blob(handle, index)
        return UnsafeRawBufferPointer(start: base, count: Int(sqlite3_column_bytes(handle, index)))
    }

    package func blob(_ index: Int32) -> [UInt8] { Array(bytes(index)) }

    package func text(_ index: Int32) -> String { String(decoding: textBytes(index), as: UTF8.self) }

    @inlinable package func textBytes(_ index: Int32) -> UnsafeRawBufferPointer {
        let base = sqlite3_column_text(handle, index)
        return UnsafeRawBufferPointer(start: base, count: Int(sqlite3_column_bytes(handle, index)))
    }

    package func value(_ index: Int32) -> Value { cell(index).value }

    /// The value without a copy, valid until the next step.
    @inlinable package func cell(_ index: Int32) -> Cell { Cell(column: index, of: handle) }

    /// Appends the value as changesets carry it.
    package func appendValue(_ index: Int32, to output: inout [UInt8]) {
        switch sqlite3_column_type(handle, index) {
        case SQLITE_INTEGER: ValueCodec.append(integer: sqlite3_column_int64(handle, index), to: &output)
        case SQLITE_FLOAT: ValueCodec.append(real: sqlite3_column_double(handle, index), to: &output)
        case SQLITE_TEXT: ValueCodec.append(.text, textBytes(index), to: &output)
        case SQLITE_BLOB: ValueCodec.append(.blob, bytes(index), to: &output)
        default: ValueCodec.appendNull(to: &output)
        }
    }

    /// Appends the value as a column of a packed key.
    package func appendKeyColumn(_ index: Int32, to output: inout [UInt8]) {
        switch sqlite3_column_type(handle, index) {
        case SQLITE_INTEGER: PackedKey.append(integer: sqlite3_column_int64(handle, index), to: &output)
        case SQLITE_FLOAT: PackedKey.append(real: sqlite3_column_double(handle, index), to: &output)
        case SQLITE_TEXT: PackedKey.append(.text, textBytes(index), to: &output)
        case SQLITE_BLOB: PackedKey.append(.blob, bytes(index), to: &output)
        default: output.append(PackedKey.KeyType.null.rawValue)
        }
    }
}
