import Glibc
import PatinaCore

/// Lets threads that wait for this processor go first, in the middle of work that nobody waits for. For one thread.
///
/// A thread that wakes beside a busy one often has to wait for the kernel's next tick, 4 ms with Debian's, whatever their priorities are.
/// A commit that is synced wakes six times. Where nobody waits, an offer costs a system call.
package final class Courtesy {
    /// Work between two offers.
    private static let interval = Duration.microseconds(100)
    /// Others are given so many times the time that has passed outside of offers, and so much in a row. Newer kernels take the rest of a
    /// time slice for each offer: without a bound, the work would hardly go on where others fill the processor.
    private static let generosity = 4
    private static let creditMaximum = Duration.milliseconds(20)

    private let clock: () -> Instant
    private let yield: () -> Void
    /// Nil: no offers are made.
    private var until: Instant?
    private var last = Instant.zero
    private var credit = Duration.zero

    /// The parameters are for tests.
    package init(clock: @escaping () -> Instant = { .now }, yield: @escaping () -> Void = { sched_yield() }) {
        (self.clock, self.yield) = (clock, yield)
    }

    /// Offers are made from now on, for so long.
    package func keep(for duration: Duration) { until = clock() + duration }

    /// To be called often. Does nothing until `interval` has passed.
    package func offer() {
        guard let until else { return }
        let now = clock()
        guard now < until else {
            self.until = nil
            return
        }
        guard now >= last + Self.interval else { return }
        credit = min(credit + (now - last) * Self.generosity, Self.creditMaximum)
        last = now
        guard credit > .zero else { return }
        yield()
        last = clock()
        credit -= last - now
    }
}
