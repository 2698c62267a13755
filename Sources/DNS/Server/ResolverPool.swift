import Glibc
import PatinaCore
import PatinaIO

/// Forwards queries for other domains to the configured upstream resolvers, trying them in order. It is confined to one event loop.
final class ResolverPool {
    /// The maximum number of pending queries. Each has its own socket, so that an attacker can guess neither its port nor its ID.
    static let questionLimit = 256

    private let resolvers: [Address]
    private let timeout: Duration
    private let loop: EventLoop
    private var underWay: [ObjectIdentifier: ResolverQuestion] = [:]

    init(_ resolvers: [Address], timeout: Duration, on loop: EventLoop) {
        self.resolvers = resolvers
        self.timeout = timeout
        self.loop = loop
    }

    /// Forwards a query and returns the response unchanged, or nil if no resolver gives a definite answer.
    func ask(_ packet: [UInt8], over transport: DNSReply.Transport, _ done: @escaping ([UInt8]?) -> Void) {
        ask(resolvers[...], packet, transport, done)
    }

    private func ask(
        _ rest: ArraySlice<Address>, _ packet: [UInt8], _ transport: DNSReply.Transport, _ done: @escaping ([UInt8]?) -> Void
    ) {
        guard let resolver = rest.first, underWay.count < Self.questionLimit else { return done(nil) }
        let question = ResolverQuestion(packet, transport)
        underWay[ObjectIdentifier(question)] = question
        question.ask(resolver, timeout, on: loop) { [self] answer in
            underWay[ObjectIdentifier(question)] = nil
            // After anything but NOERROR or NXDOMAIN, try the next resolver, which may serve other networks.
            if let answer, [.success, .noSuchName].contains(DNSCode(rawValue: answer[3] & 15)) { return done(answer) }
            ask(rest.dropFirst(), packet, transport, done)
        }
    }

    /// Resolves a name to its CNAME chain and addresses.
    func resolve(_ name: DNSName, _ type: DNSType, _ done: @escaping ([DNSRecord]) -> Void) {
        var writer = DNSWriter()
        writer.header(id: 0, flags: 0x0100, questions: 1, answers: 0, authority: 0, additional: 0)
        writer.question(name, type.rawValue, 1)
        ask(writer.bytes, over: .datagram) { answer in done(answer.map { DNSAnswerReader($0).addresses() } ?? []) }
    }
}

/// One query to one upstream resolver, with its own socket and a random ID.
final class ResolverQuestion {
    private var packet: [UInt8]
    private let transport: DNSReply.Transport
    private let number: (UInt8, UInt8)
    private var descriptor: CInt = -1
    private var watch: Watch?
    private var deadline: Deadline?
    private var received: [UInt8] = []
    private var sent = 0
    private var done: (([UInt8]?) -> Void)?

    init(_ packet: [UInt8], _ transport: DNSReply.Transport) {
        self.packet = packet
        self.transport = transport
        number = (packet[0], packet[1])
        let random = UInt16.random(in: 0...UInt16.max)
        self.packet[0] = UInt8(random >> 8)
        self.packet[1] = UInt8(truncatingIfNeeded: random)
    }

    func ask(_ resolver: Address, _ timeout: Duration, on loop: EventLoop, _ done: @escaping ([UInt8]?) -> Void) {
        self.done = done
        do throws(SystemError) {
            switch transport {
            case .datagram: descriptor = try Sockets.connectDatagrams(to: resolver)
            case .stream: descriptor = try Sockets.startConnecting(to: resolver)
            }
            watch = try loop.watch(descriptor, for: .writable) { [self] readiness in
                if readiness.contains(.writable), watch?.interest == .writable { send() }
                if readiness.contains(.readable), watch != nil { read() }
            }
            deadline = loop.schedule(after: timeout) { [weak self] in self?.end(nil) }
        } catch {
            // Complete asynchronously, because the caller is not ready for the result yet.
            loop.schedule(after: .zero) { [self] in end(nil) }
        }
    }

    private func end(_ answer: [UInt8]?) {
        guard let done else { return }
        self.done = nil
        watch?.cancel()
        watch = nil
        deadline?.cancel()
        if descriptor >= 0 { close(descriptor) }
        guard var answer else { return done(nil) }
        (answer[0], answer[1]) = number
        done(answer)
    }

    private func send() {
        let length = [UInt8(truncatingIfNeeded: packet.count >> 8), UInt8(truncatingIfNeeded: packet.count)]
        let bytes = transport == .stream ? length + packet : packet
        let count = bytes[sent...].withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
        if count < 0, errno != EAGAIN, errno != EINTR { return end(nil) }
        sent += max(0, count)
        if sent == bytes.count { watch?.interest = .readable }
    }

    private func read() {
        var buffer = [UInt8](repeating: 0, count: 65_537)
        let count = recv(descriptor, &buffer, buffer.count, 0)
        if count < 0, errno == EAGAIN || errno == EINTR { return }
        guard count > 0 else { return end(nil) }
        switch transport {
        case .datagram:
            // Ignore anything else: it is spoofed or belongs to an earlier query.
            if isAnswer(buffer[..<count]) { end(Array(buffer[..<count])) }
        case .stream:
            received += buffer[..<count]
            guard received.count >= 2 else { return }
            let length = Int(received[0]) << 8 | Int(received[1])
            guard received.count >= length + 2 else { return }
            let answer = received[2..<(length + 2)]
            end(isAnswer(answer) ? Array(answer) : nil)
        }
    }

    private func isAnswer(_ bytes: ArraySlice<UInt8>) -> Bool {
        let start = bytes.startIndex
        return bytes.count >= 12 && bytes[start] == packet[0] && bytes[start + 1] == packet[1] && bytes[start + 2] & 0x80 != 0
    }
}
