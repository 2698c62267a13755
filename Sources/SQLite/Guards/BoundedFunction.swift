import CSQLite

/// A function of SQLite that can take minutes in one call, which nothing interrupts: it works as always, but refuses such calls, and the
/// ones that follow once its statement is to end. SQLite's own does the work, on a connection beside the one that asks, where it can no
/// longer be called.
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
    /// The flag of functions whose results may be JSON; older SQLites pass it over.
    private static let givesSubtype: Int32 = 0x100_0000
    /// What SQLite calls JSON.
    private static let json: UInt32 = 74

    private let name: String
    private let work: Work
    private let interrupter: Interrupter
    private var scratch: Connection?
    /// By the number of arguments.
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

    /// SQLite appends each letter by itself, also once the text is longer than any may be. From 3.41 on it does not.
    static let boundsLetters = sqlite3_libversion_number() < 3_041_000

    /// `printf` answers NULL, not an error, for a text that is too long. Clients and merges have different length limits, so they would
    /// compute different entries for an index. Here it has one limit for both.
    private static let fixesLength = sqlite3_libversion_number() < 3_053_004

    /// Newer SQLites have the others.
    private static let all: [(name: String, work: Work)] = [
        ("json_patch", .members), ("jsonb_patch", .members), ("unhex", .bytes), ("printf", .letters), ("format", .letters),
    ].filter { AllowedSQL.ofLibrary.contains($0.name) && ($0.work != .letters || fixesLength) }

    /// Puts them in the place of SQLite's.
    static func install(on connection: Connection) throws(StoreError) {
        for (name, work) in all { try BoundedFunction(name, work, connection.interrupter).install(on: connection) }
    }

    private func install(on connection: Connection) throws(StoreError) {
        // SQLite lets go of the function, also when this fails.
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
            return "\(name)() takes too long: write less at once (%c repeats letters at most \(Self.letters) times)"
        }
        let size = Int(sqlite3_value_bytes(arguments[0]))
        return WorkLimit.refusal(of: name, bytes: size, times: factor(arguments[1]), work == .members ? "members" : "characters")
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
        // Texts are as long as they may be where the function is called, but see `fixesLength`.
        let limit = work == .letters ? Connection.largestRow : sqlite3_limit(sqlite3_context_db_handle(call), SQLITE_LIMIT_LENGTH, -1)
        sqlite3_limit(opened.handle, SQLITE_LIMIT_LENGTH, limit)
        if let statement = statements[count] { return statement }
        let parameters = count > 0 ? (1...count).map { "?\($0)" }.joined(separator: ", ") : ""
        let compiled = try opened.prepareUncached("SELECT \(name)(\(parameters))")
        statements[count] = compiled
        return compiled
    }
}
