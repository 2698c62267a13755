import Glibc
import PatinaAccess
import PatinaIO
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaWeb

/// A connection up to its authentication. It runs on the server's event loop, so an unfinished startup costs no thread.
final class StartupConnection {
    /// An authenticated client.
    struct Admission: Sendable {
        let socket: ClientSocket
        let request: StartupRequest
        let principal: Principal
        /// What is still to be sent, and what the client has sent ahead.
        let output: [UInt8]
        let input: [UInt8]
    }

    enum Ending {
        /// The receiver now owns the socket.
        case admitted(Admission)
        case cancel(CancelKey)
        case closed(PostgresStatistics.Outcome)
    }

    /// The first byte of a TLS handshake. A startup packet begins with 0.
    private static let handshakeRecord: UInt8 = 0x16

    private var socket: ClientSocket
    private let endpoint: PostgresEndpoint
    private let passwords: PasswordCheck
    private let loop: EventLoop
    private let ended: (StartupConnection, Ending) -> Void
    private var machine: StartupMachine
    private var request: StartupRequest?
    private var watch: Watch?
    private var deadline: Deadline?
    private var hasReceived = false
    private var isInHandshake = false
    /// The client's proof is right, and waits for `TokenBearer.delay`.
    private var isDelayed = false

    init(
        _ descriptor: CInt, _ endpoint: PostgresEndpoint, _ passwords: PasswordCheck, on loop: EventLoop,
        ended: @escaping (StartupConnection, Ending) -> Void
    ) throws(SystemError) {
        (socket, self.endpoint, self.passwords, self.ended) = (ClientSocket(descriptor: descriptor), endpoint, passwords, ended)
        self.loop = loop
        machine = StartupMachine(tls: endpoint.identity == nil ? .unavailable : endpoint.requiresTLS ? .required : .optional)
        watch = try loop.watch(descriptor, for: .readable) { [self] _ in advance() }
        deadline = loop.schedule(after: PostgresLimits.startupTimeout) { [weak self] in self?.close() }
    }

    func close() { end(.closed(.failed)) }

    private func end(_ ending: Ending) {
        guard let watch else { return }
        self.watch = nil
        watch.cancel()
        deadline?.cancel()
        if case .admitted = ending { return ended(self, ending) }
        _ = flush()
        // A client that cancels waits for the connection to close, and may then send its next statement.
        ended(self, ending)
        socket.close()
    }

    /// The few bytes of a startup always fit the socket's buffer.
    private func flush() -> Bool {
        defer { machine.output.bytes = [] }
        return machine.output.bytes.isEmpty || socket.send(machine.output.bytes[...]) == machine.output.bytes.count
    }

    private func advance() {
        if !hasReceived, endpoint.identity != nil {
            // Since version 17, libpq can start TLS without asking first.
            var first: UInt8 = 0
            hasReceived = recv(socket.descriptor, &first, 1, CInt(MSG_PEEK)) == 1
            if first == Self.handshakeRecord { startTLS() }
        }
        withUnsafeTemporaryAllocation(byteCount: 1_024, alignment: 1) { buffer in
            while watch != nil, !isInHandshake || shakeHands() {
                guard let count = socket.receive(into: buffer) else { return close() }
                guard count > 0 else { return }
                // A client sends nothing before the answer to its proof.
                guard !isDelayed else { return close() }
                machine.receive(buffer[..<count])
                handleEvents()
            }
        }
    }

    private func startTLS() {
        guard let identity = endpoint.identity, let tls = try? ServerTLSStream(identity, on: socket.descriptor, speaking: "postgresql")
        else {
            return close()
        }
        (socket.tls, isInHandshake) = (tls, true)
    }

    /// Returns true once the handshake is done.
    private func shakeHands() -> Bool {
        let state = socket.tls?.handshake()
        watch?.interest = state == .wantsWrite ? .writable : .readable
        if case .failed = state { close() }
        guard state == .done else { return false }
        isInHandshake = false
        machine.secured(channelBinding: socket.tls?.channelBinding)
        return true
    }

    private func handleEvents() {
        while watch != nil {
            switch machine.next() {
            case .needsInput: return flush() ? () : close()
            case .refused: close()
            case .cancel(let key): end(.cancel(key))
            case .startTLS: return flush() ? startTLS() : close()
            case .startup(let request):
                self.request = request
                if passwords.isOpen {
                    admit(request, as: .anonymous, signature: nil)
                } else {
                    machine.challenge(passwords.challenge(for: request.user))
                }
            case .proof(let proof, let authMessage): return check(proof, authMessage: authMessage)
            }
        }
    }

    private func check(_ proof: [UInt8], authMessage: [UInt8]) {
        guard watch != nil, let request else { return close() }
        guard let (principal, signature) = passwords.verify(proof, of: request.user, authMessage: authMessage) else {
            machine.refuse(
                PostgresError(
                    "28P01", "password authentication failed for user \"\(request.user)\"",
                    hint: "The user is the name of a token, and the password is the whole token."))
            return end(.closed(.denied))
        }
        // It is only used on the loop.
        nonisolated(unsafe) let connection = self
        let resume: @Sendable () -> Void = { [loop] in loop.execute { connection.check(proof, authMessage: authMessage) } }
        guard case .named(let bearer) = principal, bearer.delay(resume) else { return admit(request, as: principal, signature: signature) }
        // The delay has a limit of its own.
        deadline?.cancel()
        isDelayed = true
    }

    private func admit(_ request: StartupRequest, as principal: Principal, signature: [UInt8]?) {
        machine.accept(signature: signature)
        end(
            .admitted(.init(socket: socket, request: request, principal: principal, output: machine.output.bytes, input: machine.remainder))
        )
    }
}
