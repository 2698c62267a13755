import CLinux
import Glibc
import PatinaCore
import Synchronization

/// Delivers signals to a handler on an event loop, replacing their default action.
///
/// A process has one handler per signal, so the most recent watch wins.
public final class SignalWatch {
    /// The self-pipe to which the signal handler writes signal numbers. Little else is async-signal-safe.
    private static let pipe = Atomic<CInt>(-1)

    private let ends: (read: CInt, write: CInt)
    private let signals: [CInt]
    private var watch: Watch?

    /// - Parameter handler: called on the loop with the signal's number.
    public init(_ signals: [CInt], on loop: EventLoop, _ handler: @escaping (CInt) -> Void) throws(SystemError) {
        loop.preconditionCurrent()
        var descriptors: [CInt] = [-1, -1]
        guard pipe2(&descriptors, O_CLOEXEC | O_NONBLOCK) == 0 else { throw SystemError("pipe2") }
        let ends = (read: descriptors[0], write: descriptors[1])
        self.ends = ends
        self.signals = signals
        watch = try loop.watch(ends.read, for: .readable) { _ in
            var numbers = [UInt8](repeating: 0, count: 64)
            let count = read(ends.read, &numbers, numbers.count)
            for number in numbers.prefix(max(0, count)) { handler(CInt(number)) }
        }
        Self.pipe.store(ends.write, ordering: .sequentiallyConsistent)
        for signal in signals {
            Glibc.signal(signal) { number in
                let saved = errno
                var byte = UInt8(truncatingIfNeeded: number)
                _ = write(SignalWatch.pipe.load(ordering: .sequentiallyConsistent), &byte, 1)
                errno = saved
            }
        }
    }

    /// Restores the default action of the signals. Call it on the loop.
    public func cancel() {
        guard let watch else { return }
        self.watch = nil
        for signal in signals { Glibc.signal(signal, SIG_DFL) }
        watch.cancel()
        _ = Self.pipe.compareExchange(expected: ends.write, desired: -1, ordering: .sequentiallyConsistent)
        close(ends.read)
        close(ends.write)
    }
}
