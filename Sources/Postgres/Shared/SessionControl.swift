import CLinux
import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaPostgresTypes
import PatinaPostgresWire
import Synchronization

/// A notification for a listening session.
struct ChannelMessage: Hashable, Sendable {
    @Bytewise var channel: String
    @Bytewise var payload: String
    /// The sender's process ID, or 0 for a change to a table.
    var sender: Int32

    var bytes: Int { 64 + channel.utf8.count + payload.utf8.count }
}

/// The part of a session that other threads use, to cancel its statement, end it, or pass it notifications.
final class SessionControl: Sendable {
    private struct State: Sendable {
        /// When the running statement began; nil between statements.
        var busySince: Instant?
        var interruption: Reason?
        var termination: Reason?
        /// Stops the work that the statement is waiting for.
        var stop: Stop?
        var deadline: Instant?
        /// When the earliest scheduled timer fires.
        var timer: Instant?
        var messages: [ChannelMessage] = []
        var messageBytes = 0
        var resumes: [Stop] = []
        /// The session is blocked in `recv`, where it does not hear the bell. Its socket stays open meanwhile.
        var isReceiving = false
    }

    /// An error has over 200 bytes, which every test for nil would copy.
    private final class Reason: Sendable {
        let error: PostgresError

        init(_ error: PostgresError) { self.error = error }
    }

    private struct Stop: Sendable {
        let call: @Sendable () -> Void
    }

    let key: CancelKey
    let principal: Principal
    let request: StartupRequest
    let socket: ClientSocket
    /// An eventfd that ends the session's wait for its socket.
    let bell: CInt
    private let loop: EventLoop
    private let state = Monitor(State())
    /// Set while there is an interruption or a termination, so that checking costs no lock.
    private let isInterrupted = Atomic(false)

    init(key: CancelKey, principal: Principal, request: StartupRequest, socket: ClientSocket, loop: EventLoop) throws(SystemError) {
        let bell = eventfd(0, CInt(EFD_CLOEXEC | EFD_NONBLOCK))
        guard bell >= 0 else { throw SystemError("eventfd") }
        (self.key, self.principal, self.request, self.socket, self.loop, self.bell) = (key, principal, request, socket, loop, bell)
    }

    deinit { close(bell) }

    /// Whether this session may see and signal the other one.
    func controls(_ other: SessionControl) -> Bool {
        guard let rights = principal.rights else { return true }
        return rights.administers || rights.name == other.principal.rights?.name
    }

    // MARK: The session's side

    func beginStatement(timeout: Duration?) {
        let deadline = timeout.map { Instant.now + $0 }
        let needsTimer = state.withLock { state in
            (state.busySince, state.deadline) = (.coarseNow, deadline)
            guard let deadline, state.timer.map({ deadline < $0 }) ?? true else { return false }
            state.timer = deadline
            return true
        }
        if needsTimer, let deadline { loop.execute { [self] in schedule(at: deadline) } }
    }

    func endStatement() {
        state.withLock { state in
            (state.busySince, state.deadline, state.stop, state.interruption) = (nil, nil, nil, nil)
            isInterrupted.store(state.termination != nil, ordering: .relaxed)
        }
    }

    /// Registers how to stop the work that the statement is about to wait for. If it is already interrupted, that happens at once.
    func onInterruption(_ stop: @escaping @Sendable () -> Void) {
        let isDue = state.withLock { state in
            state.stop = Stop(call: stop)
            return state.termination != nil || state.interruption != nil
        }
        if isDue { stop() }
    }

    var interruption: PostgresError? {
        isInterrupted.load(ordering: .relaxed) ? state.withLock { $0.termination ?? $0.interruption }?.error : nil
    }

    var termination: PostgresError? { isInterrupted.load(ordering: .relaxed) ? state.withLock { $0.termination }?.error : nil }

    func checkInterruption() throws(PostgresError) { if isInterrupted.load(ordering: .relaxed), let interruption { throw interruption } }

