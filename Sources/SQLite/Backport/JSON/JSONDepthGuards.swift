import CSQLite

/// Makes the JSON functions reject `UnsafeJSON` on SQLite 3.45 to 3.53.3, which reads JSONB without limiting its depth.
///
/// Like `JSONBReaders`, the wrappers check their arguments and then call SQLite's implementation: directly, or through a `SideConnection`
/// if the library hides it.
enum JSONDepthGuards {
    private struct Function {
        let name: String
        let count: Int32
        let isAggregate: Bool
        let createsPaths: Bool
        /// All zero where the library hides it.
        let own: patina_sqlite3_function
    }

    /// The first two limit the depth by themselves. `BoundedFunction` guards the others.
    private static let skipped: Set<String> = ["json_valid", "json_error_position", "json_patch", "jsonb_patch"]

    /// Read from the library so that no function is missed. Empty if that failed.
    nonisolated(unsafe) private static let functions: [Function] = QueryMemory.uncharged { (try? list()) ?? [] }

    private static func list() throws(StoreError) -> [Function] {
        let plain = try Connection.unguarded()
        defer { plain.close() }
        let listed = try plain.prepareUncached(
            "SELECT name, narg, type <> 's' FROM pragma_function_list WHERE name GLOB 'json*' OR name GLOB '->*' ORDER BY 1, 2")
        var functions: [Function] = []
        while try listed.step() {
            let (name, count) = (listed.text(0), Int32(clamping: listed.integer(1)))
            if skipped.contains(name) { continue }
            functions.append(
                Function(
                    name: name, count: count, isAggregate: listed.integer(2) != 0,
                    createsPaths: name.hasSuffix("_set") || name.hasSuffix("_insert"),
                    own: patina_sqlite3_own_function(plain.handle, name, count)))
        }
        return functions
    }

    /// False when there is no memory.
    static func install(on database: OpaquePointer) -> Bool {
        if JSONBReaders.areNeeded { return true }
        return !functions.isEmpty && functions.indices.allSatisfy { define($0, on: database) == SQLITE_OK }
    }

    private static func define(_ place: Int, on database: OpaquePointer) -> Int32 {
        let (function, own) = (functions[place], functions[place].own)
        if function.isAggregate, own.call == nil { return BackportedFunctions.installGathering(function.name, on: database) }
        // SQLite reads its options from the lower half of the user data, so the upper half can hold the index into the list.
        let data = UnsafeMutableRawPointer(bitPattern: place << 32 | Int(bitPattern: own.user_data))
        // The flags decide whether the planner may take a result from an index.
        let flags = BackportedFunctions.jsonFlags & (own.call == nil ? ~0 : Int32(bitPattern: own.flags) | SQLITE_INNOCUOUS)
        let body: BackportedFunctions.Body = { JSONDepthGuards.answer($0, $1, $2) }
        guard function.isAggregate else {
            return sqlite3_create_function_v2(database, function.name, function.count, flags, data, body, nil, nil, nil)
        }
        return sqlite3_create_window_function(
            database, function.name, function.count, flags, data, body, own.finish, own.value, own.inverse, nil)
    }

    private static func answer(_ call: OpaquePointer?, _ count: Int32, _ arguments: UnsafeMutablePointer<OpaquePointer?>?) {
        let function = functions[Int(bitPattern: sqlite3_user_data(call)) >> 32]
        let values = SQLArguments(start: arguments, count: Int(count))
        if values.contains(where: { UnsafeJSON.refuses($0, call) }) { return }
        if function.createsPaths, UnsafeJSON.refusesPaths(of: values, call) { return }
        if let direct = function.own.call { return direct(call, count, arguments) }
        CallFailure.reporting(to: call) { () throws(CallFailure) in try JSONBFunctions.passOn(call, values, to: function.name) }
    }
}
