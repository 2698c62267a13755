import Testing

@testable import PatinaRuntime

struct TLSMessageReaderTests {
    private typealias Violation = TLSMessageReader.Violation

    private func message(_ type: UInt8, bytes count: Int = 3) -> [UInt8] {
        [type, UInt8(count >> 16), UInt8(count >> 8 & 0xFF), UInt8(count & 0xFF)] + [UInt8](repeating: 7, count: count)
    }

    @Test("TLS messages: only whole messages are passed on, wherever the bytes are cut", arguments: 1...19)
    func cuts(size: Int) throws {
        let messages = [message(11), message(15, bytes: 0), message(20, bytes: 4)]
        let bytes = messages.flatMap { $0 }
        var reader = TLSMessageReader(isServer: true)
        let found = try stride(from: 0, to: bytes.count, by: size).flatMap {
            try reader.read(bytes.dropFirst($0).prefix(size), at: .handshake)
        }
        #expect(found == messages)
    }

    @Test("TLS messages: the hello counts only when it is whole")
    func hello() throws {
        var reader = TLSMessageReader(isServer: true)
        #expect(try reader.read(message(1).dropLast(), at: .initial).isEmpty && !reader.hasHello)
        #expect(try reader.read([7], at: .initial) == [message(1)] && reader.hasHello)
    }

    @Test("TLS messages: each role accepts only the types of RFC 9001 at each level", arguments: [true, false])
    func types(isServer: Bool) {
        let allowed: [(TLSMessageReader.Level, [UInt8])] =
            isServer
            ? [(.initial, [1]), (.handshake, [11, 15, 20]), (.application, [])]
            : [(.initial, [2]), (.handshake, [8, 11, 13, 15, 20]), (.application, [4])]
        for (level, types) in allowed {
            let accepted = (UInt8.min...UInt8.max).filter { type in
                var reader = TLSMessageReader(isServer: isServer)
                return (try? reader.read([type], at: level)) != nil
            }
            #expect(accepted == types)
        }
    }

    @Test("TLS messages: a session ticket is discarded, and a KeyUpdate after it is refused")
    func afterHandshake() throws {
        var reader = TLSMessageReader(isServer: false)
        #expect(try reader.read(message(4), at: .application).isEmpty)
        #expect(throws: Violation.unexpectedMessage(type: 24)) { try reader.read(message(24, bytes: 1), at: .application) }
    }

    @Test("TLS messages: the limit counts all messages of a level, and applies as soon as a header announces too much")
    func limit() throws {
        let limit = TLSMessageReader.Level.initial.byteLimit
        var reader = TLSMessageReader(isServer: true)
        #expect(throws: Violation.tooLong(limit: limit)) { try reader.read([1, 0xFF, 0xFF, 0xFF], at: .initial) }

        reader = TLSMessageReader(isServer: true)
        #expect(try reader.read(message(1, bytes: limit - 4), at: .initial).count == 1)
        var next = reader
        #expect(try next.read(message(11), at: .handshake).count == 1)
        #expect(throws: Violation.tooLong(limit: limit)) { try reader.read(message(1, bytes: 0), at: .initial) }
    }

    @Test("TLS messages: no bytes cross the end of a level")
    func levels() throws {
        var reader = TLSMessageReader(isServer: true)
        _ = try reader.read(message(1) + [1], at: .initial)
        #expect(throws: Violation.wrongLevel) { try reader.read(message(11), at: .handshake) }

        reader = TLSMessageReader(isServer: true)
        _ = try reader.read(message(11), at: .handshake)
        #expect(throws: Violation.wrongLevel) { try reader.read(message(1), at: .initial) }

        reader = TLSMessageReader(isServer: false)
        #expect(throws: Violation.wrongLevel) { try reader.read(message(20) + message(4), at: .handshake) }
    }
}
