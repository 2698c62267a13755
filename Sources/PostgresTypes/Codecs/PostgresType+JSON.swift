import PatinaCore

extension PostgresType {
    /// The result of `to_json`.
    func json(_ value: Value, _ context: FunctionContext) throws -> PostgresJSON {
        if value.isSQLNull { return .null }
        switch kind {
        case .bool: return PostgresJSON(valid: Array((try value.asInteger() == 0 ? "false" : "true").utf8))
        case .integer, .float, .numeric:
            let text = try text(value, context)
            return text.last?.isDigit == true ? PostgresJSON(valid: text) : try PostgresJSON(string: text)
        case .timestamp, .timestamptz:
            let zone = context.settings.timeZone
            return try PostgresJSON(string: DateTimeText.print(value.asInteger(), as: self, in: zone, separator: "T", hasFullOffset: true))
        case .json, .jsonb: return PostgresJSON(valid: try value.asBytes())
        case .array:
            return PostgresJSON(valid: try PostgresArray(decoding: value).nested("[", "]") { try elementType.json($0, context).text })
        case .record:
            let members: [PostgresJSON.Member] = try PostgresRecord(decoding: value).fields.map {
                let field = try $1.json($2, context)
                try FunctionMeter.charge(field.text.count)
                return (Array($0.utf8), field)
            }
            return try PostgresJSON(members: members, colon: ":", separator: ",")
        default: return try PostgresJSON(string: text(value, context))
        }
    }
}
