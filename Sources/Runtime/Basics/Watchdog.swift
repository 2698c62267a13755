import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Interrupts SQL statements that run past their deadline. One thread serves all connections and sleeps while nothing is due.
///
/// Deadlines move forward with every row, so an `InterruptGate` notifies the watchdog only of a deadline that is earlier than its next
/// wakeup. On waking, the watchdog checks all gates and sleeps until the earliest deadline.
final class Watchdog: Sendable {
    private struct State: Sendable {
        var gates: [InterruptGate] = []
        /// The thread's next wakeup; nil while it waits for a signal.
        var wake: Instant?
        var isStopped = false
    }

    private let state = Monitor(State())
    private let logger: Logger?
    /// A statement that still runs this long after it was interrupted is reported.
    private let reportDelay: Duration

    init(logger: Logger? = nil, reportDelay: Duration = .seconds(5)) {
        self.logger = logger
        self.reportDelay = reportDelay
    }

    func start() {
        startThread(named: "patina-watchdog") { [self] in run() }
    }

    func stop() { state.withLockBroadcasting { $0.isStopped = true } }

    fileprivate func watch(_ gate: InterruptGate) { state.withLock { $0.gates.append(gate) } }

    /// Removes the gate of a closed connection.
    func forget(_ gate: InterruptGate) { state.withLock { state in state.gates.removeAll { $0 === gate } } }

    /// Health problem texts for statements that still run after they were interrupted. The SQL is omitted, because problems are shown to
    /// tokens that may not read the tables, and are sent to all members.
    var overdue: [String] {
        let gates = state.withLock { $0.gates }
        return gates.compactMap { gate in
            gate.overdue(since: .now - reportDelay).map {
                "a statement was interrupted \($0.time.components.seconds) s ago and is still running; see the log for its SQL"
            }
        }
    }

    /// Ensures that the thread checks the gates at `instant` or earlier.
    fileprivate func wakeUp(at instant: Instant) {
        let mustSignal = state.withLock { state in
            if let wake = state.wake, wake <= instant { return false }
            state.wake = instant
            return true
        }
        if mustSignal { state.withLockSignalling { _ in } }
    }

    private func run() {
        while true {
            // An inner nil means that the thread must exit.
            let gates: [InterruptGate]?? = state.waitWithDeadline { state in
                if state.isStopped { return .done(nil) }
                guard let wake = state.wake, wake <= .now else { return .waiting(until: state.wake) }
                state.wake = nil
                return .done(state.gates)
            }
            guard let found = gates else { continue }
            guard let gates = found else { return }
            for gate in gates {
                if let deadline = gate.fire(now: .now) { wakeUp(at: deadline) }
                guard let text = gate.takeReport(since: .now - reportDelay) else { continue }
                logger?.warning(
                    "an interrupted statement is still running; SQLite cannot be interrupted inside a function",
                    metadata: ["statement": "\(text)", "for": "\(reportDelay)"])
            }
        }
    }
}

/// Tracks the job that runs on one connection, and its deadline. `sqlite3_interrupt` affects whatever happens to run, so this ensures that
/// a late interrupt never hits the next job.
final class InterruptGate: Sendable {
    private struct State: Sendable {
        var job: JobID?
        var deadline: Instant?
        /// How long the job may run while others wait. When it starts, this becomes `turnEnds`.
        var turn: Duration?
        var turnEnds: Instant?
        /// The job was interrupted and cannot extend its deadline.
        var isInterrupted = false
        var isShielded = false
        /// The running SQL, as the client wrote it.
        var text: String?
        /// When the job was first interrupted.
        var reportedAt: Instant?
        var isReported = false
        /// The last job that was interrupted because others waited. This outlives the job.
        var evicted: JobID?

        var due: Instant? { deadline.map { min($0, turnEnds ?? $0) } ?? turnEnds }
    }

    /// SQLite forgets an interrupt that falls between two statements, so it is repeated until the job ends.
    private static let repetition = Duration.milliseconds(50)
    private static let shownText = 200
    /// The interval between checks of a job whose turn is over while no other job waits.
    private static let overtimeCheckInterval = Duration.seconds(1)

    private let state = Mutex(State())
    private let interrupter: Interrupter
    private let watchdog: Watchdog
    private let isWanted: @Sendable () -> Bool

