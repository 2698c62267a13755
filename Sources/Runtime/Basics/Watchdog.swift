import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// Interrupts statements that run past their deadline: one thread for all connections, asleep while nothing is due.
///
/// Deadlines move forward with every row, so a gate only tells the watchdog of one that is earlier than what it waits for;
/// when it wakes it looks at all gates and sleeps until the earliest deadline that it finds.
final class Watchdog: Sendable {
    private struct State: Sendable {
        var gates: [InterruptGate] = []
        /// When the thread wakes by itself; nil while it sleeps until it is told.
        var wake: Instant?
        var isStopped = false
    }

    private let state = Monitor(State())
    private let logger: Logger?
    /// A statement that goes on for so long after it was told to end is named.
    private let patience: Duration

    init(logger: Logger? = nil, patience: Duration = .seconds(5)) {
        self.logger = logger
        self.patience = patience
    }

    func start() {
        startThread(named: "patina-watchdog") { [self] in run() }
    }

    func stop() { state.withLockBroadcasting { $0.isStopped = true } }

    fileprivate func watch(_ gate: InterruptGate) { state.withLock { $0.gates.append(gate) } }

    /// The connection behind a gate is closed.
    func forget(_ gate: InterruptGate) { state.withLock { state in state.gates.removeAll { $0 === gate } } }

    /// Statements that were told to end and go on, for an operator. Their text is left out: problems are shown to tokens
    /// that may not read the tables, and are sent to all members.
    var overdue: [String] {
        let gates = state.withLock { $0.gates }
        return gates.compactMap { gate in
            gate.overdue(since: .now - patience).map {
                "a statement was told to end \($0.time.components.seconds) s ago and goes on: the log has its text"
            }
        }
    }

    /// Makes sure that the thread looks at the gates at `instant` or earlier.
    fileprivate func look(at instant: Instant) {
        let mustSignal = state.withLock { state in
            if let wake = state.wake, wake <= instant { return false }
            state.wake = instant
            return true
        }
        if mustSignal { state.withLockSignalling { _ in } }
    }

    private func run() {
        while true {
            // Nil: the thread is to end.
            let gates: [InterruptGate]?? = state.waitWithDeadline { state in
                if state.isStopped { return .done(nil) }
                guard let wake = state.wake, wake <= .now else { return .waiting(until: state.wake) }
                state.wake = nil
                return .done(state.gates)
            }
            guard let found = gates else { continue }
            guard let gates = found else { return }
            for gate in gates {
                if let deadline = gate.fire(now: .now) { look(at: deadline) }
                guard let text = gate.takeReport(since: .now - patience) else { continue }
                logger?.warning(
                    "a statement was told to end and goes on: SQLite does not hear it within a function",
                    metadata: ["statement": "\(text)", "for": "\(patience)"])
            }
        }
    }
}

/// Stands before one connection and knows which job runs on it, so that an interrupt never hits the job after the one
/// that it was meant for: `sqlite3_interrupt` itself is about whatever happens to run.
final class InterruptGate: Sendable {
    private struct State: Sendable {
        var job: JobID?
        var deadline: Instant?
        /// How long the job may run if others wait, until it begins to; then `turnEnds` says when that is over.
        var turn: Duration?
        var turnEnds: Instant?
        /// The job is to end, whatever deadline it asks for.
        var isDoomed = false
        /// What runs, as the client wrote it.
        var text: String?
        /// When the job was told to end.
        var toldAt: Instant?
        var isReported = false
        /// The last job that had to end because others waited. Outlives it.
        var evicted: JobID?

        var due: Instant? { deadline.map { min($0, turnEnds ?? $0) } ?? turnEnds }
    }

    /// SQLite forgets an interrupt that falls between two statements, so it is repeated until the job ends.
    private static let repetition = Duration.milliseconds(50)
    private static let shownText = 200
    /// Between two looks at a job whose turn is over while nobody waits.
    private static let indulgence = Duration.seconds(1)

    private let state = Mutex(State())
    private let interrupter: Interrupter
    private let watchdog: Watchdog
    private let isWanted: @Sendable () -> Bool

