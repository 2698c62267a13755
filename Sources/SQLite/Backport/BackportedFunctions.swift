import CSQLite

/// Defines the SQL functions that Corrosion's bundled SQLite has and an older system library lacks.
///
/// They keep their standard names, so a schema that calls them also works with a newer SQLite. A connection registers them when SQLite
/// first reports one as missing, so other connections pay nothing.
///
/// This backport is frozen: add nothing to it. Each function can go at the version in its `since`; the last ones are `unistr` (3.50) and
/// the fix for `concat_ws` (3.50.2). The `patina_…` helpers have to stay as long as stored schemas may call them.
package enum BackportedFunctions {
    typealias Body = @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void

    /// The name of two-argument `json_valid` in schemas. An older SQLite reports a malformed database if a built-in function has the wrong
    /// argument count, but tolerates an unknown function until it is called.
    static let validFunction = "patina_json_valid"
    /// `JSONBFunctions.decode`
    static let textFunction = "patina_json_text"

    private static let flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS
    /// The flags of functions that read and set the JSON subtype. SQLite before 3.45 ignores the last flag.
    static let jsonFlags = flags | SQLITE_SUBTYPE | 0x100_0000

    private struct Scalar {
        let name: String
        let counts: [Int32]
        /// The first SQLite version with this function. Patina's own helpers may occur in a schema and are always defined.
        let since: Int32
        let body: @Sendable (OpaquePointer?, SQLArguments) throws(CallFailure) -> Void

        init(
            _ name: String, _ counts: [Int32], since: Int32 = .max,
            _ body: @escaping @Sendable (OpaquePointer?, SQLArguments) throws(CallFailure) -> Void
        ) { (self.name, self.counts, self.since, self.body) = (name, counts, since, body) }
    }

    private static let scalars: [Scalar] =
        [
            Scalar("unhex", [1, 2], since: 3_041_000, TextFunctions.unhex),
            Scalar("octet_length", [1], since: 3_043_000) { TextFunctions.octetLength($0, $1) },
            Scalar("concat", [-1], since: 3_044_000) { (call, values) throws(CallFailure) in
                try TextFunctions.concatenate(call, values, isSeparated: false)
            },
            Scalar("concat_ws", [-1], since: 3_044_000) { (call, values) throws(CallFailure) in
                try TextFunctions.concatenate(call, values, isSeparated: true)
            },
            Scalar("if", [-1], since: 3_048_000, TextFunctions.choose),
            // A variadic definition would shadow the built-in one with three arguments.
            Scalar("iif", [2], since: 3_048_000, TextFunctions.choose),
            Scalar("iif", Array(4...9), since: 3_049_000, TextFunctions.choose),
            Scalar("unistr", [1], since: 3_050_000, TextFunctions.unescape),
            Scalar("unistr_quote", [1], since: 3_050_000, TextFunctions.quote),
            Scalar("timediff", [2], since: 3_043_000, CalendarFunctions.difference),
            Scalar(CalendarFunctions.floorFunction, [2], CalendarFunctions.floor),
            Scalar(CalendarFunctions.partFunction, [2], CalendarFunctions.part),
            Scalar("json_error_position", [1], since: 3_042_000) { (call, values) throws(CallFailure) in
                try JSONBFunctions.findFault(call, values[0])
            },
            Scalar("json_valid", [2], since: 3_045_000, JSONBFunctions.validate), Scalar(validFunction, [2], JSONBFunctions.validate),
            Scalar("json_pretty", [1, 2], since: 3_046_000, JSONBFunctions.indent),
            Scalar("jsonb", [1], since: 3_045_000) { (call, values) throws(CallFailure) in try JSONBFunctions.encode(call, values[0]) },
            Scalar(textFunction, [1]) { (call, values) throws(CallFailure) in try JSONBFunctions.decode(call, values[0]) },
        ] + [.array, .extract, .insert, .object, .patch, .remove, .replace, .set].map(encoding)

    /// `jsonb_set` for `json_set`.
    private static func encoding(_ function: JSONBFunctions.Function) -> Scalar {
        Scalar("jsonb" + function.rawValue.dropFirst(4), [function == .patch ? 2 : -1], since: 3_045_000) {
            (call, values) throws(CallFailure) in try JSONBFunctions.answer(call, values, as: function, encodes: true)
        }
    }

    /// The backported aggregate functions.
    package static let aggregates = ["string_agg", "jsonb_group_array", "jsonb_group_object"]

    /// Whether SQLite's message reports a missing function, in a statement or in the schema.
    static func isMissing(_ message: String) -> Bool {
        // Other errors may quote what a client wrote.
        let isOfSchema = message.hasPrefix("malformed database schema") || message.hasPrefix("error in ")
        return ["no such function: ", "unknown function: ", "wrong number of arguments to function "].contains {
            isOfSchema ? message.contains($0) : message.hasPrefix($0)
        }
    }

    /// Replaces the `concat_ws` of SQLite 3.44 to 3.50.1, which leaves out empty texts. False when there is no memory.
    static func correctConcatenation(on database: OpaquePointer) -> Bool {
        guard (3_044_000..<3_050_002).contains(sqlite3_libversion_number()) else { return true }
        let body: Body = { call, count, arguments in
            CallFailure.reporting(to: call) { () throws(CallFailure) in
                try TextFunctions.concatenate(call, SQLArguments(start: arguments, count: Int(count)), isSeparated: true)
            }
        }
        return sqlite3_create_function_v2(database, "concat_ws", -1, flags, nil, body, nil, nil, nil) == SQLITE_OK
    }

    /// False when there is no memory.
    package static func install(on database: OpaquePointer) -> Bool {
        let version = sqlite3_libversion_number()
        var codes: [Int32] = []
        for (place, scalar) in scalars.enumerated() where version < scalar.since {
            let body: Body = { call, count, arguments in
                let scalar = BackportedFunctions.scalars[Int(bitPattern: sqlite3_user_data(call))]
                CallFailure.reporting(to: call) { () throws(CallFailure) in
                    if Interrupter.endsStatementOfThread { throw .code(SQLITE_INTERRUPT) }
                    try scalar.body(call, SQLArguments(start: arguments, count: Int(count)))
                }
            }
            let flags = scalar.name.hasPrefix("jsonb") ? jsonFlags : flags
            codes += scalar.counts.map {
                sqlite3_create_function_v2(
                    database, scalar.name, $0, flags, UnsafeMutableRawPointer(bitPattern: place), body, nil, nil, nil)
            }
        }
        if version < 3_044_000 { codes.append(installJoining(on: database)) }
        if version < 3_045_000 { codes += ["jsonb_group_array", "jsonb_group_object"].map { installGathering($0, on: database) } }
        return codes.allSatisfy { $0 == SQLITE_OK }
    }

    private static func installJoining(on database: OpaquePointer) -> Int32 {
        sqlite3_create_window_function(
            database, "string_agg", 2, flags, nil,
            { call, _, arguments in
                CallFailure.reporting(to: call) { () throws(CallFailure) in
                    guard let row = try UnsafeRawBufferPointer.text(of: arguments?[0]) else { return }
                    try AggregateBuffer.add(row, separator: try UnsafeRawBufferPointer.text(of: arguments?[1]), to: call)
                }
            }, { AggregateBuffer.give(to: $0, in: nil, isLast: true) }, { AggregateBuffer.give(to: $0, in: nil, isLast: false) },
            { call, _, arguments in
                if sqlite3_value_type(arguments?[0]) == SQLITE_NULL { return }
                CallFailure.reporting(to: call) { () throws(CallFailure) in try AggregateBuffer.removeFirst(of: call) }
            }, nil)
    }

    /// Defines `json_group_array`, `json_group_object`, or one of their forms for JSONB.
    static func installGathering(_ name: String, on database: OpaquePointer) -> Int32 {
        let add: Body = { call, count, arguments in
            CallFailure.reporting(to: call) { () throws(CallFailure) in
                try JSONBFunctions.gather(call, SQLArguments(start: arguments, count: Int(count)))
            }
        }
        let remove: Body = { call, _, _ in
            CallFailure.reporting(to: call) { () throws(CallFailure) in try AggregateBuffer.removeFirst(of: call) }
        }
        // `AggregateBuffer` returns JSON text for a function that has user data.
        let asText = UnsafeMutableRawPointer(bitPattern: name.hasPrefix("jsonb") ? 0 : 1)
        if name.hasSuffix("array") {
            return sqlite3_create_window_function(
                database, name, 1, jsonFlags, asText, add, { AggregateBuffer.give(to: $0, in: .array, isLast: true) },
                { AggregateBuffer.give(to: $0, in: .array, isLast: false) }, remove, nil)
        }
        return sqlite3_create_window_function(
            database, name, 2, jsonFlags, asText, add, { AggregateBuffer.give(to: $0, in: .object, isLast: true) },
            { AggregateBuffer.give(to: $0, in: .object, isLast: false) }, remove, nil)
    }
}

