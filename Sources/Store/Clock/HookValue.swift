import CSQLite
import Glibc
import PatinaCore

/// A value borrowed from the preupdate hook. Its bytes belong to SQLite and are valid until the hook returns.
enum HookValue {
    case null
    case integer(Int64)
    case real(Double)
    case text(UnsafeRawBufferPointer)
    case blob(UnsafeRawBufferPointer)

    @inline(__always)
    init(_ value: OpaquePointer?) {
        switch sqlite3_value_type(value) {
        case SQLITE_INTEGER: self = .integer(sqlite3_value_int64(value))
        case SQLITE_FLOAT: self = .real(sqlite3_value_double(value))
        case SQLITE_TEXT:
            // Reading it as text would make SQLite create a zero-terminated copy.
            let base =
                sqlite3_value_encoding(value) == SQLITE_UTF8
                ? sqlite3_value_blob(value) : sqlite3_value_text(value).map { UnsafeRawPointer($0) }
            self = .text(UnsafeRawBufferPointer(start: base, count: Int(sqlite3_value_bytes(value))))
        case SQLITE_BLOB:
            let base = sqlite3_value_blob(value)
            self = .blob(UnsafeRawBufferPointer(start: base, count: Int(sqlite3_value_bytes(value))))
        default: self = .null
        }
    }

    /// SQLite stores a REAL without a fraction as an integer, and the hook sees it as it is stored.
    func normalized(_ affinity: Affinity) -> HookValue {
        if case .integer(let number) = self, affinity == .real { return .real(Double(number)) }
        return self
    }

    /// Compares type and bits. SQLite treats 0.0 and -0.0 as equal, but ignoring that change would leave this node's row different from its
    /// peers' forever.
    func isEqual(_ other: HookValue) -> Bool {
        switch (self, other) {
        case (.null, .null): true
        case (.integer(let left), .integer(let right)): left == right
        case (.real(let left), .real(let right)): left.bitPattern == right.bitPattern
        case (.text(let left), .text(let right)), (.blob(let left), .blob(let right)):
            left.count == right.count && left.elementsMatch(right)
        default: false
        }
    }

    /// Whether the hook would show `other` as this value (`HookIndexes.oldReadsAsReal`). False when that is uncertain.
    func isSurelyEqual(_ other: HookValue, _ affinity: Affinity) -> Bool {
        guard case .real(let number) = self else { return isEqual(other) }
        // A column without affinity may hold a REAL that is a whole number.
        if case .integer(let whole) = other { return affinity != .blob && whole.magnitude < 1 << 53 && Double(whole) == number }
        // No integer is shown as a fraction or above 2^63. The greatest integers are rounded to 2^63 itself.
        return (number != number.rounded() || abs(number) > 0x1p63) && isEqual(other)
    }

    /// An owned copy of the value.
    var copied: Value {
        switch self {
        case .null: .null
        case .integer(let number): .integer(number)
        case .real(let number): .real(number)
        case .text(let bytes): .text(Array(bytes))
        case .blob(let bytes): .blob(Array(bytes))
        }
    }

    func isEqual(_ value: Value) -> Bool {
        switch (self, value) {
        case (.text(let bytes), .text(let other)), (.blob(let bytes), .blob(let other)): bytes.elementsEqual(other)
        case (.integer(let left), .integer(let right)): left == right
        case (.real(let left), .real(let right)): left.bitPattern == right.bitPattern
        case (.null, .null): true
        default: false
        }
    }

    func append(to bytes: inout [UInt8]) {
        switch self {
        case .null: ValueCodec.appendNull(to: &bytes)
        case .integer(let number): ValueCodec.append(integer: number, to: &bytes)
        case .real(let number): ValueCodec.append(real: number, to: &bytes)
        case .text(let content): ValueCodec.append(.text, content, to: &bytes)
        case .blob(let content): ValueCodec.append(.blob, content, to: &bytes)
        }
    }

    func appendKeyColumn(to bytes: inout [UInt8]) {
        switch self {
        case .null: bytes.append(PackedKey.KeyType.null.rawValue)
        case .integer(let number): PackedKey.append(integer: number, to: &bytes)
        case .real(let number): PackedKey.append(real: number, to: &bytes)
        case .text(let content): PackedKey.append(.text, content, to: &bytes)
        case .blob(let content): PackedKey.append(.blob, content, to: &bytes)
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Compares two buffers of equal length.
    fileprivate func elementsMatch(_ other: UnsafeRawBufferPointer) -> Bool {
        guard let left = baseAddress, let right = other.baseAddress else { return true }
        return memcmp(left, right, count) == 0
    }
}