    /// - Parameter isWanted: whether others wait for the connection.
    init(_ interrupter: Interrupter, watchdog: Watchdog, isWanted: @escaping @Sendable () -> Bool = { false }) {
        self.interrupter = interrupter
        self.watchdog = watchdog
        self.isWanted = isWanted
        watchdog.watch(self)
    }

    /// The owner of the connection begins with a job, or goes on with it.
    /// - Parameter turn: how long the job may keep the connection when others wait for it; nil: as long as it needs.
    func enter(_ job: JobID, turn: Duration? = nil) {
        state.withLock { state in
            if state.job == job { return }
            precondition(state.job == nil, "a connection was given a second job while one ran")
            state = State(job: job, turn: turn, evicted: state.evicted)
        }
    }

    /// The owner of the connection is about to call SQLite, which may take this long; nil: as long as it likes.
    /// - Parameter text: the statement that begins; nil: what ran goes on.
    func allow(_ duration: Duration?, for text: String? = nil) {
        let deadline = duration.map { Instant.now + $0 }
        let sooner = state.withLock { state -> Instant? in
            let before = state.due
            state.deadline = state.isDoomed ? .now : deadline
            if let text { state.text = text }
            if let turn = state.turn.take() { state.turnEnds = .now + turn }
            // A deadline that only moves forward needs no look: the watchdog finds it when it wakes for the old one.
            guard let after = state.due else { return nil }
            return before.map { after < $0 } ?? true ? after : nil
        }
        if let sooner { watchdog.look(at: sooner) }
    }

    /// The job is over; what is still on its way to interrupt it comes too late.
    func leave() { state.withLock { $0 = State(evicted: $0.evicted) } }

    /// True when the job was the last that had to end because others waited.
    func hasEvicted(_ job: JobID) -> Bool { state.withLock { $0.evicted == job } }

    /// Interrupts `job` if it is what runs.
    func interrupt(_ job: JobID) {
        let runs = state.withLock { state in
            guard state.job == job else { return false }
            state.isDoomed = true
            state.deadline = .now
            return true
        }
        if runs { watchdog.look(at: .now) }
    }

    /// Interrupts whatever runs.
    func interruptAny() {
        if let job = state.withLock({ $0.job }) { interrupt(job) }
    }

    /// Interrupts the job if its deadline passed; gives the next moment at which to look, if any.
    fileprivate func fire(now: Instant) -> Instant? {
        // Not under the lock: who asks for the connection holds that of the queue, and takes this one after it.
        let isWanted = isWanted()
        return state.withLock { state in
            guard let job = state.job, let due = state.due else { return nil }
            guard due <= now else { return due }
            if state.deadline.map({ $0 > now }) ?? true {
                guard isWanted else {
                    state.turnEnds = now + Self.indulgence
                    return state.due
                }
                state.evicted = job
            }
            state.turnEnds = nil
            // Under the lock, so that `leave` cannot come in between.
            interrupter.interrupt()
            state.isDoomed = true
            state.toldAt = state.toldAt ?? now
            state.deadline = now + Self.repetition
            return state.deadline
        }
    }

    /// The statement that was told to end before an instant, and how long ago; nil when there is none.
    fileprivate func overdue(since instant: Instant) -> (text: String, time: Duration)? {
        state.withLock { state in
            guard let toldAt = state.toldAt, toldAt <= instant else { return nil }
            let text = state.text ?? "work of the agent's own"
            return (text.utf8.count > Self.shownText ? String(text.prefix(Self.shownText)) + "…" : text, .now - toldAt)
        }
    }

    /// The same, once for each job.
    fileprivate func takeReport(since instant: Instant) -> String? {
        guard let overdue = overdue(since: instant) else { return nil }
        return state.withLock { state in
            if state.isReported { return nil }
            state.isReported = true
            return overdue.text
        }
    }
}

/// Tells the jobs of the storage threads apart.
struct JobID: Hashable, Sendable {
    let number: UInt64

    /// A number that no other job of this process has.
    static func next() -> JobID { JobID(number: counter.wrappingAdd(1, ordering: .relaxed).newValue) }

    private static let counter = Atomic<UInt64>(0)
}