extension Connection {
    /// Registers `BackportedFunctions` and `DateFunctions`. Returns false if they were registered already, or on failure.
    @discardableResult
    package func addBackportedFunctions() -> Bool {
        if hasBackportedFunctions { return false }
        // The functions belong to the connection, so they are not charged to the current statement.
        hasBackportedFunctions = QueryMemory.uncharged {
            guard (try? DateFunctions.install(on: self)) != nil else { return false }
            return BackportedFunctions.install(on: handle) && NextVersionFunctions.install(on: self)
        }
        return hasBackportedFunctions
    }

    /// The error of a failed compilation; nil if a missing function has just been registered and the caller should retry.
    func compileError(_ code: Int32, sql: String?) -> StoreError? {
        let (reported, error) = (errorMessage, self.error(code, sql: sql))
        return BackportedFunctions.isMissing(reported) && addBackportedFunctions() ? nil : NextVersionFunctions.explained(error)
    }
}

extension PreparedStatement {
    /// The error of a failed step. Call this before resetting the statement.
    package func runError(_ code: Int32) -> StoreError {
        let (message, error) = (connection.errorMessage, connection.error(code, sql: sql))
        if BackportedFunctions.isMissing(message), connection.addBackportedFunctions() {
            return .sqlite(code: StoreError.lateFunctionsCode, message: "the schema changed as the statement started: try again", sql: sql)
        }
        return error
    }
}

extension StoreError {
    /// An extended code of SQLITE_SCHEMA, for which SQLite defines none.
    fileprivate static let lateFunctionsCode = SQLITE_SCHEMA | 1 << 8

    /// SQLite recompiled a running statement and missed a backported function. The function is registered now, so a retry will work.
    package var needsRetryWithBackports: Bool { if case .sqlite(Self.lateFunctionsCode, _, _) = self { true } else { false } }
}
