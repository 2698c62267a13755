import Glibc
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// The thread that keeps the results of subscriptions up to date and sends the changes to their clients. Each turn processes a batch of
/// commits on one read snapshot.
final class SubscriptionThread: Sendable {
    private enum Command: Sendable {
        case subscribe(JobID, SubscriptionRequest, any SubscriptionSink, Bearer?)
        case follow(JobID, String, any TableSink, Bearer?)
        case subscribeToChanges(JobID, UInt64?, any ChangeFeedSink, Bearer?)
        case resume(Subscriptions.ClientNumber)
        case finish(UInt64, LongRunResult, took: Duration)
        case leave(JobID)
        case summarize(OneShot<[SubscriptionSummary]?>)
        case weigh(OneShot<Void>)
        case deliver(@Sendable (Bool) -> Void)
    }

    private struct State: Sendable {
        var commands: [Command] = []
        var hasChanges = false
        /// The number of turns started, and whether the last one still holds its snapshot.
        var turns: UInt64 = 0
        var isInTurn = false
        /// The last turn could not read the database.
        var hasFailed = false
        var isStopping = false
        var longQueries: LongQueries?
        /// The thread's last load report, and the pending request for a new one.
        var load = SubscriptionLoad()
        var weighing: OneShot<Void>?
        /// The commits that precede the snapshot just opened, and the error if it could not be opened.
        var snapshot: (commits: [CommittedChanges], error: StoreError?)?
    }

    private enum Work: Sendable {
        case commands([Command])
        case turn
        case stop
    }

    /// The delay after a turn in which the database could not be read.
    private static let restAfterFailure = Duration.milliseconds(50)
    /// The timeout for stopping slow queries at shutdown, and for a load report.
    private static let timeout = Duration.milliseconds(200)

    private let state = Monitor(State())
    private let ended = OneShot<Void>()
    private let fatal: OneShot<StoreError>
    let feed: CommitFeed

    /// - Parameters:
    ///   - pendingBytes: the limit on changes that wait for the thread; see `CommitFeed`.
    ///   - fatal: completed if a subscription finds corruption, which further writes would make worse.
    init(pendingBytes: Int, fatal: OneShot<StoreError>) {
        self.fatal = fatal
        let state = state
        feed = CommitFeed(pendingBytes: pendingBytes) { state.withLockSignalling { $0.hasChanges = true } }
    }

    /// - Parameters:
    ///   - readers: the connections of the store that publishes to `feed`.
    ///   - path: the subscription log's file; nil keeps it in memory.
    ///   - hasRunBefore: an earlier process has served the database, so clients may hold its change ids.
    func start(_ readers: ReaderSource, path: String?, hasRunBefore: Bool, limits: SubscriptionLimits, logger: Logger) {
        startThread(named: "patina-follow") { [self] in
            let longQueries = LongQueries(readers) { [state] number, result, took in
                state.withLockSignalling { $0.commands.append(.finish(number, result, took: took)) }
            }
            state.withLock { $0.longQueries = longQueries }
            defer { state.withLock { $0.longQueries = nil } }
            do throws(StoreError) {
                run(try open(readers, path, hasRunBefore, limits, longQueries, logger), logger)
                longQueries.stop(atMost: Self.timeout)
            } catch {
                logger.error("subscriptions are unavailable", metadata: ["reason": "\(error)"])
                refuse("subscriptions are unavailable: \(error)")
            }
            ended.complete(())
        }
    }

    private func open(
        _ readers: ReaderSource, _ path: String?, _ hasRunBefore: Bool, _ limits: SubscriptionLimits, _ longQueries: LongQueries,
        _ logger: Logger
    ) throws(StoreError) -> Subscriptions {
        var system = SystemRandomNumberGenerator()
        let random = Random(seed: system.next())
        let boot = (try? Files.read("/proc/sys/kernel/random/boot_id")).map { String(decoding: $0, as: UTF8.self) } ?? "\(system.next())"
        func make(_ path: String?) throws(StoreError) -> Subscriptions {
            if let path { readers.makeFile(path) }
            let subscriptions = try Subscriptions(
                readers, feed: feed, log: path.map { .file($0) }, boot: boot, limits: limits, random: random, now: { .now },
                worked: { .ofThread }, longRuns: longQueries,
                resumed: { [state] number in state.withLockSignalling { $0.commands.append(.resume(number)) } })
            do throws(StoreError) {
                if hasRunBefore { try subscriptions.noteEarlierRuns() }
            } catch {
                subscriptions.abandon()
                throw error
            }
            return subscriptions
        }
        guard let path else { return try make(nil) }
        do throws(StoreError) {
            return try make(path)
        } catch {
            // The log has only derived data. Clients subscribe again.
            logger.warning("the subscription log is unusable; recreating it", metadata: ["path": "\(path)", "reason": "\(error)"])
            for suffix in ["", "-wal", "-shm", "-journal"] { try? Files.remove(path + suffix) }
        }
        do throws(StoreError) {
            return try make(path)
        } catch {
            logger.warning(
                "keeping the subscription log in memory; subscriptions will not survive a restart",
                metadata: ["path": "\(path)", "reason": "\(error)"])
            return try make(nil)
        }
    }

