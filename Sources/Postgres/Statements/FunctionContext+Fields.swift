import PatinaCore
import PatinaPostgresTypes
import PatinaPostgresWire

/// Converts values between their working forms and the client's formats and encoding. Nil stands for NULL.
extension FunctionContext {
    /// Like `decode(_:as:isBinary:isLatin1:)`, but reads a plain integer without allocating.
    func decode(parameter field: ArraySlice<UInt8>?, as type: PostgresType, isBinary: Bool, isLatin1: Bool) throws -> Value {
        if !isBinary, type.kind == .integer, let field, (1...18).contains(field.count), field.allSatisfy({ $0 &- 48 < 10 }) {
            let number: Int64 = field.reduce(0) { $0 * 10 + Int64($1 - 48) }
            if type.integerRange.contains(number) { return .integer(number) }
        }
        return try decode(field.map(Array.init), as: type, isBinary: isBinary, isLatin1: isLatin1)
    }

    func decode(_ field: [UInt8]?, as type: PostgresType, isBinary: Bool, isLatin1: Bool) throws -> Value {
        guard var bytes = field else { return .null }
        if isLatin1, try !isBinary || isText(binary: type) { bytes = Latin1.decode(bytes) }
        if isBinary { return try FunctionMeter.scope(self) { try type.parse(binary: bytes, self) } }
        guard bytes.allSatisfy({ $0 != 0 && $0 < 0x80 }) || (!bytes.contains(0) && String(validating: bytes, as: UTF8.self) != nil) else {
            throw PostgresError("22021", "invalid byte sequence for encoding \"UTF8\"")
        }
        return try FunctionMeter.scope(self) { try type.parse(text: bytes, self) }
    }

    func encode(_ value: Value, as type: PostgresType, isBinary: Bool, isLatin1: Bool) throws -> [UInt8]? {
        if case .null = value { return nil }
        let bytes = try FunctionMeter.scope(self, isInterruptible: false) {
            isBinary ? try type.binary(value, self) : try type.text(value, self)
        }
        return try isLatin1 && (!isBinary || isText(binary: type)) ? Latin1.encode(bytes) : bytes
    }

    /// Whether a type's binary format is text in the client's encoding. Throws if it has such text inside of it.
    private func isText(binary type: PostgresType) throws -> Bool {
        let kind = (type.element ?? type).kind
        guard [.text, .json, .jsonb, .record, .opaque].contains(kind) else { return false }
        guard !type.isArray, kind != .record else {
            throw PostgresError.unsupported("the binary format of \(type) in LATIN1", hint: "Set client_encoding to UTF8.")
        }
        return true
    }
}

extension Value {
    /// A field of `ResultRows` that are encoded.
    var encodedField: [UInt8]? { if case .blob(let bytes) = self { bytes } else { nil } }
}
