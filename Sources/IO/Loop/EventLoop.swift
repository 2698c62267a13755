import CLinux
import Glibc
import PatinaCore
import Synchronization

/// A single-threaded epoll event loop that runs descriptor handlers, timers and submitted closures one at a time.
///
/// It is also an executor. A `Task(executorPreference: loop)`, or an actor whose `unownedExecutor` is the loop, runs on its thread and can
/// call the loop's code without a thread hop. Nothing on the loop may block.
///
/// `Sendable` is unchecked because the compiler cannot see that `local` and the properties after it are confined to the loop's thread.
/// Every access either checks this or is made by that thread.
public final class EventLoop: @unchecked Sendable {
    enum Work {
        case closure(@Sendable () -> Void)
        case job(UnownedJob)
    }

    private struct Inbox {
        var work: [Work] = []
        /// The thread is waiting or about to wait, so a thread that adds work must wake it.
        var isAsleep = false
        var isStopping = false
        /// The thread has exited. New work is dropped.
        var isStopped = false
    }

    /// The maximum number of ready descriptors per iteration. The rest are handled in the next.
    private static let eventLimit = 256

    private let poll: CInt
    private let alarm: CInt
    private let inbox = Mutex(Inbox())
    private let thread = Atomic<UInt>(0)
    private let ended = OneShot<Void>()

    // The following state is confined to the loop's thread.
    @exclusivity(unchecked) private var local: [Work] = []
    @exclusivity(unchecked) private var deadlines = DeadlineHeap<Deadline>()
    private var cancelledDeadlines = 0
    @exclusivity(unchecked) private var watches: [Watch?] = []
    private var nextWatch: UInt32 = 0
    @exclusivity(unchecked) private var clock = LoopClock()

    /// Starts a loop on its own thread, which runs until `stop()`.
    ///
    /// - Parameter name: the thread's name, for debuggers. The kernel keeps 15 bytes.
    /// - Throws: if no file descriptors are left.
    public static func start(named name: String) throws(SystemError) -> EventLoop {
        let loop = try EventLoop()
        startThread(named: name) { loop.run() }
        return loop
    }