    func checkTermination() throws(PostgresError) { if isInterrupted.load(ordering: .relaxed), let termination { throw termination } }

    /// Blocks until the deadline, an interruption, or a call of `wake` after which `isDone` holds.
    func wait(until deadline: Instant, isDone: () -> Bool = { false }) {
        _ = state.waitWithDeadline { state -> Monitor<State>.Outcome<Void> in
            state.termination != nil || state.interruption != nil || isDone() ? .done(()) : .waiting(until: deadline)
        }
    }

    /// Like `ClientSocket.receive`, but waits for input or for the session's termination.
    func receiveBlocking(into buffer: UnsafeMutableRawBufferPointer) throws(PostgresError) -> Int? {
        let reason = state.withLock { state in
            state.isReceiving = state.termination == nil
            return state.termination
        }
        if let reason { throw reason.error }
        defer { state.withLock { $0.isReceiving = false } }
        return socket.receive(into: buffer, blocks: true)
    }

    func takeMessages() -> [ChannelMessage] {
        let (messages, resumes) = state.withLock { state in
            defer { (state.messages, state.messageBytes, state.resumes) = ([], 0, []) }
            return (state.messages, state.resumes)
        }
        for resume in resumes { resume.call() }
        return messages
    }

    func silenceBell() {
        var count = eventfd_t()
        eventfd_read(bell, &count)
    }

    // MARK: Other threads

    var busySince: Instant? { state.withLock { $0.busySince } }

    func wake() { state.withLockBroadcasting { _ in } }

    /// Fails the running statement, if there is one.
    func cancel() { interrupt { if $0.busySince != nil, $0.interruption == nil { $0.interruption = Reason(.cancelled) } } }

    /// Ends the session with a fatal error.
    func terminate(_ reason: PostgresError) { interrupt { $0.termination = $0.termination ?? Reason(reason) } }

    /// Queues notifications. A session that cannot keep up is ended, because dropping one would go unnoticed.
    ///
    /// - Parameter resume: for a sender that can wait. It is called later if and only if the result is false.
    @discardableResult
    func post(_ messages: [ChannelMessage], resume: (@Sendable () -> Void)? = nil) -> Bool {
        let (isOver, mustWait) = state.withLock { state in
            guard state.messageBytes <= PostgresLimits.notificationBytes else { return (true, false) }
            state.messages += messages
            state.messageBytes += messages.reduce(0) { $0 + $1.bytes }
            guard let resume, state.messageBytes > PostgresLimits.notificationBytes / 4 else { return (false, false) }
            state.resumes.append(Stop(call: resume))
            return (false, true)
        }
        if isOver { terminate(PostgresError("54000", "terminating connection because too many notifications are waiting for the client")) }
        eventfd_write(bell, 1)
        return !mustWait
    }

    private func interrupt(_ change: (inout State) -> Void) {
        let stop = state.withLockBroadcasting { state -> Stop? in
            change(&state)
            guard state.termination != nil || state.interruption != nil else { return nil }
            isInterrupted.store(true, ordering: .relaxed)
            if state.isReceiving, state.termination != nil { shutdown(socket.descriptor, CInt(SHUT_RD)) }
            return state.stop.take()
        }
        eventfd_write(bell, 1)
        stop?.call()
    }

    /// One timer serves consecutive statements: when it fires early, it moves to the deadline of the current one.
    private func schedule(at time: Instant) {
        // A timer must not outlive its session by days, so it fires at least once a minute.
        loop.schedule(at: min(time, .now + .seconds(60))) { [weak self] in self?.timerFired(for: time) }
    }

    private func timerFired(for time: Instant) {
        var next: Instant?
        interrupt { state in
            guard state.timer == time else { return }
            if let deadline = state.deadline, deadline <= .now {
                state.interruption = state.interruption ?? Reason(.timedOut)
            } else {
                next = state.deadline
            }
            state.timer = next
        }
        if let next { schedule(at: next) }
    }
}
