import Glibc
import PatinaCore
import PatinaIO

/// A client's socket on an event loop: sends one request at a time and passes on what comes.
///
/// Unchecked because the compiler does not know that it belongs to the loop's thread.
final class ClientConnection: @unchecked Sendable {
    enum Event {
        /// Over TLS, once both have agreed on it.
        case connected
        case bytes(UnsafeRawBufferPointer)
        case ended
        case failed(HTTPClientError)
    }

    private static let readBytes = 64 * 1_024
    /// Before a server whose queue is full is tried again: the system tells nobody that there is room.
    private static let pause = Duration.milliseconds(20)

    let endpoint: WebEndpoint
    private let loop: EventLoop
    private let language: String
    private let patience: Duration?
    private var deadline: Deadline?
    private var descriptor: CInt = -1
    private var watch: Watch?
    /// TLS, once the socket is connected; nil where there is none.
    private var secure: SecureStream?
    /// Bytes may go to and fro.
    private var isConnected = false
    private var output = OutputQueue()
    private var receive: ((Event) -> Void)?

    /// - Parameters:
    ///   - language: what is spoken behind TLS, as ALPN names it.
    ///   - patience: how long the server may take to accept the connection; nil: as long as the system waits.
    init(to endpoint: WebEndpoint, on loop: EventLoop, speaking language: String = "http/1.1", patience: Duration? = nil) {
        self.endpoint = endpoint
        self.loop = loop
        self.language = language
        self.patience = patience
    }

    /// False when the server has closed it, or has said something that nobody asked for.
    var isUsable: Bool {
        var byte: UInt8 = 0
        return watch != nil && recv(descriptor, &byte, 1, CInt(MSG_PEEK | MSG_DONTWAIT)) < 0 && errno == EAGAIN
    }

    var isReading = true {
        didSet { if isReading != oldValue { updateInterest() } }
    }

    /// - Parameter receive: called until the connection is closed, rests, or starts anew; not from within `start`.
    func start(_ request: [UInt8], _ receive: @escaping (Event) -> Void) {
        self.receive = receive
        output.append(request)
        do throws(SystemError) {
            if watch == nil { try connect() } else { flush() }
        } catch {
            loop.execute { [self] in end(.failed(.unreachable(reason: error.reason))) }
        }
    }

    /// Sends more, behind what is under way.
    func send(_ bytes: [UInt8]) {
        output.append(bytes)
        if isConnected, watch != nil { flush() }
    }

    /// Nothing is under way. `gone` is called when the server closes the connection meanwhile.
    func rest(_ gone: @escaping () -> Void) {
        receive = { [self] _ in
            close()
            gone()
        }
        isReading = true
    }

    func close() {
        receive = nil
        endWaiting()
        guard let watch else { return }
        self.watch = nil
        watch.cancel()
        Glibc.close(descriptor)
    }

    private func endWaiting() {
        deadline?.cancel()
        deadline = nil
    }

    private func connect() throws(SystemError) {
        if let patience, deadline == nil {
            deadline = loop.schedule(after: patience) { [weak self] in
                self?.end(.failed(.unreachable(reason: "nobody accepted the connection within \(patience)")))
            }
        }
        do throws(SystemError) { descriptor = try endpoint.startConnecting() } catch {
            guard error.code == EAGAIN else { throw error }
            loop.schedule(after: Self.pause) { [weak self] in self?.tryAgain() }
            return
        }
        do throws(SystemError) {
            watch = try loop.watch(descriptor, for: [.writable, .hungUp]) { [self] in ready($0) }
        } catch {
            Glibc.close(descriptor)
            throw error
        }
    }

    /// Whoever waits for an answer has a time-out of its own, and closes this.
    private func tryAgain() {
        guard receive != nil, watch == nil else { return }
        do throws(SystemError) { try connect() } catch { end(.failed(.unreachable(reason: error.reason))) }
    }

    private func ready(_ readiness: Readiness) {
        if !isConnected {
            greet()
            guard isConnected else { return }
            receive?(.connected)
            // What comes next is told again.
            return flush()
        }
        if readiness.contains(.writable) { flush() }
        guard let watch else { return }
        // Without interest, a hang-up is told only when nothing will work any more; then what is left is read whether it is wanted or not.
        if readiness.contains(.hungUp) || readiness.contains(.readable) && watch.interest.contains(.readable) { read() }
    }

    /// Looks how connecting went, and agrees on TLS.
    private func greet() {
        if secure == nil {
            endWaiting()
            if let error = Sockets.connectionError(of: descriptor) { return end(.failed(.unreachable(reason: error.reason))) }
            do throws(TLSFault) { secure = try endpoint.secure(descriptor, speaking: language) } catch {
                return end(.failed(.refused(reason: error.description)))
            }
        }
        switch secure?.greet() ?? .done {
        case .done: isConnected = true
        case .wantsRead: watch?.interest = [.readable, .hungUp]
        case .wantsWrite: watch?.interest = [.writable, .hungUp]
        case .failed(let reason): end(.failed(.refused(reason: reason)))
        }
    }

    private func read() {
        withUnsafeTemporaryAllocation(byteCount: Self.readBytes, alignment: 16) { buffer in
            if let secure {
                switch secure.receive(into: buffer) {
                case .bytes(let count): receive?(.bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count])))
                case .nothing: break
                // What is here would be told again and again. `flush` asks for it once more.
                case .mustSend: watch?.interest = .writable
                case .ended: end(.ended)
                case .refused(let reason): end(.failed(.refused(reason: reason)))
                case .failed(let reason): end(.failed(.cutOff(reason: reason)))
                }
                return
            }
            let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
            if count > 0 {
                receive?(.bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count])))
            } else if count == 0 {
                end(.ended)
            } else if errno != EAGAIN, errno != EINTR {
                end(.failed(.cutOff(reason: SystemError("recv").reason)))
            }
        }
    }

    private func flush() {
        guard watch != nil else { return }
        while !output.isEmpty {
            var count = 0
            output.drain { vectors in
                count = send(vectors)
                return max(0, count)
            }
            // A server that refuses early reads no further: its answer is there all the same.
            if count < 0 { output.removeAll() }
            if count <= 0 { break }
        }
        updateInterest()
    }

    /// Says how many bytes were taken: 0 when the socket is full, -1 when the server takes no more.
    private func send(_ vectors: UnsafeBufferPointer<iovec>) -> Int {
        if let secure { return secure.send(vectors) }
        while true {
            let count = Glibc.send(descriptor, vectors[0].iov_base, vectors[0].iov_len, CInt(MSG_NOSIGNAL))
            if count >= 0 || errno != EINTR { return count < 0 && errno == EAGAIN ? 0 : count }
        }
    }

    /// While the reader rests the end of the connection can wait as well: it would be told again and again.
    private func updateInterest() {
        guard isConnected else { return }
        var interest: Readiness = isReading ? [.readable, .hungUp] : []
        if !output.isEmpty { interest.insert(.writable) }
        watch?.interest = interest
    }

    private func end(_ event: Event) {
        let receive = receive
        close()
        receive?(event)
    }
}
