import Glibc
import PatinaIO
import PatinaProtocol
import PatinaSim

/// One session on an agent's PostgreSQL port, with the simple query protocol and without authentication. It runs one query at a time.
actor PostgresClient {
    struct Reply: Sendable {
        /// The result of the last statement that returns rows.
        var answer = QueryAnswer(columns: [])
        /// True if a statement inserted, updated or deleted a row.
        var hasWritten = false
    }

    private static let messageLimit = 64 << 20
    private static let readSize = 16_384

    private let descriptor: CInt
    private var input: ArraySlice<UInt8> = []
    private var isReady = false

    nonisolated var unownedExecutor: UnownedSerialExecutor { EventLoop.shared.asUnownedSerialExecutor() }

    private init(_ descriptor: CInt) { self.descriptor = descriptor }

    deinit { close(descriptor) }

    static func connect(to address: Address, until deadline: Instant) async throws(RequestError) -> PostgresClient {
        do {
            let client = PostgresClient(try Sockets.startConnecting(to: address))
            _ = try await client.exchange(framed([0, 3, 0, 0] + Array("user\0patina\0database\0patina\0\0".utf8)), until: deadline)
            return client
        } catch {
            throw .unavailable("cannot connect to the PostgreSQL port: \(error)")
        }
    }

    /// False during a query or a transaction, and once the agent has ended the session.
    var isIdle: Bool {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return isReady && poll(&wanted, 1, 0) == 0
    }

    /// Several statements form one transaction.
    @discardableResult
    func run(_ sql: String, until deadline: Instant) async throws(RequestError) -> Reply {
        try await exchange([UInt8(ascii: "Q")] + Self.framed(Array(sql.utf8) + [0]), until: deadline)
    }

    private static func framed(_ body: [UInt8]) -> [UInt8] { withUnsafeBytes(of: UInt32(body.count + 4).bigEndian, Array.init) + body }

    private func exchange(_ request: [UInt8], until deadline: Instant) async throws(RequestError) -> Reply {
        isReady = false
        try await send(request, until: deadline)
        var reply = Reply()
        var failure: SQLFailure?
        while true {
            var header = Fields(try await receive(5, until: deadline))
            let (kind, length) = (Unicode.Scalar(UInt8(header.number(1))), header.number(4))
            guard (4...Self.messageLimit).contains(length) else { throw .unknown("the agent sent a message of \(length) bytes") }
            var fields = Fields(try await receive(length - 4, until: deadline))
            switch kind {
            case "T":
                let columns = (0..<fields.number(2)).map { _ in fields.column() }
                reply.answer = QueryAnswer(columns: columns.map(\.name))
                reply.answer.postgresTypes = columns.map(\.type)
            case "D":
                _ = fields.number(2)
                reply.answer.append(reply.answer.postgresTypes.map { Value(postgresText: fields.value(), typeOID: $0) })
            case "C":
                let words = fields.text().split(separator: " ")
                if ["INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE"].contains(words.first), words.last != "0" { reply.hasWritten = true }
            case "E": failure = try fields.failure()
            case "Z":
                isReady = fields.number(1) == UInt8(ascii: "I")
                if let failure { throw .rejected(failure) }
                return reply
            default: break
            }
        }
    }

    // MARK: The socket

    private func send(_ bytes: [UInt8], until deadline: Instant) async throws(RequestError) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
            if count >= 0 {
                rest.removeFirst(count)
            } else {
                try await wait(for: .writable, after: SystemError("send"), until: deadline)
            }
        }
    }

    private func receive(_ wanted: Int, until deadline: Instant) async throws(RequestError) -> ArraySlice<UInt8> {
        while input.count < wanted {
            var buffer = [UInt8](repeating: 0, count: Self.readSize)
            let count = recv(descriptor, &buffer, Self.readSize, 0)
            guard count != 0 else { throw .unknown("the agent closed the connection") }
            if count > 0 {
                input += buffer[..<count]
            } else {
                try await wait(for: .readable, after: SystemError("recv"), until: deadline)
            }
        }
        defer { input = input.dropFirst(wanted) }
        return input.prefix(wanted)
    }

    private func wait(for readiness: Readiness, after error: SystemError, until deadline: Instant) async throws(RequestError) {
        guard error.code == EAGAIN || error.code == EINTR else { throw .unknown(error.reason) }
        let ready = OneShot<Void>()
        var watch: Watch?
        watch = try? EventLoop.shared.watch(descriptor, for: readiness) { _ in
            watch.take()?.cancel()
            ready.complete(())
        }
        defer { watch.take()?.cancel() }
        guard await ready.wait(atMost: deadline - Monotonic.now) != nil else { throw .unknown("the agent did not respond in time") }
    }
}

/// Reads the fields of a backend message. Those that are missing are empty.
private struct Fields {
    private var rest: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

    private mutating func take(_ count: Int) -> ArraySlice<UInt8> {
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    mutating func number(_ bytes: Int) -> Int { take(bytes).reduce(0) { $0 << 8 | Int($1) } }

    mutating func text() -> String { String(decoding: take(rest.prefix { $0 != 0 }.count + 1).dropLast(), as: UTF8.self) }

    mutating func value() -> [UInt8]? {
        let length = number(4)
        return length == Int(UInt32.max) ? nil : Array(take(length))
    }

    mutating func column() -> (name: String, type: UInt32) {
        let (name, _, type, _) = (text(), take(6), number(4), take(8))
        return (name, UInt32(type))
    }

    /// - Throws: if the error ends the session, or leaves the outcome of a commit open.
    mutating func failure() throws(RequestError) -> SQLFailure {
        var texts: [UInt8: String] = [:]
        while let code = take(1).first, code != 0 { texts[code] = text() }
        let (state, message) = (texts[UInt8(ascii: "C")] ?? "", texts[UInt8(ascii: "M")] ?? "")
        guard state != "08007", texts[UInt8(ascii: "S")] != "FATAL" else { throw .unknown(message) }
        return SQLFailure(sqlState: state, message: message)
    }
}
