import CSQLite

/// Wraps a built-in function that can run for minutes in one uninterruptible call, such as `json_patch` or `printf`.
///
/// The wrapper rejects calls that would take too long, and all calls of an interrupted statement. It shadows the built-in function, so it
/// evaluates the other calls on a separate connection.
final class BoundedFunction {
    /// What the time of a call grows with.
    private enum Work {
        /// The first argument's bytes times the second one's members, or bytes.
        case members, bytes
        /// `FormatWork`
        case letters
    }

    /// The characters that one `printf` call may append: about a second of work.
    private static let letters = 50_000_000
    /// SQLITE_RESULT_SUBTYPE, for functions that may return JSON. Older versions ignore it.
    private static let givesSubtype: Int32 = 0x100_0000
    /// The subtype with which SQLite marks JSON values.
    private static let json: UInt32 = 74

    private let name: String
    private let work: Work
    private let interrupter: Interrupter
    private var scratch: Connection?
    /// The compiled calls, by number of arguments.
    private var statements: [Int32: PreparedStatement] = [:]

    private init(_ name: String, _ work: Work, _ interrupter: Interrupter) {
        self.name = name
        self.work = work
        self.interrupter = interrupter
    }

    deinit {
        statements = [:]
        scratch?.close()
    }

    /// Before 3.41, SQLite appends repeated characters one by one, even after the text has exceeded the length limit.
    static let boundsLetters = sqlite3_libversion_number() < 3_041_000

    /// `printf` returns NULL, not an error, if the text is too long. Clients and merges have different length limits and would compute
    /// different index entries, so the wrapper uses one limit for both.
    private static let fixesLength = sqlite3_libversion_number() < 3_053_004

    /// Only the functions that this SQLite has are wrapped.
    private static let all: [(name: String, work: Work)] = [
        ("json_patch", .members), ("jsonb_patch", .members), ("unhex", .bytes), ("printf", .letters), ("format", .letters),
    ].filter { AllowedSQL.ofLibrary.contains($0.name) && ($0.work != .letters || fixesLength) }

    /// Registers the wrappers under the built-in names.
    static func install(on connection: Connection) throws(StoreError) {
        for (name, work) in all { try BoundedFunction(name, work, connection.interrupter).install(on: connection) }
    }

    private func install(on connection: Connection) throws(StoreError) {
        // SQLite releases the context even if registration fails.
        let code = sqlite3_create_function_v2(
            connection.handle, name, work == .letters ? -1 : 2,
            SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS | (work == .members ? Self.givesSubtype : 0),
            Unmanaged.passRetained(self).toOpaque(),
            { call, count, arguments in
                guard let function = sqlite3_user_data(call) else { return }
                let values = UnsafeBufferPointer(start: arguments, count: Int(count))
                Unmanaged<BoundedFunction>.fromOpaque(function).takeUnretainedValue().answer(call, values)
            }, nil, nil, { function in if let function { Unmanaged<BoundedFunction>.fromOpaque(function).release() } })
        guard code == SQLITE_OK else { throw .sqlite(code: code, message: "the function \(name) cannot be defined", sql: nil) }
    }

    private func answer(_ call: OpaquePointer?, _ arguments: UnsafeBufferPointer<OpaquePointer?>) {
        if interrupter.endsStatement { return sqlite3_result_error_code(call, SQLITE_INTERRUPT) }
        if work == .members, JSONBReaders.areNeeded, arguments.contains(where: { JSONBReaders.isJSONB($0) }) {
            return CallFailure.reporting(to: call) { () throws(CallFailure) in
                try JSONBFunctions.answer(call, arguments, as: .patch, encodes: false)
            }
        }
        if work == .members, arguments.contains(where: { UnsafeJSON.refuses($0, call) }) { return }
        if let refusal = refusal(arguments) { return sqlite3_result_error(call, refusal, -1) }
        do throws(StoreError) {
            let statement = try prepared(Int32(arguments.count), for: call)
            defer { statement.clear() }
            for (place, argument) in arguments.enumerated() {
                try statement.check(sqlite3_bind_value(statement.handle, Int32(place + 1), argument))
            }
            guard try statement.step() else { return }
            sqlite3_result_value(call, sqlite3_column_value(statement.handle, 0))
            if work == .members, sqlite3_column_type(statement.handle, 0) == SQLITE_TEXT { sqlite3_result_subtype(call, Self.json) }
        } catch {
            sqlite3_result_error(call, error.description, -1)
            if case .sqlite(let code, _, _) = error { sqlite3_result_error_code(call, code) }
        }
    }

    /// Why a call takes too long; nil when it does not.
    private func refusal(_ arguments: UnsafeBufferPointer<OpaquePointer?>) -> String? {
        if work == .letters {
            if !Self.boundsLetters || FormatWork.letters(arguments, limit: Self.letters) <= Self.letters { return nil }
            return "\(name)() takes too long: produce less text per call (%c repeats a character at most \(Self.letters) times)"
        }
        let size = Int(sqlite3_value_bytes(arguments[0]))
        return CallCostLimit.refusal(of: name, bytes: size, times: factor(arguments[1]), work == .members ? "members" : "characters")
    }

    /// How often the function may go through its first argument.
    private func factor(_ argument: OpaquePointer?) -> Int {
        let count = Int(sqlite3_value_bytes(argument))
        guard work == .members, sqlite3_value_type(argument) == SQLITE_TEXT, let text = sqlite3_value_text(argument) else {
            return count
        }
        // Each member has a colon.
        return UnsafeBufferPointer(start: text, count: count).reduce(1) { $0 + ($1 == UInt8(ascii: ":") ? 1 : 0) }
    }

    private func prepared(_ count: Int32, for call: OpaquePointer?) throws(StoreError) -> PreparedStatement {
        let opened = if let scratch { scratch } else { try Connection.unguarded() }
        scratch = opened
        // Uses the caller's length limit, except as described at `fixesLength`.
        let limit = work == .letters ? Connection.largestRow : sqlite3_limit(sqlite3_context_db_handle(call), SQLITE_LIMIT_LENGTH, -1)
        sqlite3_limit(opened.handle, SQLITE_LIMIT_LENGTH, limit)
        if let statement = statements[count] { return statement }
        let parameters = count > 0 ? (1...count).map { "?\($0)" }.joined(separator: ", ") : ""
        let compiled = try opened.prepareUncached("SELECT \(name)(\(parameters))")
        statements[count] = compiled
        return compiled
    }
}
