import CLinux
import Glibc
import PatinaCore
import Synchronization

/// One thread with an epoll set: it waits for descriptors, deadlines and work, and does one thing after the other.
///
/// It is also an executor: `Task(executorPreference: loop)` runs on it, and an actor whose `unownedExecutor` it is; neither hops
/// between threads to talk to code of the loop. Nothing on it may block.
///
/// Unchecked because the compiler does not know that `local` and what follows it belong to the thread: every access checks that, or
/// is made by the thread itself.
public final class EventLoop: @unchecked Sendable {
    enum Work {
        case closure(@Sendable () -> Void)
        case job(UnownedJob)
    }

    private struct Inbox {
        var work: [Work] = []
        /// The thread waits, or is about to: whoever adds work wakes it.
        var isAsleep = false
        var isStopping = false
        /// The thread is gone; nobody does what is added.
        var isStopped = false
    }

    /// Descriptors that become ready in one go at most; the others follow in the next.
    private static let eventLimit = 256

    private let poll: CInt
    private let alarm: CInt
    private let inbox = Mutex(Inbox())
    private let thread = Atomic<UInt>(0)
    private let ended = OneShot<Void>()

    // What only the thread touches.
    @exclusivity(unchecked) private var local: [Work] = []
    @exclusivity(unchecked) private var deadlines = DeadlineHeap<Deadline>()
    private var cancelledDeadlines = 0
    @exclusivity(unchecked) private var watches: [Watch?] = []
    private var nextWatch: UInt32 = 0
    @exclusivity(unchecked) private var clock = LoopClock()

    /// Starts a loop on a thread of its own, which runs until `stop()`.
    ///
    /// - Parameter name: of the thread, for debuggers; the system keeps 15 bytes.
    /// - Throws: when the system has no descriptors left.
    public static func start(named name: String) throws(SystemError) -> EventLoop {
        let loop = try EventLoop()
        startThread(named: name) { loop.run() }
        return loop
    }

    /// For programs that need a loop and own none. It runs until the process ends.
    public static let shared: EventLoop = {
        do {
            return try start(named: "patina-shared")
        } catch {
            preconditionFailure("no event loop can be had: \(error)")
        }
    }()

    private init() throws(SystemError) {
        poll = epoll_create1(CInt(EPOLL_CLOEXEC))
        guard poll >= 0 else { throw SystemError("epoll_create1") }
        alarm = eventfd(0, CInt(EFD_CLOEXEC | EFD_NONBLOCK))
        guard alarm >= 0 else {
            let error = SystemError("eventfd")
            close(poll)
            throw error
        }
        // Edge-triggered, so that nobody has to read it.
        var event = epoll_event(events: EPOLLIN.rawValue | EPOLLET.rawValue, data: epoll_data_t(u64: .max))
        guard epoll_ctl(poll, EPOLL_CTL_ADD, alarm, &event) == 0 else { throw SystemError("epoll_ctl") }
    }

    // Here, because until now another thread may have been about to write to the alarm.
    deinit {
        close(poll)
        close(alarm)
    }

    // MARK: From any thread

    /// True on the loop's thread.
    public var isCurrent: Bool { thread.load(ordering: .relaxed) == patina_this_thread() }

    /// Traps when called on another thread: what belongs to a loop has no locks.
    public func preconditionCurrent() { precondition(isCurrent, "this may only be used on its event loop") }

    /// Does `work` on the loop, after what was handed over before; never at once. After `stop()` it is dropped.
    public func execute(_ work: @escaping @Sendable () -> Void) { _ = add(.closure(work)) }

    /// As `execute`, but the loop is not woken: the work is done when it is next awake, or after `wakeForWork()`.
    package func leave(_ work: @escaping @Sendable () -> Void) {
        if isCurrent { return local.append(.closure(work)) }
        inbox.withLock { inbox in if !inbox.isStopped { inbox.work.append(.closure(work)) } }
    }

    /// Has the loop do what was left for it.
    package func wakeForWork() {
        let mustWake = inbox.withLock { inbox in
            guard inbox.isAsleep, !inbox.work.isEmpty else { return false }
            inbox.isAsleep = false
            return true
        }
        if mustWake { wake() }
    }

