import PatinaProtocol

/// A value with Consul's flags. Both are stored in one cell, so that the value of one put never merges with the flags of another.
///
/// Without flags the cell is simply the value: text if it is UTF-8, and a blob otherwise. With flags it is a blob that starts with a
/// header. NULL marks a deleted key.
package struct KeyValueCell: Hashable, Sendable {
    package var value: [UInt8]
    package var flags: UInt64

    /// The header is these bytes, with which no text starts, and then the flags in big-endian order.
    private static let signature: [UInt8] = [0xFF, 0x46, 0x4C, 0x47]
    private static let headerBytes = 12

    package init(_ value: [UInt8], flags: UInt64 = 0) {
        self.value = value
        self.flags = flags
    }

    /// Nil for the mark of a deleted key.
    package init?(stored: Value) {
        switch stored {
        case .null: return nil
        case .blob(let bytes) where bytes.count >= Self.headerBytes && bytes.starts(with: Self.signature):
            self.init(
                Array(bytes[Self.headerBytes...]), flags: bytes[Self.signature.count..<Self.headerBytes].reduce(0) { $0 << 8 | UInt64($1) })
        case .text(let bytes), .blob(let bytes): self.init(bytes)
        case .integer(let number): self.init(Array("\(number)".utf8))
        case .real(let number): self.init(Array("\(number)".utf8))
        }
    }

    /// Nil for a binary value. SQLite's text functions stop at a NUL, so that counts as binary too.
    package var text: String? { value.contains(0) ? nil : String(validating: value, as: UTF8.self) }

    package var stored: Value {
        guard flags == 0, !value.starts(with: Self.signature) else {
            return .blob(Self.signature + withUnsafeBytes(of: flags.bigEndian) { Array($0) } + value)
        }
        return text == nil ? .blob(value) : .text(value)
    }
}
