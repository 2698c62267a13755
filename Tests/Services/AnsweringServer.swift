import Glibc
import PatinaIO
import PatinaProtocol
import Synchronization
import Testing

/// A server on loopback that answers each connection with some bytes, whatever they are.
final class AnsweringServer: Sendable {
    enum Answer: Sendable {
        case whole(String)
        /// Says nothing more, and holds the connection.
        case unfinished(String)
    }

    private struct State {
        var requests: [String] = []
        var held: [CInt] = []
        var isListening = true
        var isClosed = false
    }

    let port: UInt16
    private let address: Address
    private let listener: CInt
    private let state = Mutex(State())
    private let answer: @Sendable (String) -> Answer

    /// - Parameter answer: given the head of the request.
    init(at host: String = "127.0.0.1", _ answer: @escaping @Sendable (String) -> Answer) throws {
        self.answer = answer
        let address = try #require(Address("\(host):0"))
        let other = address.ipv4 == nil ? Address(ipv4: 0x7F00_0001, port: 0) : Address(high: 0, low: 1, port: 0)
        while true {
            let listener = try Sockets.listen(on: address)
            let port = try Sockets.localAddress(of: listener).port
            // Names also resolve to the other loopback address: there the port is ours, and has no listener.
            var held: [CInt] = []
            do throws(SystemError) { held.append(try Self.hold(Address(high: other.high, low: other.low, port: port))) } catch {
                // Not every machine has the other one.
                if error.code == EADDRINUSE {
                    Glibc.close(listener)
                    continue
                }
            }
            (self.listener, self.port, self.address) = (listener, port, Address(high: address.high, low: address.low, port: port))
            state.withLock { $0.held = held }
            break
        }
        startThread(named: "services-test") { [self] in serve() }
    }

    /// Reserves a port that refuses every connection.
    private static func hold(_ address: Address) throws(SystemError) -> CInt {
        let descriptor = try Sockets.listen(on: address)
        shutdown(descriptor, CInt(SHUT_RDWR))
        return descriptor
    }

    /// What was asked so far, a head each.
    var requests: [String] { state.withLock { $0.requests } }

    /// Stops accepting. Existing connections stay open.
    func stopListening() {
        state.withLock { state in
            guard state.isListening else { return }
            state.isListening = false
            // Its thread closes it then.
            shutdown(listener, CInt(SHUT_RDWR))
            if let port = try? Self.hold(address) { state.held.append(port) }
        }
    }

    func close() {
        stopListening()
        state.withLock { state in
            for descriptor in state.held { Glibc.close(descriptor) }
            state.held = []
            state.isClosed = true
        }
    }

    private func serve() {
        while true {
            var wanted = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
            poll(&wanted, 1, -1)
            let connection = accept(listener, nil, nil)
            guard connection >= 0 else { break }
            var head: [UInt8] = []
            var byte: UInt8 = 0
            while !head.ends(with: Array("\r\n\r\n".utf8)), recv(connection, &byte, 1, 0) == 1 { head.append(byte) }
            let text = String(decoding: head, as: UTF8.self)
            state.withLock { $0.requests.append(text) }
            let (answer, isHeld) =
                switch answer(text) {
                case .whole(let text): (text, false)
                case .unfinished(let text): (text, true)
                }
            write(answer, to: connection)
            state.withLock { state in
                if isHeld, !state.isClosed { state.held.append(connection) } else { Glibc.close(connection) }
            }
        }
        Glibc.close(listener)
    }

    private func write(_ text: String, to connection: CInt) {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { send(connection, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
            guard count > 0 else { return }
            rest = rest.dropFirst(count)
        }
    }
}

extension [UInt8] {
    fileprivate func ends(with end: [UInt8]) -> Bool { count >= end.count && Array(suffix(end.count)) == end }
}
