import PatinaCore
import PatinaSQLite

/// Reads the spelling in which the port stores a column's values, without allocating.
///
/// It is a shortcut for `StoredType.load`, which defines the result, and which handles every value for which this returns nil.
package enum CanonicalForm: Sendable {
    case integer(ClosedRange<Int64>)
    case double, text, bytes, uuid, jsonb
    case date, time, timestamp, timestamptz
    case numeric
    case scaledNumeric(precision: Int, scale: Int)
    /// The type has no shortcut.
    case other

    static let scratchBytes = 32
    /// A double tells all decimal numbers with this many digits apart.
    private static let exactDigits = 15

    package init(_ type: PostgresType) {
        switch type.kind {
        case .bool: self = .integer(0...1)
        case .integer, .oid: self = .integer(type.integerRange)
        case .float where !type.isSingle: self = .double
        case .text where type.oid != PostgresType.bpchar.oid, .enumeration: self = .text
        case .bytea: self = .bytes
        case .uuid: self = .uuid
        case .jsonb: self = .jsonb
        case .date: self = .date
        case .time: self = .time
        case .timestamp: self = .timestamp
        case .timestamptz: self = .timestamptz
        case .numeric: self = type.numericLimits.map { .scaledNumeric(precision: $0.precision, scale: $0.scale) } ?? .numeric
        default: self = .other
        }
    }

    /// The working form, which shares the bytes of `stored`.
    package func value(of stored: Value) -> Value? {
        switch stored {
        case .blob: if case .bytes = self { stored } else { nil }
        case .text(let text): text.withUnsafeBytes { read($0).map { if case .text = $0 { stored } else { $0.value } } }
        case .null, .integer, .real: stored.withCell { value(copying: $0) }
        }
    }

    func value(copying stored: Cell) -> Value? {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Self.scratchBytes) { scratch in
            scratch.baseAddress.flatMap { read(stored, scratch: $0)?.value }
        }
    }

    /// The working form. Its bytes are those of `stored`, or are in `scratch`, which has room for `scratchBytes`.
    @inline(__always)
    func read(_ stored: Cell, scratch: UnsafeMutablePointer<UInt8>) -> Cell? {
        switch (stored, self) {
        case (.null, _), (.real, .double), (.blob, .bytes): return stored
        case (.integer(let number), .integer(let range)): return range.contains(number) ? stored : nil
        case (.integer(let number), .scaledNumeric(let precision, let scale)): return Self.print(Double(number), precision, scale, scratch)
        case (.real(let number), .scaledNumeric(let precision, let scale)): return Self.print(number, precision, scale, scratch)
        case (.text(let text), _): return read(text)
        default: return nil
        }
    }

    private func read(_ text: UnsafeRawBufferPointer) -> Cell? {
        var scanner = CanonicalScanner(text)
        let number: Int64?
        switch self {
        case .text: return scanner.isValidText ? .text(text) : nil
        case .uuid: return scanner.isUUID ? .text(text) : nil
        case .jsonb: return scanner.skipDocument() && scanner.isAtEnd && scanner.isValidText ? .text(text) : nil
        case .numeric: return scanner.decimal() != nil && scanner.isAtEnd ? .text(text) : nil
        case .scaledNumeric(let precision, let scale):
            guard let digits = scanner.decimal(), scanner.isAtEnd else { return nil }
            return digits.fraction == scale && digits.whole <= precision - scale ? .text(text) : nil
        case .date: number = scanner.date()
        case .time: number = scanner.time()
        case .timestamp: number = scanner.timestamp()
        case .timestamptz:
            number = scanner.timestamp()
            guard scanner.skip(word: "+00:00") else { return nil }
        case .integer, .double, .bytes, .other: return nil
        }
        guard let number, scanner.isAtEnd else { return nil }
        return .integer(number)
    }

    private static func print(_ number: Double, _ precision: Int, _ scale: Int, _ scratch: UnsafeMutablePointer<UInt8>) -> Cell? {
        guard precision <= exactDigits, scale >= 0, scale <= precision else { return nil }
        func power(_ exponent: Int) -> UInt64 { (0..<exponent).reduce(1) { result, _ in result &* 10 } }
        let unit = power(scale)
        let scaled = (abs(number) * Double(unit)).rounded()
        // Both operands of the division are exact, so it gives the double that is nearest to the decimal number.
        guard scaled < Double(power(precision)), scaled / Double(unit) == abs(number) else { return nil }
        var writer = FieldWriter(end: scratch)
        if number < 0 { writer.put("-") }
        writer.put(decimal: UInt64(scaled) / unit)
        if scale > 0 {
            writer.put(".")
            writer.put(decimal: UInt64(scaled) % unit, width: scale)
        }
        return .text(UnsafeRawBufferPointer(start: scratch, count: writer.end - scratch))
    }
}

extension PostgresType {
    /// The values of an integer or oid type.
    package var integerRange: ClosedRange<Int64> {
        switch oid {
        case Self.int8.oid: Int64.min...Int64.max
        case Self.int4.oid: Int64(Int32.min)...Int64(Int32.max)
        case Self.int2.oid: Int64(Int16.min)...Int64(Int16.max)
        default: 0...Int64(UInt32.max)
        }
    }
}

extension Value {
    /// Lends the value's bytes to `body`.
    func withCell<Result>(_ body: (Cell) throws -> Result) rethrows -> Result {
        switch self {
        case .null: try body(.null)
        case .integer(let number): try body(.integer(number))
        case .real(let number): try body(.real(number))
        case .text(let bytes): try bytes.withUnsafeBytes { try body(.text($0)) }
        case .blob(let bytes): try bytes.withUnsafeBytes { try body(.blob($0)) }
        }
    }
}
