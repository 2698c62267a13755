import PatinaPostgresTypes

/// Reads the fields of one message body.
struct FieldReader {
    private(set) var rest: ArraySlice<UInt8>
    private let isLatin1: Bool

    init(_ body: ArraySlice<UInt8>, isLatin1: Bool = false) { (rest, self.isLatin1) = (body, isLatin1) }

    mutating func byte() throws(PostgresError) -> UInt8 {
        guard let byte = rest.popFirst() else { throw .protocolViolation("no data left in message") }
        return byte
    }

    /// An unsigned 16-bit number, which is how the protocol sends counts and format codes.
    mutating func count() throws(PostgresError) -> Int { try bytes(2).reduce(0) { $0 << 8 | Int($1) } }

    mutating func int32() throws(PostgresError) -> Int32 {
        let field = try bytes(4)
        return field.int32(at: field.startIndex)
    }

    mutating func bytes(_ count: Int) throws(PostgresError) -> ArraySlice<UInt8> {
        guard count >= 0, count <= rest.count else { throw .protocolViolation("insufficient data left in message") }
        let end = rest.startIndex + count
        defer { rest = rest[end...] }
        return rest[..<end]
    }

    /// A NUL-terminated string.
    mutating func string() throws(PostgresError) -> String {
        guard let end = rest.firstIndex(of: 0) else { throw .protocolViolation("invalid string in message") }
        defer { rest = rest[(end + 1)...] }
        guard end > rest.startIndex else { return "" }
        // `String(validating:)` is not specialised, and costs more than the rest of a short message.
        if rest[..<end].allSatisfy({ $0 < 0x80 }) { return rest[..<end].withUnsafeBufferPointer { String(decoding: $0, as: UTF8.self) } }
        if isLatin1 { return String(decoding: Latin1.decode(rest[..<end]), as: UTF8.self) }
        guard let text = String(validating: rest[..<end], as: UTF8.self) else {
            throw PostgresError("22021", "invalid byte sequence for encoding \"UTF8\"")
        }
        return text
    }

    func requireEnd() throws(PostgresError) {
        guard rest.isEmpty else { throw .protocolViolation("invalid message format") }
    }
}

extension ArraySlice<UInt8> {
    /// The big-endian number at `index`. The caller has checked that four bytes are there.
    func int32(at index: Int) -> Int32 {
        let high = UInt32(self[index]) << 8 | UInt32(self[index + 1])
        let low = UInt32(self[index + 2]) << 8 | UInt32(self[index + 3])
        return Int32(bitPattern: high << 16 | low)
    }
}

extension PostgresError {
    package static func protocolViolation(_ message: String) -> PostgresError { PostgresError("08P01", message) }
}
