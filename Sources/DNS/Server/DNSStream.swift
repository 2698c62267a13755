import Glibc
import PatinaCore
import PatinaIO

/// One DNS client's TCP connection, which carries length-prefixed messages.
final class DNSStream {
    /// The idle timeout.
    private static let timeout: Duration = .seconds(10)
    /// Reading pauses while this many response bytes are queued.
    private static let waitingBytes = 128 << 10

    private let descriptor: CInt
    private let client: Address?
    private let loop: EventLoop
    private let responder: DNSResponder
    private let ended: (DNSStream) -> Void
    private var watch: Watch?
    private var deadline: Deadline?
    private var input: [UInt8] = []
    private var output: [UInt8] = []
    private var isAnswering = false
    private(set) var lastUse = Instant.now

    /// - Parameter descriptor: a non-blocking socket, which the stream closes.
    init(
        _ descriptor: CInt, on loop: EventLoop, _ responder: DNSResponder, ended: @escaping (DNSStream) -> Void
    ) throws(SystemError) {
        self.descriptor = descriptor
        client = Sockets.peerAddress(of: descriptor)
        self.loop = loop
        self.responder = responder
        self.ended = ended
        watch = try loop.watch(descriptor, for: .readable) { [self] readiness in
            if readiness.contains(.writable) { flush() }
            if readiness.contains(.readable) { read() }
        }
        wait()
    }

    /// Closes the connection. Further calls do nothing.
    func close() {
        guard let watch else { return }
        self.watch = nil
        watch.cancel()
        deadline?.cancel()
        Glibc.close(descriptor)
        ended(self)
    }

    private func wait() {
        deadline?.cancel()
        lastUse = .now
        deadline = loop.schedule(after: Self.timeout) { [weak self] in self?.close() }
    }

    private func read() {
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while watch != nil, output.count < Self.waitingBytes {
            let count = recv(descriptor, &buffer, buffer.count, 0)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { break }
            guard count > 0 else { return close() }
            wait()
            input += buffer[..<count]
            answerAll()
        }
    }

    private func answerAll() {
        guard !isAnswering else { return }
        isAnswering = true
        defer { isAnswering = false }
        var position = 0
        // Pipelined queries can produce a lot of output, so the rest wait until it has been sent.
        while output.count < Self.waitingBytes, input.count - position >= 2 {
            let length = Int(input[position]) << 8 | Int(input[position + 1])
            guard input.count - position - 2 >= length else { break }
            let packet = Array(input[(position + 2)..<(position + 2 + length)])
            position += 2 + length
            packet.withUnsafeBytes { bytes in
                // The client may have disconnected before an upstream response arrives.
                responder.answer(bytes, over: .stream, from: client) { [weak self] answer, _ in self?.send(answer) }
            }
        }
        input.removeFirst(position)
    }

    private func send(_ answer: [UInt8]) {
        output += [UInt8(truncatingIfNeeded: answer.count >> 8), UInt8(truncatingIfNeeded: answer.count)] + answer
        flush()
    }

    private func flush() {
        while watch != nil, !output.isEmpty {
            let count = output.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { break }
            guard count > 0 else { return close() }
            output.removeFirst(count)
        }
        if !isAnswering, output.count < Self.waitingBytes, input.count > 2 { answerAll() }
        var interest: Readiness = output.isEmpty ? [] : .writable
        if output.count < Self.waitingBytes { interest.insert(.readable) }
        watch?.interest = interest
    }
}
