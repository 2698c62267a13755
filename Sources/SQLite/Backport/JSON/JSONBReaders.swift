import CSQLite

/// Wraps the `json…` functions and the operators `->` and `->>` so that they read JSONB and reject `UnsafeJSON`. This is needed only before
/// SQLite 3.45.
///
/// The wrappers use the built-in names, so no SQL text changes: expression indexes still match, and a schema means the same to every
/// SQLite. A call without JSONB goes straight to SQLite's implementation, which `patina_sqlite3_own_function` finds. If the library hides
/// it, a `SideConnection` evaluates the call unchanged, and the two aggregates are not wrapped.
enum JSONBReaders {
    /// False for a SQLite that reads JSONB by itself.
    static let areNeeded = sqlite3_libversion_number() < 3_045_000

    private typealias Function = JSONBFunctions.Function
    private typealias Body = BackportedFunctions.Body

    /// `BoundedFunction` handles `json_patch`. SQLite's implementations need the user data pointer, so each wrapper is a separate closure
    /// that carries its index in this list.
    private static let scalars: [(function: Function, count: Int32, body: Body)] = [
        (.extract, -1, { JSONBReaders.read(0, $0, $1, $2) }), (.arrow, 2, { JSONBReaders.read(1, $0, $1, $2) }),
        (.longArrow, 2, { JSONBReaders.read(2, $0, $1, $2) }), (.json, 1, { JSONBReaders.read(3, $0, $1, $2) }),
        (.type, 1, { JSONBReaders.read(4, $0, $1, $2) }), (.type, 2, { JSONBReaders.read(5, $0, $1, $2) }),
        (.arrayLength, 1, { JSONBReaders.read(6, $0, $1, $2) }), (.arrayLength, 2, { JSONBReaders.read(7, $0, $1, $2) }),
        (.remove, -1, { JSONBReaders.read(8, $0, $1, $2) }), (.quote, 1, { JSONBReaders.build(9, $0, $1, $2) }),
        (.array, -1, { JSONBReaders.build(10, $0, $1, $2) }), (.object, -1, { JSONBReaders.build(11, $0, $1, $2) }),
        (.set, -1, { JSONBReaders.build(12, $0, $1, $2) }), (.insert, -1, { JSONBReaders.build(13, $0, $1, $2) }),
        (.replace, -1, { JSONBReaders.build(14, $0, $1, $2) }), (.valid, 1, { JSONBReaders.validate(15, $0, $1, $2) }),
    ]

    private static let aggregates: [(name: String, count: Int32, body: Body)] = [
        ("json_group_array", 1, { JSONBReaders.gather(16, $0, $1, $2) }), ("json_group_object", 2, { JSONBReaders.gather(17, $0, $1, $2) }),
    ]

    /// SQLite's implementations, in the order of both lists; zeroed where one is not found. They do not depend on a connection.
    nonisolated(unsafe) private static let own: UnsafeMutablePointer<patina_sqlite3_function> = {
        let wanted = scalars.map { ($0.function.rawValue, $0.count) } + aggregates.map { ($0.name, $0.count) }
        let found = UnsafeMutablePointer<patina_sqlite3_function>.allocate(capacity: wanted.count)
        found.initialize(repeating: patina_sqlite3_function(), count: wanted.count)
        // This runs once per process, so it is not charged to the current statement.
        QueryMemory.uncharged {
            guard let scratch = try? Connection.unguarded() else { return }
            defer { scratch.close() }
            for (place, (name, count)) in wanted.enumerated() { found[place] = patina_sqlite3_own_function(scratch.handle, name, count) }
        }
        return found
    }()

    /// True if calls without JSONB go directly to SQLite's implementations.
    static var areDirect: Bool { areNeeded && (0..<scalars.count + aggregates.count).allSatisfy { own[$0].call != nil } }

    /// False when there is no memory, or a statement is running.
    static func install(on database: OpaquePointer) -> Bool {
        guard areNeeded else { return true }
        let (own, flags) = (own, BackportedFunctions.jsonFlags)
        for (place, (function, count, body)) in scalars.enumerated() {
            let name = own[place].name
            let code =
                name == nil
                ? sqlite3_create_function_v2(database, function.rawValue, count, flags, nil, body, nil, nil, nil)
                : sqlite3_create_function_v2(database, name, count, flags, own[place].user_data, body, nil, nil, nil)
            guard code == SQLITE_OK else { return false }
        }
        for (offset, aggregate) in aggregates.enumerated() {
            let found = own[scalars.count + offset]
            guard found.call != nil else { continue }
            let code = sqlite3_create_window_function(
                database, found.name, aggregate.count, flags, found.user_data, aggregate.body, found.finish, found.value, found.inverse, nil
            )
            guard code == SQLITE_OK else { return false }
        }
        return true
    }

    private typealias Arguments = UnsafeMutablePointer<OpaquePointer?>

    @inline(__always)
    static func isJSONB(_ value: OpaquePointer?) -> Bool { sqlite3_value_type(value) == SQLITE_BLOB && JSONB.bytes(of: value) != nil }

    /// For functions whose first argument is a document and the only one that can be JSONB.
    @inline(__always)
    private static func read(_ place: Int, _ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments?) {
        if count > 0, UnsafeJSON.refuses(arguments?[0], call) { return }
        if let direct = own[place].call, count == 0 || !isJSONB(arguments?[0]) { return direct(call, count, arguments) }
        translate(place, call, SQLArguments(start: arguments, count: Int(count)))
    }

    private static func build(_ place: Int, _ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments?) {
        let values = SQLArguments(start: arguments, count: Int(count))
        let function = scalars[place].function
        if count > 0, function.isEdit, UnsafeJSON.refuses(values[0], call) { return }
        if function.createsPaths, UnsafeJSON.refusesPaths(of: values, call) { return }
        if let direct = own[place].call, !values.contains(where: { isJSONB($0) }) { return direct(call, count, arguments) }
        translate(place, call, values)
    }

    /// `json_valid` without flags, which reads a blob as text.
    private static func validate(_ place: Int, _ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments?) {
        if ContainerLabels.occur(in: arguments?[0]) { return sqlite3_result_int(call, 0) }
        if let direct = own[place].call { return direct(call, count, arguments) }
        CallFailure.reporting(to: call) { () throws(CallFailure) in
            try JSONBFunctions.passOn(call, SQLArguments(start: arguments, count: Int(count)), to: Function.valid.rawValue)
        }
    }

    @inline(never)
    private static func translate(_ place: Int, _ call: OpaquePointer?, _ arguments: SQLArguments) {
        CallFailure.reporting(to: call) { () throws(CallFailure) in
            let function = scalars[place].function
            if arguments.contains(where: { isJSONB($0) }) {
                return try JSONBFunctions.answer(call, arguments, as: function, encodes: false)
            }
            try JSONBFunctions.passOn(call, arguments, to: function.rawValue)
        }
    }

    /// The step function of an aggregate. The value is the last argument.
    private static func gather(_ place: Int, _ call: OpaquePointer?, _ count: Int32, _ arguments: Arguments?) {
        guard let direct = own[place].call, let arguments else { return }
        let last = Int(count) - 1
        guard isJSONB(arguments[last]) else { return direct(call, count, arguments) }
        CallFailure.reporting(to: call) { () throws(CallFailure) in
            try JSONBFunctions.evaluate(.json, [arguments[last]], call) { text in
                var row = last == 0 ? [text] : [arguments[0], text]
                direct(call, count, &row)
            }
        }
    }
}
