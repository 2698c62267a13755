import Glibc
import PatinaCore

/// A value guarded by a mutex, with one condition variable. The queues between threads are built on it.
///
/// Only dedicated threads may wait on it, never Swift's cooperative pool or an event loop. Those may take the lock, because it is held only
/// for a few assignments.
///
/// `Sendable` is unchecked because the compiler cannot see that `mutex` guards `value`. Every access is inside `withLock` or `wait`, and
/// only `Sendable` values go in or out.
public final class Monitor<Value: Sendable>: @unchecked Sendable {
    @usableFromInline @exclusivity(unchecked) var value: Value
    private let mutex: UnsafeMutablePointer<pthread_mutex_t>
    private let condition: UnsafeMutablePointer<pthread_cond_t>

    public init(_ value: Value) {
        self.value = value
        mutex = .allocate(capacity: 1)
        condition = .allocate(capacity: 1)
        mutex.initialize(to: pthread_mutex_t())
        condition.initialize(to: pthread_cond_t())
        // The lock is held for less time than a thread needs to sleep, so spin briefly first.
        var kind = pthread_mutexattr_t()
        Self.check(pthread_mutexattr_init(&kind), "pthread_mutexattr_init")
        Self.check(pthread_mutexattr_settype(&kind, Int32(PTHREAD_MUTEX_ADAPTIVE_NP)), "pthread_mutexattr_settype")
        Self.check(pthread_mutex_init(mutex, &kind), "pthread_mutex_init")
        pthread_mutexattr_destroy(&kind)
        // Deadlines are monotonic: a step of the wall clock must not end or prolong a wait.
        var attributes = pthread_condattr_t()
        Self.check(pthread_condattr_init(&attributes), "pthread_condattr_init")
        Self.check(pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC), "pthread_condattr_setclock")
        Self.check(pthread_cond_init(condition, &attributes), "pthread_cond_init")
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    /// Runs `body` with exclusive access.
    @inlinable
    public func withLock<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        lock()
        defer { unlock() }
        return body(&value)
    }

    /// As `withLock`, then wakes one waiting thread.
    @inlinable
    public func withLockSignalling<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        lock()
        // Signal after unlocking, or the woken thread would immediately block on the lock.
        defer {
            unlock()
            signal()
        }
        return body(&value)
    }

    /// Wakes one waiting thread, for a change that was made under the lock.
    package func wakeOne() { signal() }

    /// As `withLock`, then wakes all waiting threads.
    @inlinable
    public func withLockBroadcasting<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        lock()
        defer {
            unlock()
            broadcast()
        }
        return body(&value)
    }

    /// Blocks the calling thread until `body` returns a value. `body` is called again after each signal.
    @inlinable
    public func wait<Result: Sendable>(_ body: (inout Value) -> Result?) -> Result {
        lock()
        defer { unlock() }
        while true {
            if let result = body(&value) { return result }
            waitForSignal()
        }
    }

    /// Like `wait`, with the deadline that `body` returns. At the deadline `body` is called once more; the result is nil if it is still not
    /// done.
    @inlinable
    public func waitWithDeadline<Result: Sendable>(_ body: (inout Value) -> Outcome<Result>) -> Result? {
        lock()
        defer { unlock() }
        while true {
            switch body(&value) {
            case .done(let result):
                return result
            case .waiting(nil):
                waitForSignal()
            case .waiting(let deadline?):
                guard waitForSignal(until: deadline) else {
                    if case .done(let result) = body(&value) { return result }
                    return nil
                }
            }
        }
    }

    /// The result of checking the wait condition.
    public enum Outcome<Result: Sendable>: Sendable {
        case done(Result)
        /// Keep waiting until the deadline, or indefinitely if it is nil.
        case waiting(until: Instant?)
    }

    @usableFromInline func signal() { pthread_cond_signal(condition) }
    @usableFromInline func broadcast() { pthread_cond_broadcast(condition) }
    @usableFromInline func waitForSignal() { Self.check(pthread_cond_wait(condition, mutex), "pthread_cond_wait") }

    /// False when the deadline passed first.
    @usableFromInline
    func waitForSignal(until deadline: Instant) -> Bool {
        var time = timespec(
            tv_sec: Int(deadline.nanoseconds / 1_000_000_000), tv_nsec: Int(deadline.nanoseconds % 1_000_000_000))
        let code = pthread_cond_timedwait(condition, mutex, &time)
        if code == ETIMEDOUT { return false }
        Self.check(code, "pthread_cond_timedwait")
        return true
    }

    @usableFromInline func lock() { Self.check(pthread_mutex_lock(mutex), "pthread_mutex_lock") }
    @usableFromInline func unlock() { Self.check(pthread_mutex_unlock(mutex), "pthread_mutex_unlock") }

    private static func check(_ code: Int32, _ call: StaticString) {
        precondition(code == 0, "\(call) failed with error \(code), which indicates misuse of a lock")
    }
}