    /// - Parameter isWanted: returns whether other jobs wait for the connection.
    init(_ interrupter: Interrupter, watchdog: Watchdog, isWanted: @escaping @Sendable () -> Bool = { false }) {
        self.interrupter = interrupter
        self.watchdog = watchdog
        self.isWanted = isWanted
        watchdog.watch(self)
    }

    /// Marks the start or resumption of a job on the connection.
    /// - Parameter turn: how long the job may keep the connection while others wait; nil for no limit.
    func enter(_ job: JobID, turn: Duration? = nil) {
        state.withLock { state in
            if state.job == job { return }
            precondition(state.job == nil, "a connection was given a second job while one was running")
            state = State(job: job, turn: turn, evicted: state.evicted)
        }
    }

    /// Sets the time limit for the next call into SQLite; nil for no limit.
    /// - Parameter text: the statement that starts; nil if the current one continues.
    func allow(_ duration: Duration?, for text: String? = nil) {
        let deadline = duration.map { Instant.now + $0 }
        let sooner = state.withLock { state -> Instant? in
            let before = state.due
            state.deadline = state.isInterrupted ? .now : deadline
            if let text { state.text = text }
            if let turn = state.turn.take() { state.turnEnds = .now + turn }
            // A later deadline needs no wakeup: the watchdog sees it when it wakes for the old one.
            guard let after = state.due else { return nil }
            return before.map { after < $0 } ?? true ? after : nil
        }
        if let sooner { watchdog.wakeUp(at: sooner) }
    }

    /// Marks the end of the job. Pending interrupts no longer apply.
    func leave() { state.withLock { $0 = State(evicted: $0.evicted) } }

    /// Postpones the job's interrupts while `body` uses the connection on behalf of others.
    func shielded(_ body: () -> Void) {
        state.withLock { $0.isShielded = true }
        body()
        state.withLock { $0.isShielded = false }
    }

    /// Whether `job` was the last one to be interrupted because others waited.
    func hasEvicted(_ job: JobID) -> Bool { state.withLock { $0.evicted == job } }

    /// Interrupts `job` if it is running.
    func interrupt(_ job: JobID) {
        let runs = state.withLock { state in
            guard state.job == job else { return false }
            state.isInterrupted = true
            state.deadline = .now
            return true
        }
        if runs { watchdog.wakeUp(at: .now) }
    }

    /// Interrupts the running job, if any.
    func interruptAny() {
        if let job = state.withLock({ $0.job }) { interrupt(job) }
    }

    /// Interrupts the job if its deadline has passed. Returns the time of the next check, if any.
    fileprivate func fire(now: Instant) -> Instant? {
        // Outside the lock, to keep the lock order: a requester holds the queue's lock and then takes this one.
        let isWanted = isWanted()
        return state.withLock { state in
            guard let job = state.job, let due = state.due else { return nil }
            guard due <= now else { return due }
            if state.isShielded { return now + Self.repetition }
            if state.deadline.map({ $0 > now }) ?? true {
                guard isWanted else {
                    state.turnEnds = now + Self.overtimeCheckInterval
                    return state.due
                }
                state.evicted = job
            }
            state.turnEnds = nil
            // Under the lock, so that `leave` cannot intervene.
            interrupter.interrupt()
            state.isInterrupted = true
            state.reportedAt = state.reportedAt ?? now
            state.deadline = now + Self.repetition
            return state.deadline
        }
    }

    /// The running statement and the time since its interrupt, if that was before `instant`.
    fileprivate func overdue(since instant: Instant) -> (text: String, time: Duration)? {
        state.withLock { state in
            guard let reportedAt = state.reportedAt, reportedAt <= instant else { return nil }
            let text = state.text ?? "internal work of the agent"
            return (text.utf8.count > Self.shownText ? String(text.prefix(Self.shownText)) + "…" : text, .now - reportedAt)
        }
    }

    /// Like `overdue`, but returns the text only once per job.
    fileprivate func takeReport(since instant: Instant) -> String? {
        guard let overdue = overdue(since: instant) else { return nil }
        return state.withLock { state in
            if state.isReported { return nil }
            state.isReported = true
            return overdue.text
        }
    }
}

/// Identifies a job of the writer or a reader.
struct JobID: Hashable, Sendable {
    let number: UInt64

    /// Returns an ID that is unique within this process.
    static func next() -> JobID { JobID(number: counter.wrappingAdd(1, ordering: .relaxed).newValue) }

    private static let counter = Atomic<UInt64>(0)
}
