import CLinux
import Glibc
import PatinaCore
import Synchronization

/// Tells an event loop of signals that the process gets, in place of what the system would do.
///
/// A process has one handler a signal: the latest watch counts.
public final class SignalWatch {
    /// Where handlers write the numbers of signals; they may call next to nothing else.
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

    /// The system does again what it does with these signals. On the loop.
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
