/// Cuts the CRYPTO data of one connection into TLS messages, and refuses those that QUIC does not allow.
///
/// ngtcp2 passes any CRYPTO data on, and GnuTLS buffers a message of any length, does not tell the encryption levels of buffered bytes
/// apart, and acts on messages after the handshake. So GnuTLS gets only whole messages that have passed this reader.
struct TLSMessageReader {
    /// The encryption levels that carry CRYPTO frames, in the order of their use.
    enum Level: Comparable {
        case initial, handshake, application

        /// The most CRYPTO data that a peer may send at this level. The handshake level carries the certificate chain.
        var byteLimit: Int { self == .handshake ? 64 << 10 : 16 << 10 }
    }

    enum Violation: Error, Equatable, CustomStringConvertible {
        case tooLong(limit: Int)
        case unexpectedMessage(type: UInt8)
        case wrongLevel

        /// The QUIC transport error that closes the connection.
        var code: UInt64 {
            switch self {
            case .tooLong: 0xD  // CRYPTO_BUFFER_EXCEEDED (RFC 9000, section 7.5)
            case .unexpectedMessage: 0x10A  // The alert unexpected_message (RFC 9001, section 6)
            case .wrongLevel: 0xA  // PROTOCOL_VIOLATION (RFC 9001, section 4.1.3)
            }
        }

        var description: String {
            switch self {
            case .tooLong(let limit): "the TLS messages of one encryption level are over the limit of \(limit) bytes"
            case .unexpectedMessage(let type): "a TLS message of type \(type) is not allowed at this point"
            case .wrongLevel: "TLS data continues after the end of its encryption level"
            }
        }
    }

    /// RFC 8446, section 4.
    private enum MessageType: UInt8 {
        case clientHello = 1
        case serverHello = 2
        case newSessionTicket = 4
        case encryptedExtensions = 8
        case certificate = 11
        case certificateRequest = 13
        case certificateVerify = 15
        case finished = 20
    }

    /// One byte for the type and three for the length.
    private static let headerBytes = 4

    private let isServer: Bool
    private var level = Level.initial
    /// The bytes of this level's whole messages.
    private var consumed = 0
    /// The start of the next message.
    private var pending: [UInt8] = []
    /// The first message of the peer has arrived whole.
    private(set) var hasHello = false

    /// - Parameter isServer: this end is the server, so the messages are a client's.
    init(isServer: Bool) { self.isServer = isServer }

    /// Takes the next bytes of a level, and returns the messages that they complete. Session tickets are discarded, because Patina never
    /// resumes a session.
    mutating func read(_ bytes: some Collection<UInt8>, at level: Level) throws(Violation) -> [[UInt8]] {
        if level != self.level {
            guard level > self.level, pending.isEmpty else { throw .wrongLevel }
            (self.level, consumed) = (level, 0)
        }
        pending += bytes
        var messages: [[UInt8]] = []
        var rest = pending[...]
        while let first = rest.first {
            guard level == self.level else { throw .wrongLevel }
            guard let type = MessageType(rawValue: first), allows(type) else { throw .unexpectedMessage(type: first) }
            guard rest.count >= Self.headerBytes else { break }
            let length = Self.headerBytes + rest.prefix(Self.headerBytes).dropFirst().reduce(0) { $0 << 8 | Int($1) }
            guard consumed + length <= level.byteLimit else { throw .tooLong(limit: level.byteLimit) }
            guard rest.count >= length else { break }
            if type != .newSessionTicket { messages.append(Array(rest.prefix(length))) }
            rest = rest.dropFirst(length)
            consumed += length
            hasHello = true
            if type == .finished { (self.level, consumed) = (.application, 0) }
        }
        if rest.count < pending.count { pending = Array(rest) }
        return messages
    }

    /// Whether the peer may send this type at the current level. GnuTLS checks their order.
    private func allows(_ type: MessageType) -> Bool {
        switch type {
        case .clientHello: level == .initial && isServer
        case .serverHello: level == .initial && !isServer
        case .encryptedExtensions, .certificateRequest: level == .handshake && !isServer
        case .certificate, .certificateVerify, .finished: level == .handshake
        case .newSessionTicket: level == .application && !isServer
        }
    }
}
