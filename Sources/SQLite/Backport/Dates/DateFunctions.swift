import CSQLite

/// Implements the SQL functions that `DateRewriter` inserts to check modifiers and formats at run time.
///
/// The handling of `subsec` is needed before SQLite 3.42, and that of `ceiling` before 3.46.
final class DateFunctions {
    /// A modifier of the current call was `subsec`.
    private var showsFractions = false
    private let modifiers = DateModifiers()

    /// The maximum length of a non-literal modifier. `QueryMemory` does not count the copies made while parsing it.
    private static let longestModifier = 1_000

    private typealias Arguments = UnsafeMutablePointer<OpaquePointer?>
    private typealias Function = @convention(c) (OpaquePointer?, Int32, Arguments?) -> Void

    static func install(on connection: Connection) throws(StoreError) {
        let functions = DateFunctions()
        // The functions that share `showsFractions` are not marked deterministic, so that SQLite runs them every time and in order.
        try functions.add(DateRewriter.modifierFunction, 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, to: connection) { call, _, arguments in
            DateFunctions.of(call)?.modifier(call, arguments, mayShow: false)
        }
        try functions.add(DateRewriter.modifierFunction, 2, SQLITE_UTF8, to: connection) { call, _, arguments in
            DateFunctions.of(call)?.modifier(call, arguments, mayShow: true)
        }
        try functions.add(DateRewriter.formatFunction, 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, to: connection) { call, _, arguments in
            DateFunctions.of(call)?.format(call, arguments)
        }
        try functions.add(DateRewriter.resultFunction, 2, SQLITE_UTF8, to: connection) { call, _, arguments in
            DateFunctions.of(call)?.result(call, arguments)
        }
    }

    private func add(_ name: String, _ count: Int32, _ flags: Int32, to connection: Connection, _ body: Function) throws(StoreError) {
        // SQLite releases the context even if registration fails.
        let context = Unmanaged.passRetained(self).toOpaque()
        let code = sqlite3_create_function_v2(connection.handle, name, count, flags, context, body, nil, nil) { functions in
            if let functions { Unmanaged<DateFunctions>.fromOpaque(functions).release() }
        }
        guard code == SQLITE_OK else { throw .sqlite(code: code, message: "the function \(name) cannot be defined", sql: nil) }
    }

    private static func of(_ call: OpaquePointer?) -> DateFunctions? {
        sqlite3_user_data(call).map { Unmanaged<DateFunctions>.fromOpaque($0).takeUnretainedValue() }
    }

    private func modifier(_ call: OpaquePointer?, _ arguments: Arguments?, mayShow: Bool) {
        guard let argument = arguments?[0], let text = sqlite3_value_text(argument) else { return }
        let count = Int(sqlite3_value_bytes(argument))
        guard count <= Self.longestModifier else {
            return sqlite3_result_error(call, "a date modifier has \(count) bytes; the limit is \(Self.longestModifier)", -1)
        }
        let modifier = String(decoding: UnsafeBufferPointer(start: text, count: count), as: UTF8.self)
        if !modifiers.knowsFractions, DateModifiers.isFraction(modifier) {
            if mayShow { showsFractions = true }
            return sqlite3_result_text(call, "+0 days", -1, patina_sqlite3_transient())
        }
        guard modifiers.know(modifier) else {
            // `ceiling` is SQLite's default behaviour.
            if folded(modifier) == "ceiling" { return sqlite3_result_text(call, "+0 days", -1, patina_sqlite3_transient()) }
            return sqlite3_result_error(call, modifiers.unknown(modifier), -1)
        }
        sqlite3_result_value(call, argument)
    }

    private func format(_ call: OpaquePointer?, _ arguments: Arguments?) {
        guard let argument = arguments?[0], let text = sqlite3_value_text(argument) else { return }
        let count = Int(sqlite3_value_bytes(argument))
        if let reason = DateFormats.refusal(ofLength: count) { return sqlite3_result_error(call, reason, -1) }
        let format = String(decoding: UnsafeBufferPointer(start: text, count: count), as: UTF8.self)
        switch DateFormats.fit(format, modifiers) {
        case .refused(let reason): sqlite3_result_error(call, reason, -1)
        case .format(let text): sqlite3_result_text(call, text, Int32(clamping: text.utf8.count), patina_sqlite3_transient())
        }
    }

    private func result(_ call: OpaquePointer?, _ arguments: Arguments?) {
        guard let arguments else { return }
        let shows = showsFractions || sqlite3_value_int(arguments[0]) == 1
        showsFractions = false
        let value = arguments[1]
        switch sqlite3_value_type(value) {
        case SQLITE_FLOAT where !shows:
            if let seconds = Int64(exactly: sqlite3_value_double(value).rounded(.down)) { sqlite3_result_int64(call, seconds) }
        case SQLITE_TEXT where !shows:
            guard let text = sqlite3_value_text(value) else { return }
            // Without ".678".
            let count = max(0, sqlite3_value_bytes(value) - 4)
            text.withMemoryRebound(to: CChar.self, capacity: Int(count)) {
                sqlite3_result_text(call, $0, count, patina_sqlite3_transient())
            }
        default: sqlite3_result_value(call, value)
        }
    }
}
