import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaRuntime

/// Records everything that an endpoint reports; echoes the sessions that peers open, and datagrams or messages on request.
final class Recorder: Sendable {
    struct State {
        var datagrams: [[UInt8]] = []
        var messages: [[UInt8]] = []
        var opened: [SessionID] = []
        var received: [SessionID: [UInt8]] = [:]
        var finished: [SessionID] = []
        var sessionsLost: [SessionID] = []
        var peersLost: [Address] = []
        var senders: Set<Address> = []
    }

    /// What to do with what arrives, beside keeping it. Called on the event loop.
    struct Reaction: OptionSet {
        let rawValue: Int
        static let echoSessions = Reaction(rawValue: 1)
        static let echoDatagrams = Reaction(rawValue: 2)
        static let echoMessages = Reaction(rawValue: 4)
    }

    private let content = Mutex(State())
    private let link = Mutex<(endpoint: QUICEndpoint, reaction: Reaction)?>(nil)

    var state: State { content.withLock { $0 } }
    func clear() { content.withLock { $0 = State() } }
    func react(_ reaction: Reaction, with endpoint: QUICEndpoint?) { link.withLock { $0 = endpoint.map { ($0, reaction) } } }
    private func note(_ change: (inout State) -> Void) { content.withLock { change(&$0) } }
    private func echo(_ wanted: Reaction, _ body: (QUICEndpoint) -> Void) {
        if let (endpoint, reaction) = link.withLock({ $0 }), reaction.contains(wanted) { body(endpoint) }
    }

    func observe(_ event: Event) {
        switch event {
        case .datagramReceived(let address, let bytes):
            note {
                $0.datagrams.append(bytes)
                $0.senders.insert(address)
            }
            echo(.echoDatagrams) { $0.sendDatagram(to: address, bytes) }
        case .messageReceived(let address, let bytes):
            note {
                $0.messages.append(bytes)
                $0.senders.insert(address)
            }
            echo(.echoMessages) { $0.sendMessage(to: address, bytes) }
        case .sessionOpened(let session, _): note { $0.opened.append(session) }
        case .sessionReceived(let session, let bytes):
            note { $0.received[session, default: []] += bytes }
            if session.initiator == .peer { echo(.echoSessions) { $0.writeSession(session, bytes) } }
        case .sessionFinished(let session):
            note { $0.finished.append(session) }
            if session.initiator == .peer { echo(.echoSessions) { $0.finishSession(session) } }
        case .sessionLost(let session): note { $0.sessionsLost.append(session) }
        case .peerLost(let address): note { $0.peersLost.append(address) }
        default: preconditionFailure("an endpoint does not say \(event)")
        }
    }
}

/// Keeps the lines that an endpoint logs.
final class LogLines: Sendable {
    private let lines = Mutex<[String]>([])
    var all: [String] { lines.withLock { $0 } }
    func warns(of words: String) -> Bool { all.contains { $0.hasPrefix("warning") && $0.contains(words) } }

    var logger: Logger {
        Logger(label: "test", level: .debug) { record in self.lines.withLock { $0.append("\(record.level): \(record.message)") } }
    }
}

/// An endpoint on its own loopback port, with what it received and what it logged.
struct TestPeer {
    let endpoint: QUICEndpoint
    let recorder: Recorder
    let log: LogLines

    var address: Address { endpoint.localAddress }

    static let loopback = Address(ipv4: 0x7F00_0001, port: 0)

    static func start(
        _ security: QUICSecurity = .plaintext, at address: Address = loopback, reaction: Recorder.Reaction = [.echoSessions],
        _ change: (inout QUICConfiguration) -> Void = { _ in }
    ) async throws -> TestPeer {
        var configuration = QUICConfiguration(bind: address, security: security)
        // Tests share two cores with much else.
        configuration.connectTimeout = .seconds(20)
        configuration.drainTimeout = .seconds(10)
        configuration.messageLifetime = .seconds(120)
        configuration.backoffMinimum = .milliseconds(10)
        configuration.backoffMaximum = .milliseconds(100)
        configuration.attemptsPerMinute = 1_000
        change(&configuration)
        let recorder = Recorder()
        let log = LogLines()
        let endpoint = try await QUICEndpoint.bind(
            configuration, on: TestLoops.next(), listener: { [weak recorder] in recorder?.observe($0) }, logger: log.logger)
        recorder.react(reaction, with: endpoint)
        return TestPeer(endpoint: endpoint, recorder: recorder, log: log)
    }

    /// Runs `body` on the endpoint's loop.
    @discardableResult
    func on<Result: Sendable>(_ body: @escaping @Sendable (QUICEndpoint) throws -> Result) async throws -> Result {
        let endpoint = endpoint
        return try await endpoint.loop.submit { try body(endpoint) }
    }

    var counters: QUICCounters { get async throws { try await on { $0.counters } } }

    func stop() async throws {
        let endpoint = endpoint
        _ = try await endpoint.loop.submit { endpoint.shutdown() }.wait()
        recorder.react([], with: nil)
    }

    /// Ends without a word, as a process that is killed.
    func kill() async throws {
        let endpoint = endpoint
        try await endpoint.loop.submit { endpoint.abandon() }
        recorder.react([], with: nil)
    }
}

/// Starts peers, runs `body`, and stops them whatever happens.
func withPeers(_ peers: [TestPeer], _ body: () async throws -> Void) async throws {
    do {
        try await body()
    } catch {
        for peer in peers { try? await peer.stop() }
        throw error
    }
    for peer in peers { try await peer.stop() }
}

/// Waits until `condition` holds; a failed expectation that says what was waited for when it does not within `timeout`.
func expectSoon(
    _ what: Comment, within timeout: Duration = .seconds(30), sourceLocation: SourceLocation = #_sourceLocation,
    _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + timeout
    while try await !condition() {
        if ContinuousClock.now >= deadline {
            Issue.record(what, sourceLocation: sourceLocation)
            return
        }
        try await Task.sleep(for: .milliseconds(2))
    }
}

/// Bytes that are not all alike. Made of one small block, because tests are not optimised.
func pattern(_ count: Int, _ start: Int = 0) -> [UInt8] {
    let block = (0..<251).map { UInt8(truncatingIfNeeded: ($0 &+ start) &* 31) }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(count + block.count)
    while bytes.count < count { bytes.append(contentsOf: block) }
    bytes.removeLast(bytes.count - count)
    return bytes
}
