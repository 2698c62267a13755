import PatinaCore
import PatinaPostgresTypes

/// Lets SQLite use the index of a column that has no `IndexKey`, such as a time that is stored in several spellings.
///
/// Such a column is compared through a hosted function, which hides it from the planner. A filter therefore gets an additional range
/// of stored values that includes every matching row.
enum IndexBounds {
    /// The days since 2000-01-01 whose neighbours have four-digit years, and therefore sort as texts.
    private static let sortableDays: ClosedRange<Int64> = -730_000...2_921_000
    private static let microsecondsPerDay: Int64 = 86_400_000_000

    static func adding(to filter: Term) -> Term {
        var ranges: [(column: Term, low: Term?, high: Term?)] = []
        for comparison in filter.conjuncts {
            guard let name = comparison.nativeOperator, ["=", "<", "<=", ">", ">="].contains(name) else { continue }
            for side in 0...1 {
                let (column, value) = (comparison.arguments[side], comparison.arguments[1 - side])
                guard let reference = column.column, reference.source?.column.isIndexed == true, reference.stored?.isStoredAsIs == false,
                    value.type.oid == column.type.oid, !value.traits.contains(.volatile)
                else { continue }
                let index = ranges.firstIndex { $0.column.matches(column) } ?? ranges.count
                if index == ranges.count { ranges.append((column, nil, nil)) }
                if name == "=" || name.hasPrefix(">") == (side == 0) { ranges[index].low = value }
                if name == "=" || name.hasPrefix("<") == (side == 0) { ranges[index].high = value }
            }
        }
        // One bound is not enough, because dates before the year 1 and after 9999 do not sort as texts.
        let bounds = ranges.compactMap { range in range.low.flatMap { low in range.high.flatMap { test(range.column, low, $0) } } }
        return Term.joining(bounds + [filter], with: "AND")
    }

    private static func test(_ column: Term, _ low: Term, _ high: Term) -> Term? {
        let type = column.type
        if type.oid == PostgresType.bpchar.oid, low === high {
            // The stored value may or may not be padded, and "!" follows the space.
            return Term(sql: "(\(column.storedValue) >= rtrim(\(low)) AND \(column.storedValue) < rtrim(\(low)) || '!')")
        }
        guard [.date, .timestamp, .timestamptz].contains(type.kind) else { return nil }
        let limits = [false, true].map { isUpper in
            let function = BoundFunction(isUpper ? "upper bound" : "lower bound", [type, type], .text) { call in
                let days = try call.values.map { try $0.asInteger() / (type.kind == .date ? 1 : microsecondsPerDay) }
                guard days.allSatisfy(sortableDays.contains) else { return isUpper ? .blob([]) : .text([]) }
                // The margin covers the rounding of the division and a stored time zone offset.
                let margin: Int64 = type.kind == .date ? 0 : 2
                return .text(try PostgresType.date.text(.integer(isUpper ? days[1] + 1 + margin : days[0] - margin), call.context))
            }
            return Term(calling: function, [low, high])
        }
        return Term(sql: "(\(column.unchecked) >= \(limits[0]) AND \(column.unchecked) < \(limits[1]))")
    }
}
