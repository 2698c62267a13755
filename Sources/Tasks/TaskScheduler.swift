import PatinaCore
import PatinaHost
import PatinaStore

/// Runs `async` code deterministically: one task at a time and in a fixed order, with every wait as a timer or a job of a driver.
///
/// `Sendable` is unchecked because the tasks run on the driver's thread.
package final class TaskScheduler: @unchecked Sendable {
    /// Carries a value between tasks and closures that all run on the driver's thread.
    package final class Box<Value>: @unchecked Sendable {
        package var value: Value?

        package init(_ value: Value? = nil) { self.value = value }
    }

    /// When tasks last ran.
    package private(set) var now = Instant.zero
    private let queue = TaskQueue()
    /// Nil before `begin` and after `end`.
    private var driver: (now: () -> Instant, wake: (Instant) -> Void)?
    /// The waiting tasks, by number. Each learns whether what it waited for has happened.
    private var waiters: [UInt64: CheckedContinuation<Bool, Never>] = [:]
    private var lastWaiter: UInt64 = 0
    private var alarms: [(at: Instant, waiter: UInt64)] = []

    package init() {}

    // MARK: The driver's side

    /// - Parameter wake: asks for a call of `wake()` at this time.
    package func begin(now: @escaping () -> Instant, wake: @escaping (Instant) -> Void) {
        driver = (now, wake)
        queue.needsDraining = { [unowned self] in if let driver { driver.wake(driver.now()) } }
    }

    /// Resumes the tasks whose time has come.
    package func wake() {
        run {
            let due = alarms.filter { $0.at <= now }
            alarms.removeAll { $0.at <= now }
            for alarm in due { resume(alarm.waiter, true) }
        }
        if let next = alarms.map(\.at).min() { driver?.wake(next) }
    }

    /// Ends all tasks, as the end of the process would. Every wait fails from now on.
    ///
    /// - Parameter cancel: cancels the tasks that may wait for something else.
    package func end(cancel: () -> Void = {}) {
        (driver, alarms) = (nil, [])
        queue.drain {
            cancel()
            for number in waiters.keys.sorted() { resume(number, false) }
        }
    }

    // MARK: The tasks' side

    package var executor: any SerialExecutor { queue }

    @discardableResult
    package func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(executorPreference: queue, priority: .medium, operation: body)
    }

    /// Returns false if the task was cancelled, or the process has ended.
    package func sleep(for duration: Duration) async -> Bool { await sleep(nextWaiter(), for: duration) {} }

    /// Waits for the value that `request` passes to its argument. Returns nil after the timeout, or if `sleep` would fail.
    package func wait<Value>(atMost timeout: Duration, for request: (@escaping (Value) -> Void) -> Void) async -> Value? {
        let (waiter, result) = (nextWaiter(), Box<Value>())
        _ = await sleep(waiter, for: timeout) {
            request { [self] value in
                result.value = value
                interrupt(waiter)
            }
        }
        return result.value
    }

    /// Returns false if the process has ended.
    package func perform(_ work: HostJob.Work, in context: @autoclosure () -> (any ControllerContext)?) async -> Bool {
        let waiter = nextWaiter()
        return await suspend(waiter) {
            guard let context = context() else { return false }
            context.perform(work) { [self] in run { resume(waiter, true) } }
            return true
        }
    }

    package func write<Value>(
        _ turn: HostJob.Turn, in context: @autoclosure () -> (any ControllerContext)?,
        _ body: @escaping @Sendable (Store, inout HostJob.Versions) throws(StoreError) -> Value
    ) async throws(StoreError) -> Value {
        let result = Box<Result<Value, StoreError>>()
        let work = HostJob.Work.write(turn) { store in
            var versions = HostJob.Versions()
            result.value = Result { () throws(StoreError) in try body(try store.get(), &versions) }
            return versions
        }
        guard await perform(work, in: context()), let value = result.value else { throw .closed }
        return try value.get()
    }

    // MARK: Waiting

    private func run(_ resume: () -> Void) {
        guard let driver else { return }
        now = driver.now()
        queue.drain(after: resume)
    }

    private func resume(_ waiter: UInt64, _ hasHappened: Bool) { waiters.removeValue(forKey: waiter)?.resume(returning: hasHappened) }

    private func interrupt(_ waiter: UInt64) {
        alarms.removeAll { $0.waiter == waiter }
        resume(waiter, false)
    }

    private func nextWaiter() -> UInt64 {
        lastWaiter += 1
        return lastWaiter
    }

    /// Returns false if the process has ended, or if the request is not made.
    private func suspend(_ waiter: UInt64, _ request: () -> Bool) async -> Bool {
        await withCheckedContinuation { continuation in
            waiters[waiter] = continuation
            if driver == nil || !request() { resume(waiter, false) }
        }
    }

    private func sleep(_ waiter: UInt64, for duration: Duration, after request: () -> Void) async -> Bool {
        await withTaskCancellationHandler {
            await suspend(waiter) {
                guard !Task.isCancelled else { return false }
                alarms.append((now + duration, waiter))
                driver?.wake(now + duration)
                request()
                return true
            }
        } onCancel: {
            interrupt(waiter)
        }
    }
}