    /// The number of the current turn; nil between turns.
    var presentTurn: UInt64? { state.withLock { $0.isInTurn ? $0.turns : nil } }

    // MARK: The thread

    private func run(_ subscriptions: Subscriptions, _ logger: Logger) {
        CrashRecorder.watchQueryThread()
        var clients: [JobID: Subscriptions.ClientNumber] = [:]
        var rested = Instant.zero
        var failures = RepeatedFailureLog()
        while true {
            if let damage = subscriptions.damage { fatal.complete(damage) }
            switch next(subscriptions, notBefore: rested) {
            case .commands(let commands):
                let isAwaited = commands.contains { if case .deliver = $0 { true } else { false } }
                // A client that has just seen a new table may subscribe to it.
                if feed.hasNewSchema || isAwaited && state.withLock({ $0.hasChanges || $0.hasFailed }) {
                    turn(subscriptions, &failures, logger)
                }
                for command in commands {
                    switch command {
                    case .subscribe(let id, let request, let sink, let bearer):
                        clients[id] = subscriptions.subscribe(request, sink, by: bearer)
                    case .follow(let id, let table, let sink, let bearer):
                        clients[id] = subscriptions.subscribeToTable(table, sink, by: bearer)
                    case .subscribeToChanges(let id, let last, let sink, let bearer):
                        clients[id] = subscriptions.subscribeToChanges(after: last, sink, by: bearer)
                    case .resume(let number): subscriptions.resume(number)
                    case .finish(let number, let result, let took): subscriptions.finish(number, result, took: took)
                    case .leave(let id): if let number = clients.removeValue(forKey: id) { subscriptions.leave(number) }
                    case .summarize(let promise): promise.complete(subscriptions.summaries())
                    case .deliver(let done): done(state.withLock { !$0.hasFailed })
                    case .weigh(let promise):
                        let load = subscriptions.loads()
                        state.withLock { ($0.load, $0.weighing) = (load, nil) }
                        promise.complete(())
                    }
                }
                // A steady stream of commands must not starve commits.
                if Instant.now >= rested, state.withLock({ $0.hasChanges }) { fallthrough }
                if subscriptions.needsTurn { turn(subscriptions, &failures, logger) }
            case .turn:
                let rest = turn(subscriptions, &failures, logger)
                rested = .now + rest
            case .stop:
                subscriptions.close()
                return refuse("the node is shutting down")
            }
        }
    }

    private func next(_ subscriptions: Subscriptions, notBefore rested: Instant) -> Work {
        let due = subscriptions.nextTurn
        let work: Work? = state.waitWithDeadline { state -> Monitor<State>.Outcome<Work> in
            if state.isStopping { return .done(.stop) }
            if !state.commands.isEmpty {
                defer { state.commands = [] }
                return .done(.commands(state.commands))
            }
            let now = Instant.now
            if state.hasChanges {
                guard now >= rested else { return .waiting(until: rested) }
                return .done(.turn)
            }
            guard let due else { return .waiting(until: nil) }
            return due <= now ? .done(.turn) : .waiting(until: due)
        }
        return work ?? .turn
    }

    /// - Returns: the pause before the next commits are processed.
    @discardableResult
    private func turn(_ subscriptions: Subscriptions, _ failures: inout RepeatedFailureLog, _ logger: Logger) -> Duration {
        let began = Instant.now
        subscriptions.prepareTurn()
        state.withLock {
            $0.hasChanges = false
            $0.turns += 1
            $0.isInTurn = true
        }
        var error: StoreError?
        defer { state.withLock { ($0.isInTurn, $0.hasFailed) = (false, error != nil) } }
        let opener = SnapshotOpener(subscriptions)
        feed.betweenCommits { [state] commits in
            let error = opener.open()
            state.withLockSignalling { $0.snapshot = (commits, error) }
        }
        let snapshot = state.wait { state -> (commits: [CommittedChanges], error: StoreError?)? in
            defer { state.snapshot = nil }
            return state.snapshot
        }
        error = snapshot.error
        var evaluated = began
        if error == nil {
            error = subscriptions.take(snapshot.commits) { evaluated = .now }
        } else {
            subscriptions.postpone(snapshot.commits)
        }
        for ending in subscriptions.takeEndings() {
            logger.warning("a subscription ended", metadata: ["query": "\(ending.query)", "reason": "\(ending.reason)"])
        }
        for query in subscriptions.takeRepairs() {
            let advice = "report this, unless another program wrote to the database or the query depends on an unspecified row order"
            logger.warning(
                "a subscription's result differed from a full run; repairing it", metadata: ["query": "\(query)", "advice": "\(advice)"])
        }
        if let error {
            if let line = failures.line(error.description, now: .now) {
                logger.warning("subscriptions are delayed because the database cannot be read", metadata: line)
            }
            // Nothing is lost. The next turn tries again.
            usleep(useconds_t(Self.restAfterFailure.nanoseconds / 1_000))
            evaluated = .now
        }
        return TurnPause.after(evaluating: evaluated - began, notifying: .now - evaluated, commits: snapshot.commits.count)
    }

