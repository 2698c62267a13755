import Glibc
import PatinaCore

/// A value behind a mutex, with one condition that threads wait on: what the queues between threads are made of.
///
/// Only threads of our own wait here, never those of Swift's cooperative pool nor an event loop; both may take the lock,
/// because nobody keeps it longer than a few assignments.
///
/// Unchecked because the compiler cannot see that `mutex` guards `value`: every access to it is inside `withLock` or
/// `wait`, and nothing that is not `Sendable` goes in or out.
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
        // The lock is free again sooner than a thread could fall asleep, so it is tried for a moment first.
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
        // After the lock is free, or the thread would wake only to wait for it.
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

    /// Blocks the calling thread until `body` gives something; it is asked again after each signal.
    @inlinable
    public func wait<Result: Sendable>(_ body: (inout Value) -> Result?) -> Result {
        lock()
        defer { unlock() }
        while true {
            if let result = body(&value) { return result }
            waitForSignal()
        }
    }

    /// As `wait`, but gives up at the deadline that `body` names, and asks once more; nil when that gave nothing either.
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

    /// What a waiting thread found.
    public enum Outcome<Result: Sendable>: Sendable {
        case done(Result)
        /// Nothing yet; wait until the deadline, or for ever.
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
        precondition(code == 0, "\(call) failed with \(code): a lock was used in a way that cannot happen")
    }
}