    /// A process-wide loop for callers that have none of their own. It runs until the process exits.
    public static let shared: EventLoop = {
        do {
            return try start(named: "patina-shared")
        } catch {
            preconditionFailure("failed to start the shared event loop: \(error)")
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
        // Edge-triggered, so that the eventfd never has to be read.
        var event = epoll_event(events: EPOLLIN.rawValue | EPOLLET.rawValue, data: epoll_data_t(u64: .max))
        guard epoll_ctl(poll, EPOLL_CTL_ADD, alarm, &event) == 0 else { throw SystemError("epoll_ctl") }
    }

    // Not closed earlier, because another thread might still have been about to write to the eventfd.
    deinit {
        close(poll)
        close(alarm)
    }

    // MARK: From any thread

    /// True on the loop's thread.
    public var isCurrent: Bool { thread.load(ordering: .relaxed) == patina_this_thread() }

    /// Traps when called on another thread. State that belongs to a loop has no locks.
    public func preconditionCurrent() { precondition(isCurrent, "this may only be used on its event loop") }

    /// Runs `work` on the loop after previously submitted work, never synchronously. After `stop()` the work is dropped.
    public func execute(_ work: @escaping @Sendable () -> Void) { _ = add(.closure(work)) }

    /// Like `execute`, but does not wake the loop. The work runs when the loop next wakes, or after `wakeForWork()`.
    package func leave(_ work: @escaping @Sendable () -> Void) {
        if isCurrent { return local.append(.closure(work)) }
        inbox.withLock { inbox in if !inbox.isStopped { inbox.work.append(.closure(work)) } }
    }

    /// Wakes the loop if work is pending.
    package func wakeForWork() {
        let mustWake = inbox.withLock { inbox in
            guard inbox.isAsleep, !inbox.work.isEmpty else { return false }
            inbox.isAsleep = false
            return true
        }
        if mustWake { wake() }
    }

    /// Runs `work` on the loop and returns its result. The loop must not be stopped meanwhile.
    public func submit<Result: Sendable>(_ work: @escaping @Sendable () throws -> Result) async throws -> Result {
        try await withCheckedThrowingContinuation { continuation in
            let isAccepted = add(.closure { continuation.resume(with: Swift.Result { try work() }) })
            if !isAccepted { continuation.resume(throwing: CancellationError()) }
        }
    }

    /// Stops the loop after its pending work, and returns when its thread has exited. Descriptors that are still watched are not closed.
    public func stop() async {
        let mustWake = inbox.withLock { inbox in
            inbox.isStopping = true
            defer { inbox.isAsleep = false }
            return inbox.isAsleep
        }
        if mustWake { wake() }
        _ = await ended.wait()
    }

    /// Returns false if the thread has exited.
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

    /// Like `schedule(at:)`, relative to now.
    @discardableResult
    public func schedule(after duration: Duration, _ work: @escaping () -> Void) -> Deadline { schedule(at: .now + duration, work) }

    func deadlineCancelled() {
        preconditionCurrent()
        cancelledDeadlines += 1
        // Most timers are cancelled long before they are due, and would otherwise stay in the heap until then.
        guard cancelledDeadlines > 64, cancelledDeadlines * 2 > deadlines.count else { return }
        deadlines.removeAll { $0.isCancelled }
        cancelledDeadlines = 0
    }

    /// Calls `handler` on the loop for as long as the descriptor is ready for `interest` (level-triggered), and when the peer hangs up.
    ///
    /// - Parameter descriptor: must not be watched by this loop yet. Close it only after cancelling the watch.
    public func watch(
        _ descriptor: CInt, for interest: Readiness, _ handler: @escaping (Readiness) -> Void
    ) throws(SystemError) -> Watch {
        preconditionCurrent()
        let index = Int(descriptor)
        while watches.count <= index { watches.append(nil) }
        precondition(watches[index] == nil, "a descriptor may be watched only once")
        nextWatch &+= 1
        let watch = Watch(loop: self, descriptor: descriptor, number: nextWatch, interest: interest, handler)
        try control(EPOLL_CTL_ADD, watch, interest)
        watches[index] = watch
        return watch
    }

    /// Callable from any thread.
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
            // Work that this batch adds runs in the next iteration, so that descriptors are not starved.
            if !local.isEmpty {
                swap(&batch, &local)
                for work in batch { perform(work) }
                batch.removeAll(keepingCapacity: batch.count <= 1_024)
            }
            fireDeadlines()
            switch collect() {
            case .stopped:
                // Timers and watches may retain the loop.
                deadlines.removeAll()
                watches.removeAll()
                ended.complete(())
                return
            case .busy: waitForEvents(events, atMost: .zero)
            case .idle: waitForEvents(events, atMost: deadlines.earliest.map { max(.zero, $0 - .now) })
            }
        }
    }

    private enum Next { case busy, idle, stopped }

    /// Collects the work that other threads submitted, and returns what the loop does next.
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
    private func waitForEvents(_ events: UnsafeMutableBufferPointer<epoll_event>, atMost duration: Duration?) {
        let count = clock.wait(poll, events, atMost: duration)
        guard count > 0 else { return }
        for event in events[..<count] where event.data.u64 != .max {
            let descriptor = Int(event.data.u64 & 0xFFFF_FFFF)
            // An earlier handler may have cancelled the watch, and the descriptor number may have been reused since.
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

/// Waits on epoll with a nanosecond timeout where the kernel supports it (Linux 5.11), otherwise with milliseconds. QUIC pacing needs less
/// than a millisecond.
private struct LoopClock {
    private var isPrecise = true

    /// Returns the number of events; 0 if a signal interrupted the wait.
    mutating func wait(_ poll: CInt, _ events: UnsafeMutableBufferPointer<epoll_event>, atMost duration: Duration?) -> Int {
        let capacity = CInt(events.count)
        if isPrecise, let duration, duration > .zero {
            let nanoseconds = duration.nanoseconds
            var time = timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
            let count = epoll_pwait2(poll, events.baseAddress, capacity, &time, nil)
            // An older kernel or a seccomp filter may reject the call.
            if count >= 0 || errno == EINTR { return Int(max(0, count)) }
            isPrecise = false
        }
        let milliseconds = duration.map { CInt(clamping: ($0.nanoseconds + 999_999) / 1_000_000) } ?? -1
        return Int(max(0, epoll_wait(poll, events.baseAddress, capacity, milliseconds)))
    }
}
