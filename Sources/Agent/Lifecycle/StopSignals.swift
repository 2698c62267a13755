import Glibc
import PatinaIO

/// Waits for the signals with which a user or supervisor stops a process.
public enum StopSignals {
    /// A task that finishes on the first SIGINT or SIGTERM; later ones are ignored. It must not be cancelled.
    public static func task() -> Task<Void, Never> {
        Task {
            let first = OneShot<Void>()
            // If this fails, the signals keep their default action and terminate the process.
            _ = try? await watch([SIGINT, SIGTERM]) { _ in first.complete(()) }
            _ = await first.wait()
        }
    }

    /// Calls `handler` with the number of each of these signals, until the result is cancelled; nil when there are none.
    @discardableResult
    static func watch(_ signals: [CInt], _ handler: @escaping @Sendable (CInt) -> Void) async throws -> StopSignalWatch? {
        guard !signals.isEmpty else { return nil }
        let loop = EventLoop.shared
        return try await loop.submit { StopSignalWatch(try SignalWatch(signals, on: loop, handler), on: loop) }
    }
}

/// A signal watch that any task can cancel.
///
/// `Sendable` is unchecked because the watch is accessed only on its event loop.
final class StopSignalWatch: @unchecked Sendable {
    private let watch: SignalWatch
    private let loop: EventLoop

    fileprivate init(_ watch: SignalWatch, on loop: EventLoop) {
        self.watch = watch
        self.loop = loop
    }

    /// Restores the signals' default actions.
    func cancel() async { try? await loop.submit { self.watch.cancel() } }
}
