/// Distinguishes HTTP/2 with prior knowledge from HTTP/1.1 by the connection preface (RFC 9113, section 3.4).
enum Preface {
    enum Version: Hashable, Sendable { case http1, http2 }

    static let bytes: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

    /// The protocol that the first bytes indicate, or nil if more bytes are needed.
    static func version(of first: UnsafeRawBufferPointer) -> Version? {
        for index in 0..<min(first.count, bytes.utf8CodeUnitCount) where first[index] != bytes.utf8Start[index] { return .http1 }
        return first.count >= bytes.utf8CodeUnitCount ? .http2 : nil
    }
}
