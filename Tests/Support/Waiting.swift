import PatinaIO
import Synchronization

/// A gate that tasks wait at until it is opened. A cancelled task stops waiting.
public final class Gate: Sendable {
    private let opened = OneShot<Void>()
    /// How many tasks have reached the gate.
    public let arrivals = Mutex(0)

    public init() {}

    public func open() { opened.complete(()) }

    public func pass() async {
        arrivals.withLock { $0 += 1 }
        _ = await opened.wait()
    }
}

/// Waits until a condition holds, for at most ten seconds, and returns whether it does.
public func eventually(_ condition: @Sendable () -> Bool) async -> Bool {
    for _ in 0..<2_000 {
        if condition() { return true }
        try? await Task.sleep(for: .milliseconds(5))
    }
    return condition()
}