    /// Does `work` on the loop and returns its result. The loop must not be stopped meanwhile.
    public func submit<Result: Sendable>(_ work: @escaping @Sendable () throws -> Result) async throws -> Result {
        try await withCheckedThrowingContinuation { continuation in
            let isAccepted = add(.closure { continuation.resume(with: Swift.Result { try work() }) })
            if !isAccepted { continuation.resume(throwing: CancellationError()) }
        }
    }

    /// Ends the loop once it has done what it was given, and returns when its thread has ended. Descriptors that are still watched are
    /// not closed.
    public func stop() async {
        let mustWake = inbox.withLock { inbox in
            inbox.isStopping = true
            defer { inbox.isAsleep = false }
            return inbox.isAsleep
        }
        if mustWake { wake() }
        _ = await ended.wait()
    }

    /// False when the thread is gone.
    func add(_ work: Work) -> Bool {
        if isCurrent {
            local.append(work)
            return true
        }
        let (isAccepted, mustWake) = inbox.withLock { inbox in
            guard !inbox.isStopped else { return (false, false) }
            inbox.work.append(work)
            defer { inbox.isAsleep = false }
            return (true, inbox.isAsleep)
        }
        if mustWake { wake() }
        return isAccepted
    }

    private func wake() {
        var one: UInt64 = 1
        _ = write(alarm, &one, 8)
    }

    // MARK: On the loop

    /// Calls `work` on the loop at `deadline` or soon after it, unless the result is cancelled before.
    @discardableResult
    public func schedule(at deadline: Instant, _ work: @escaping () -> Void) -> Deadline {
        preconditionCurrent()
        let entry = Deadline(loop: self, work)
        deadlines.insert(entry, at: deadline)
        return entry
    }

    /// As `schedule(at:)`, so long from now.
    @discardableResult
    public func schedule(after duration: Duration, _ work: @escaping () -> Void) -> Deadline { schedule(at: .now + duration, work) }

    func deadlineCancelled() {
        preconditionCurrent()
        cancelledDeadlines += 1
        // They would only be found when they are due; most are cancelled long before.
        guard cancelledDeadlines > 64, cancelledDeadlines * 2 > deadlines.count else { return }
        deadlines.removeAll { $0.isCancelled }
        cancelledDeadlines = 0
    }

    /// Calls `handler` on the loop whenever the descriptor is ready for what `interest` names, again and again until it is not, and when
    /// the other side has hung up.
    ///
    /// - Parameter descriptor: not watched by this loop yet. To be closed after the watch was cancelled, not before.
    public func watch(
        _ descriptor: CInt, for interest: Readiness, _ handler: @escaping (Readiness) -> Void
    ) throws(SystemError) -> Watch {
        preconditionCurrent()
        let index = Int(descriptor)
        while watches.count <= index { watches.append(nil) }
        precondition(watches[index] == nil, "a descriptor is watched once")
        nextWatch &+= 1
        let watch = Watch(loop: self, descriptor: descriptor, number: nextWatch, interest: interest, handler)
        try control(EPOLL_CTL_ADD, watch, interest)
        watches[index] = watch
        return watch
    }

    /// From any thread.
    func change(_ watch: Watch, to interest: Readiness) {
        do {
            try control(EPOLL_CTL_MOD, watch, interest)
        } catch {
            preconditionFailure("a watched descriptor was closed before its watch was cancelled: \(error)")
        }
    }

    func cancel(_ watch: Watch) {
        preconditionCurrent()
        watches[Int(watch.descriptor)] = nil
        var event = epoll_event()
        _ = epoll_ctl(poll, EPOLL_CTL_DEL, watch.descriptor, &event)
    }

    private func control(_ operation: CInt, _ watch: Watch, _ interest: Readiness) throws(SystemError) {
        let identity = UInt64(watch.number) << 32 | UInt64(UInt32(bitPattern: watch.descriptor))
        var event = epoll_event(events: interest.events, data: epoll_data_t(u64: identity))
        guard epoll_ctl(poll, operation, watch.descriptor, &event) == 0 else { throw SystemError("epoll_ctl") }
    }

    // MARK: The thread

