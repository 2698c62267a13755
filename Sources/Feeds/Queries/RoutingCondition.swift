import PatinaCore
import PatinaStore

/// A `column = value` condition that a row must satisfy to affect a subscribed query. It routes a changed row to its subscriptions by a
/// hash lookup, without running SQL.
struct RoutingCondition: Hashable {
    enum Operand: Hashable {
        /// A parameter, by its zero-based index.
        case parameter(Int)
        case value(Value)
    }

    var column: Int
    var comparison: QueryTable.Comparison
    var operand: Operand

    /// Parses `column = value` or `value = column` from a condition on the source.
    init?(_ term: SelectShape.Term, _ source: SelectShape.Source, _ text: QueryText) {
        let range = term.tokens
        guard let equals = range.first(where: { text.isSymbol($0, "=") }) else { return nil }
        let (left, right) = (range.lowerBound..<equals, (equals + 1)..<range.upperBound)
        if let column = Self.column(left, source, text), let operand = Self.operand(right, text) {
            (self.column, self.operand) = (column, operand)
        } else if let column = Self.column(right, source, text), let operand = Self.operand(left, text) {
            (self.column, self.operand) = (column, operand)
        } else {
            return nil
        }
        comparison = source.table.columns[column].comparison
        if source.table.columns[column].isGenerated { return nil }
    }

    private static func column(_ range: Range<Int>, _ source: SelectShape.Source, _ text: QueryText) -> Int? {
        guard let last = range.last, text.isName(last), text.tokens[last].kind != .string else { return nil }
        if range.count == 1 { return source.table.column(named: text.words[last]) }
        guard range.count == 3, text.isSymbol(last - 1, "."), text.words[last - 2] === source.alias else { return nil }
        return source.table.column(named: text.words[last])
    }

    private static func operand(_ range: Range<Int>, _ text: QueryText) -> Operand? {
        guard let first = range.first, range.count == 1 else { return nil }
        switch text.tokens[first].kind {
        case .string: return .value(.text(Array(SQLScanner(text.bytes).name(of: text.tokens[first]).utf8)))
        case .number: return Int64(text.words[first]).map { .value(.integer($0)) }
        // All parameters are numbered by now, as in `?7`.
        case .parameter: return Int(text.words[first].dropFirst()).flatMap { $0 > 0 ? .parameter($0 - 1) : nil }
        case .word, .quotedName, .blob, .symbol: return nil
        }
    }
}

/// A hash key for routing. Values that SQLite may consider equal are equal here. The converse need not hold, because SQLite checks each
/// match.
enum RoutingValue: Hashable {
    case number(Double)
    case text([UInt8])
    case blob([UInt8])

    /// The key for a row's value. Nil for NULL, which equals nothing.
    init?(_ value: Value) {
        switch value {
        case .null: return nil
        case .integer(let number): self = .number(Double(number))
        case .real(let number): self = .number(number == 0 ? 0 : number)
        case .text(let text):
            // Normalized for the most lenient collation.
            var folded = text.map { (65...90).contains($0) ? $0 | 0x20 : $0 }
            while folded.last == 32 { folded.removeLast() }
            self = .text(folded)
        case .blob(let bytes): self = .blob(bytes)
        }
    }

    /// The key for the value that a column is compared with. Nil if the comparison would convert its type.
    init?(operand value: Value, _ comparison: QueryTable.Comparison) {
        switch (value, comparison) {
        case (.integer, .asNumber), (.real, .asNumber), (.integer, .asItIs), (.real, .asItIs), (.text, .asText), (.text, .asItIs),
            (.blob, _):
            self.init(value)
        case (.null, _), (.integer, .asText), (.real, .asText), (.text, .asNumber): return nil
        }
    }
}
