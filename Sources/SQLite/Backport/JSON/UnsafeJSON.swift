import CSQLite

/// Finds the arguments that crash the JSON functions of SQLite before 3.53.4.
///
/// - Before 3.45 the parser accepts `ContainerLabels`.
/// - From 3.45 on, JSONB is read recursively without a depth limit.
/// - `json_set` and `json_insert` recurse once for each step of a path.
enum UnsafeJSON {
    /// False for a SQLite that is known to refuse all of these by itself.
    static let mustBeRefused = sqlite3_libversion_number() < 3_053_004

    /// The error to report instead of passing this value to SQLite; nil if it is safe.
    static func fault(in value: OpaquePointer?) -> CallFailure? {
        // For those versions `JSONBText` converts JSONB to text and validates it on the way.
        if JSONBReaders.areNeeded { return !JSONBReaders.isJSONB(value) && ContainerLabels.occur(in: value) ? .malformedJSON : nil }
        // Each level takes at least one byte.
        guard mustBeRefused, sqlite3_value_type(value) == SQLITE_BLOB, sqlite3_value_bytes(value) > JSONB.depthLimit,
            let bytes = JSONB.bytes(of: value)
        else { return nil }
        return fault(in: bytes, elements: 0..<bytes.count, depth: 1)
    }

    /// An element that does not fit into its container is refused too, because SQLite would follow it to a depth that is not checked here.
    private static func fault(in bytes: UnsafeRawBufferPointer, elements: Range<Int>, depth: Int) -> CallFailure? {
        var place = elements.lowerBound
        while place < elements.upperBound {
            guard let element = JSONB.element(bytes, at: place, end: elements.upperBound) else { return .malformedJSON }
            if element.kind == .array || element.kind == .object {
                guard depth <= JSONB.depthLimit else { return .message("JSON nested too deep: the limit is \(JSONB.depthLimit) levels") }
                if let found = fault(in: bytes, elements: element.payload, depth: depth + 1) { return found }
            }
            place = element.payload.upperBound
        }
        return nil
    }

    /// Fails the call and returns true if the value is unsafe.
    static func refuses(_ value: OpaquePointer?, _ call: OpaquePointer?) -> Bool {
        guard let fault = fault(in: value) else { return false }
        CallFailure.reporting(to: call) { () throws(CallFailure) in throw fault }
        return true
    }

    /// The same for the paths among the arguments of `json_set` or `json_insert`.
    ///
    /// Dots and brackets within quoted labels count as steps too, because versions of SQLite differ in where such a label ends.
    static func refusesPaths(of arguments: SQLArguments, _ call: OpaquePointer?) -> Bool {
        for place in stride(from: 1, to: arguments.count, by: 2) {
            let type = sqlite3_value_type(arguments[place])
            guard type == SQLITE_TEXT || type == SQLITE_BLOB, sqlite3_value_bytes(arguments[place]) > JSONB.depthLimit,
                let start = sqlite3_value_blob(arguments[place])
            else { continue }
            let path = UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(arguments[place])))
            guard path.count(where: { $0.equals(".") || $0.equals("[") }) > JSONB.depthLimit else { continue }
            sqlite3_result_error(call, "JSON path too deep: the limit is \(JSONB.depthLimit) steps", -1)
            return true
        }
        return false
    }
}