    /// Opens the snapshot on the committing thread while the subscription thread waits.
    ///
    /// `Sendable` is unchecked because the two threads never use it at the same time.
    private final class SnapshotOpener: @unchecked Sendable {
        private let subscriptions: Subscriptions
        init(_ subscriptions: Subscriptions) { self.subscriptions = subscriptions }

        /// Returns nil on success.
        func open() -> StoreError? {
            do throws(StoreError) {
                try subscriptions.openSnapshot()
                return nil
            } catch {
                return error
            }
        }
    }

    /// Refuses the queued commands and all later ones.
    private func refuse(_ reason: String) {
        let late = state.withLock { state in
            state.isStopping = true
            defer { state.commands = [] }
            return state.commands
        }
        for command in late { Self.refuse(command, reason) }
    }

    private static func refuse(_ command: Command, _ reason: String) {
        switch command {
        case .subscribe(_, _, let sink, _): sink.refuse(.unavailable(reason))
        case .follow(_, _, let sink, _): sink.refuse(.unavailable(reason))
        case .subscribeToChanges(_, _, let sink, _): sink.refuse(.unavailable(reason))
        case .summarize(let promise): promise.complete(nil)
        case .weigh(let promise): promise.complete(())
        case .deliver(let done): done(false)
        case .resume, .finish, .leave: break
        }
    }

    // MARK: From any thread

    /// - Returns: a function that ends the subscription when its client disconnects.
    func subscribe(_ request: SubscriptionRequest, by bearer: Bearer? = nil, into sink: any SubscriptionSink) -> @Sendable () -> Void {
        submit { .subscribe($0, request, sink, bearer) }
    }

    /// Like `subscribe`, for the keys of a table's changed rows.
    func follow(_ table: String, by bearer: Bearer? = nil, into sink: any TableSink) -> @Sendable () -> Void {
        submit { .follow($0, table, sink, bearer) }
    }

    /// Like `subscribe`, for all changes. The store must keep its change history.
    func subscribeToChanges(after last: UInt64?, by bearer: Bearer? = nil, into sink: any ChangeFeedSink) -> @Sendable () -> Void {
        submit { .subscribeToChanges($0, last, sink, bearer) }
    }

    /// See `SQLAccess.deliverCommits`. It does not wake the thread if that has nothing left to deliver.
    func deliverCommits(then done: @escaping @Sendable (Bool) -> Void) {
        if state.withLock({ $0.hasChanges || $0.isInTurn || $0.hasFailed || $0.isStopping }) { send(.deliver(done)) } else { done(true) }
    }

    /// Nil if the thread has exited.
    func summaries() async -> [SubscriptionSummary]? {
        let promise = OneShot<[SubscriptionSummary]?>()
        send(.summarize(promise))
        return await promise.wait() ?? nil
    }

    /// Requests a load report. If the thread is busy for too long, the previous report is returned.
    func loads() async -> SubscriptionLoad {
        let (promise, isNew) = state.withLock { state in
            let isNew = state.weighing == nil
            let promise = state.weighing ?? OneShot<Void>()
            state.weighing = promise
            return (promise, isNew)
        }
        if isNew { send(.weigh(promise)) }
        _ = await promise.wait(atMost: Self.timeout)
        return state.withLock { $0.load }
    }

    private func submit(_ command: (JobID) -> Command) -> @Sendable () -> Void {
        let id = JobID.next()
        send(command(id))
        return { [state] in state.withLockSignalling { $0.commands.append(.leave(id)) } }
    }

    private func send(_ command: Command) {
        let isTaken = state.withLockSignalling { state in
            guard !state.isStopping else { return false }
            state.commands.append(command)
            return true
        }
        if !isTaken { Self.refuse(command, "the node is shutting down") }
    }

    /// Nil while the thread does not run.
    var longQueries: LongQueries? { state.withLock { $0.longQueries } }

    /// Ends all subscriptions and closes the log. Returns false if that takes longer than `duration`.
    func close(atMost duration: Duration) async -> Bool {
        state.withLockSignalling { $0.isStopping = true }
        return await ended.wait(atMost: duration) != nil
    }
}
