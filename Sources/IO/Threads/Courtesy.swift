import Glibc
import PatinaProtocol

/// Lets threads that wait for this processor go first, in the middle of work that nobody waits for. For one thread.
///
/// A thread that wakes beside a busy one often has to wait for the kernel's next tick, 4 ms with Debian's, whatever their priorities are.
/// An answer that takes three threads meets that three times. Where nobody waits, an offer costs a system call.
package final class Courtesy {
    /// Work between two offers.
    static let interval = Duration.microseconds(100)

    private let clock: () -> Instant
    private let yield: () -> Void
    private var next = Instant.zero
    /// Nil: no offers are made.
    private var until: Instant?

    /// The parameters are for tests.
    package init(clock: @escaping () -> Instant = { .now }, yield: @escaping () -> Void = { sched_yield() }) {
        (self.clock, self.yield) = (clock, yield)
    }

    /// Offers are made from now on, for so long.
    package func keep(for duration: Duration) { until = clock() + duration }

    /// To be called often. Does nothing until `interval` has passed.
    package func offer() {
        guard let until else { return }
        let began = clock()
        guard began < until else { return self.until = nil }
        guard began >= next else { return }
        yield()
        // The kernel takes the rest of a time slice for each offer. On a processor that others fill, the work would hardly go on.
        let ended = clock()
        next = ended + max(Self.interval, (ended - began) / 2)
    }
}
