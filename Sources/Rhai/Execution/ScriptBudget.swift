import Glibc
import Synchronization

/// The memory, time and stack that one execution of a script (a `ScriptRun`) may use. It belongs to the thread that creates it.
///
/// Code that cannot throw, such as printing and comparing, asks the budget whether to continue and returns early when it must not. The
/// first exceeded limit is remembered, and the run fails with it at its next step, so an incomplete result is never used.
public final class ScriptBudget {
    enum Limit { case memory, sharedMemory, seconds, stringSize, nesting, stack }

    /// The number of checks between two reads of the clock.
    private static let clockPeriod = 16

    let limits: ScriptLimits
    let pool: ScriptMemoryPool?
    let captures = CapturedVariables()
    private(set) var exceeded: Limit?
    /// The total of all live memory charges.
    public private(set) var usedBytes = 0
    /// Nanoseconds of the monotonic clock.
    private let deadline: Int?
    /// Calls may use half of the stack. The rest is for parsing, and for recursion over values, whose depth is fixed.
    let stack = StackAllowance(bytes: StackAllowance.threadBytes / 2)
    private var checks = 0

    /// Starts the clock.
    ///
    /// - Parameter pool: the memory that this run shares with runs on other threads.
    public init(_ limits: ScriptLimits, pool: ScriptMemoryPool? = nil) {
        self.limits = limits
        self.pool = pool
        deadline = limits.seconds > 0 ? Self.now() + min(limits.seconds, Int(Int32.max)) * 1_000_000_000 : nil
    }

    /// Frees closures that refer to each other, which reference counting cannot. No value of the run may be used afterwards.
    public func releaseCycles() { captures.clear() }

    func exceed(_ limit: Limit) { if exceeded == nil { exceeded = limit } }

    // MARK: Time

    /// Whether the run is within all limits. It is cheap enough for inner loops.
    public func allowsWork() -> Bool {
        checks &+= 1
        return checks % Self.clockPeriod == 0 ? allows(wait: .zero) : exceeded == nil
    }

    /// Whether the run is still within all limits after this wait.
    public func allows(wait: Duration) -> Bool {
        if let remainingTime, remainingTime <= wait { exceed(.seconds) }
        return exceeded == nil
    }

    /// Nil when there is no time limit.
    public var remainingTime: Duration? { deadline.map { .nanoseconds(max(0, $0 - Self.now())) } }

    private static func now() -> Int {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec * 1_000_000_000 + time.tv_nsec
    }

    // MARK: Memory

    var freeBytes: Int { limits.memory > 0 ? max(0, limits.memory - usedBytes) : .max }

    /// True if this many more bytes fit. Call it before an allocation that can be much larger than its inputs.
    public func allows(bytes: Int) -> Bool {
        if bytes > freeBytes { exceed(.memory) }
        return allowsWork()
    }

    /// True if a string under construction may have this many bytes.
    public func allows(text bytes: Int) -> Bool {
        if limits.stringSize > 0, bytes > limits.stringSize { exceed(.stringSize) }
        return allows(bytes: bytes)
    }

    /// Adds to the memory in use; a negative number gives memory back.
    func charge(_ bytes: Int) {
        usedBytes += bytes
        if limits.memory > 0, usedBytes > limits.memory { exceed(.memory) }
        if pool?.charge(bytes, ofRunWith: usedBytes) == false { exceed(.sharedMemory) }
    }

    // MARK: Stack

    /// Whether evaluation may go one level deeper.
    func allowsRecursion() -> Bool {
        if stack.isExhausted { exceed(.stack) }
        return allowsWork()
    }
}

/// Limits the total memory of scripts that run concurrently on several threads.
public final class ScriptMemoryPool: Sendable {
    /// A run that uses less than this fraction of the pool never fails because of the others.
    private static let smallShare = 64

    let capacity: Int
    private let usedBytes = Atomic(0)

    /// Creates a pool as large as the largest `memory` among the limits; without a bound if one of them has none.
    public init(for limits: [ScriptLimits]) { capacity = limits.map { $0.memory > 0 ? $0.memory : .max }.max() ?? .max }

    /// Returns whether the run may keep the bytes.
    fileprivate func charge(_ bytes: Int, ofRunWith own: Int) -> Bool {
        let total = usedBytes.add(bytes, ordering: .relaxed).newValue
        return bytes <= 0 || total <= capacity || own < capacity / Self.smallShare
    }
}
