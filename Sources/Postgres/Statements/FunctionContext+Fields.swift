import PatinaCore
import PatinaPostgresTypes
import PatinaPostgresWire

/// Converts values between their working forms and the client's formats and encoding. Nil stands for NULL.
extension FunctionContext {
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