    private func run() {
        thread.store(patina_this_thread(), ordering: .relaxed)
        let events = UnsafeMutableBufferPointer<epoll_event>.allocate(capacity: Self.eventLimit)
        defer { events.deallocate() }
        var batch: [Work] = []
        while true {
            // What this adds waits for its turn, so that descriptors get theirs.
            if !local.isEmpty {
                swap(&batch, &local)
                for work in batch { perform(work) }
                batch.removeAll(keepingCapacity: batch.count <= 1_024)
            }
            fireDeadlines()
            switch collect() {
            case .stopped:
                // They may hold on to the loop.
                deadlines.removeAll()
                watches.removeAll()
                ended.complete(())
                return
            case .busy: look(events, atMost: .zero)
            case .idle: look(events, atMost: deadlines.earliest.map { max(.zero, $0 - .now) })
            }
        }
    }

    private enum Next { case busy, idle, stopped }

    /// Takes what other threads handed over, and says whether there is anything to do but wait.
    private func collect() -> Next {
        inbox.withLock { inbox in
            inbox.isAsleep = false
            if !inbox.work.isEmpty {
                if local.isEmpty {
                    swap(&local, &inbox.work)
                } else {
                    local += inbox.work
                    inbox.work.removeAll(keepingCapacity: true)
                }
            }
            if !local.isEmpty { return .busy }
            if inbox.isStopping {
                inbox.isStopped = true
                return .stopped
            }
            inbox.isAsleep = true
            return .idle
        }
    }

    private func perform(_ work: Work) {
        switch work {
        case .closure(let body): body()
        case .job(let job): job.runSynchronously(isolatedTo: asUnownedSerialExecutor(), taskExecutor: asUnownedTaskExecutor())
        }
    }

    private func fireDeadlines() {
        guard let earliest = deadlines.earliest else { return }
        let now = Instant.now
        guard earliest <= now else { return }
        while let entry = deadlines.popDue(now: now) {
            if entry.isCancelled { cancelledDeadlines -= 1 } else { entry.fire() }
        }
    }

    /// Waits for descriptors and calls their handlers.
    private func look(_ events: UnsafeMutableBufferPointer<epoll_event>, atMost duration: Duration?) {
        let count = clock.wait(poll, events, atMost: duration)
        guard count > 0 else { return }
        for event in events[..<count] where event.data.u64 != .max {
            let descriptor = Int(event.data.u64 & 0xFFFF_FFFF)
            // A handler before this one may have cancelled the watch, and another descriptor may have its number by now.
            guard let watch = watches[descriptor], watch.number == UInt32(event.data.u64 >> 32) else { continue }
            watch.handler(Readiness(events: event.events))
        }
    }
}

extension EventLoop: SerialExecutor, TaskExecutor {
    public func enqueue(_ job: consuming ExecutorJob) {
        let isAccepted = add(.job(UnownedJob(job)))
        precondition(isAccepted, "a task outlived the event loop that it runs on")
    }

    public func asUnownedSerialExecutor() -> UnownedSerialExecutor { UnownedSerialExecutor(ordinary: self) }
    public func isIsolatingCurrentContext() -> Bool? { isCurrent }
    public func checkIsolated() { preconditionCurrent() }
}

/// How long `epoll` waits: to the nanosecond where the kernel can (Linux 5.11), else to the millisecond. QUIC paces its packets by
/// less than that.
private struct LoopClock {
    private var isPrecise = true

    /// Gives the number of events; 0 also when a signal came in between.
    mutating func wait(_ poll: CInt, _ events: UnsafeMutableBufferPointer<epoll_event>, atMost duration: Duration?) -> Int {
        let capacity = CInt(events.count)
        if isPrecise, let duration, duration > .zero {
            let nanoseconds = duration.nanoseconds
            var time = timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
            let count = epoll_pwait2(poll, events.baseAddress, capacity, &time, nil)
            // A sandbox that does not know the call refuses it.
            if count >= 0 || errno == EINTR { return Int(max(0, count)) }
            isPrecise = false
        }
        let milliseconds = duration.map { CInt(clamping: ($0.nanoseconds + 999_999) / 1_000_000) } ?? -1
        return Int(max(0, epoll_wait(poll, events.baseAddress, capacity, milliseconds)))
    }
}
