import PatinaCore
import PatinaJSON
import PatinaRhai

/// The template functions `service`, `key` and `keys`. They are queries, so they have the rights and the change detection of `sql`.
struct DiscoveryFunctions {
    static let names = ["service", "key", "keys"]

    /// Runs a query of the template. The table of the keys does not exist until the first one is written.
    let query: (Statement, _ tableMayBeMissing: Bool) throws(ScriptHostError) -> QueryRows

    /// nginx rejects the weight 0, which asks for no traffic.
    private static let instances = """
        SELECT node, id, name, address, port, endpoint, weight, status, region, tags, meta FROM __patina_services \
        WHERE name = ? AND healthy AND weight > 0
        """
    /// A value with Consul's flags starts with a marker and the flags.
    private static let entries = """
        SELECT key, CASE WHEN substr(value, 1, 4) = x'FF464C47' THEN substr(value, 13) ELSE value END FROM consul_kv \
        WHERE value IS NOT NULL AND
        """

    /// Returns nil if the arguments do not match.
    func call(_ name: String, _ arguments: [ScriptValue]) throws(ScriptHostError) -> ScriptValue? {
        guard var first = arguments.first.flatMap(Self.text) else { return nil }
        // No key starts with a slash, and consul-template ignores one.
        if name != "service", first.hasPrefix("/") { first.removeFirst() }
        switch (name, arguments.count) {
        case ("service", 1): return try service(first, tag: nil)
        case ("service", 2):
            guard let tag = Self.text(arguments[1]) else { return nil }
            return try service(first, tag: tag)
        case ("key", 1), ("key", 2):
            if let row = try query(Statement("\(Self.entries) key = ?", .positional([.text(first)])), true).rows.first {
                let value = Self.value(row[1])
                if case .blob = value {
                    throw ScriptHostError("the value of the key \(first.debugDescription) is not UTF-8 text: store it as Base64")
                }
                return value
            }
            guard arguments.count == 2 else {
                throw ScriptHostError("waiting for the key \(first.debugDescription): set it, or pass a default as in key(name, \"text\")")
            }
            return arguments[1]
        case ("keys", 1):
            let range = "key >= ?1 AND key < ?1 || CAST(x'FF' AS TEXT)"
            var found = ScriptMap()
            for row in try query(Statement("\(Self.entries) \(range)", .positional([.text(first)])), true).rows {
                let rest = SQLiteValue(row[0]).text.utf8.dropFirst(first.utf8.count)
                // Consul's tools create an empty key for a folder.
                if !rest.isEmpty { found[String(decoding: rest, as: UTF8.self)] = Self.value(row[1]) }
            }
            return .map(found)
        default: return nil
        }
    }

    /// The text of a string, or of a cell that is not NULL.
    private static func text(_ value: ScriptValue) -> String? {
        switch value {
        case .string(let text, _): text
        case .object(let object, _): object.isMissing ? nil : (object as? SQLiteValue)?.text
        default: nil
        }
    }

    /// A key's value as a string, or as a blob if it is not UTF-8.
    private static func value(_ cell: Value) -> ScriptValue {
        guard case .blob(let bytes) = cell else { return .string(SQLiteValue(cell).text) }
        return String(validating: bytes, as: UTF8.self).map { .string($0) } ?? .blob(bytes)
    }

    private func service(_ name: String, tag: String?) throws(ScriptHostError) -> ScriptValue {
        let sql = Self.instances + (tag == nil ? "" : " AND tag = ?") + " ORDER BY node, id"
        let result = try query(Statement(sql, .positional([name, tag].compactMap { $0.map { Value.text($0) } })), false)
        var instances: [ScriptValue] = []
        for row in result.rows {
            var instance = ScriptMap()
            for (column, cell) in zip(result.columns, row) {
                switch column {
                case "tags": instance[column] = .array((Self.json(cell).array ?? []).map { .string($0.string ?? "") })
                case "meta":
                    guard case .object(let members) = Self.json(cell) else { continue }
                    instance[column] = .map(ScriptMap(members.map { ($0.key, ScriptValue.string($0.value.string ?? "")) }))
                default: instance[column] = SQLiteValue(cell).comparand
                }
            }
            instances.append(.map(instance))
        }
        return .array(instances)
    }

    private static func json(_ cell: Value) -> JSONValue {
        guard case .text(let bytes) = cell else { return .null }
        return (try? JSONValue(json: bytes)) ?? .null
    }
}
