import PatinaCore

/// A Swift type that converts to and from a SQLite value, for columns and parameters.
///
/// These types conform: `Int` and smaller integers, `Int64`, `Double`, `String`, `[UInt8]`, `Bool` (1 and 0), `Value`, and their optionals
/// for NULL. Nothing is rounded or truncated; a value that does not fit is an error.
public protocol ColumnValue: Sendable {
    /// Nil for a value of another type.
    init?(columnValue: Value)
    var columnValue: Value { get }
}

extension Value: ColumnValue {
    public init?(columnValue: Value) { self = columnValue }
    public var columnValue: Value { self }
}

extension Optional: ColumnValue where Wrapped: ColumnValue {
    public init?(columnValue: Value) {
        guard columnValue != .null else {
            self = .none
            return
        }
        guard let value = Wrapped(columnValue: columnValue) else { return nil }
        self = .some(value)
    }

    public var columnValue: Value { self?.columnValue ?? .null }
}

extension ColumnValue where Self: FixedWidthInteger {
    public init?(columnValue: Value) {
        guard case .integer(let number) = columnValue else { return nil }
        self.init(exactly: number)
    }

    public var columnValue: Value { .integer(Int64(self)) }
}

/// An enum with string or number raw values only needs to declare the conformance.
extension ColumnValue where Self: RawRepresentable, RawValue: ColumnValue {
    public init?(columnValue: Value) {
        guard let raw = RawValue(columnValue: columnValue) else { return nil }
        self.init(rawValue: raw)
    }

    public var columnValue: Value { rawValue.columnValue }
}

// The integer types that always fit SQLite's signed 64 bits.
extension Int: ColumnValue {}
extension Int64: ColumnValue {}
extension Int32: ColumnValue {}
extension Int16: ColumnValue {}
extension Int8: ColumnValue {}
extension UInt32: ColumnValue {}
extension UInt16: ColumnValue {}
extension UInt8: ColumnValue {}

extension Bool: ColumnValue {
    public init?(columnValue: Value) {
        switch columnValue {
        case .integer(0): self = false
        case .integer(1): self = true
        default: return nil
        }
    }

    public var columnValue: Value { .integer(self ? 1 : 0) }
}

extension Double: ColumnValue {
    /// A column without a type may hold whole numbers as INTEGER.
    public init?(columnValue: Value) {
        switch columnValue {
        case .real(let number): self = number
        case .integer(let number): self.init(exactly: number)
        default: return nil
        }
    }

    public var columnValue: Value { .real(self) }
}

extension String: ColumnValue {
    public init?(columnValue: Value) {
        guard case .text(let bytes) = columnValue else { return nil }
        self.init(decoding: bytes, as: UTF8.self)
    }

    public var columnValue: Value { .text(self) }
}

extension Array: ColumnValue where Element == UInt8 {
    public init?(columnValue: Value) {
        guard case .blob(let bytes) = columnValue else { return nil }
        self = bytes
    }

    public var columnValue: Value { .blob(self) }
}
