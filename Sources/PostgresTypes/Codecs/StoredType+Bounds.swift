import PatinaCore

/// Converts working forms to values that SQLite can compare with a column's canonical stored values.
extension StoredType {
    /// A value that compares with each stored value as `value` does, even if the column cannot hold it. For an address, that holds only
    /// for equality. A numeric column must have at most 15 digits.
    package func comparand(_ value: Value) throws -> Value {
        switch type.kind {
        case .inet: return try PostgresInet(value).value(as: type)
        case .numeric: return try Self.comparand(PostgresNumeric(value))
        case .date, .timestamp, .timestamptz:
            let time = try value.asInteger()
            guard PostgresTime.isFinite(time) else { break }
            let year = CivilDate(days: type.kind == .date ? time : PostgresTime.date(of: time)).year
            // These characters sort between the digits and the infinities.
            guard (1...9_999).contains(year) else { return .text(year < 1 ? "/" : ":") }
        default: break
        }
        return try store(value)
    }

    private static func comparand(_ number: PostgresNumeric) throws -> Value {
        if number.isNaN { return .text(number.text) }
        let nearest = number.double
        guard nearest.isFinite else { return .real(nearest) }
        // A longer number can round to a stored one. Decimals of 15 digits are several doubles apart, so the next double is free.
        let rounded = try PostgresNumeric(text: Array(nearest.description.utf8)).trimmed
        let difference = number - rounded
        if difference.isZero || rounded.magnitude.digitCount > 15 { return .real(nearest) }
        return .real(difference.isNegative ? nearest.nextDown : nearest.nextUp)
    }

    /// For a numeric that is stored as a text, a bound of the texts that differ from `value` only in trailing zeros.
    package static func digitsBound(_ value: Value, isUpper: Bool) throws -> Value {
        let number = try PostgresNumeric(value)
        guard number.special == nil else { return .text(number.text) }
        let shortest = number.trimmed
        return .text(shortest.text + (!isUpper ? [] : Array((shortest.scale > 0 ? "0:" : ".0:").utf8)))
    }

    /// For a date or timestamp column that is cast to `wider`, an inclusive bound of the stored values on one side of `value`.
    package func bound(_ value: Value, of wider: PostgresType, isUpper: Bool, _ context: FunctionContext) throws -> Value {
        var time = try value.asInteger()
        guard PostgresTime.isFinite(time) else { return try comparand(value) }
        if wider.kind == .timestamptz, time < .max - 16 * PostgresTime.day {
            // Near a change of the offset, local times are not in the order of their instants.
            let offsets = (-2...2).map { context.settings.timeZone.period(at: time + Int64($0) * PostgresTime.day).offset }
            time += ((isUpper ? offsets.max() : offsets.min()) ?? 0) * 1_000_000
        }
        return try comparand(.integer(type.kind == .date ? PostgresTime.date(of: time) : time))
    }
}
