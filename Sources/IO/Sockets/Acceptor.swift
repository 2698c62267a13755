import CLinux
import Glibc
import PatinaCore

/// Accepts connections from a listening socket on an event loop. It may be used only on the loop's thread.
///
/// Connections must leave some descriptors for files, the admin socket and the Swift concurrency runtime, which aborts if it cannot open a
/// file in `/proc`. With no descriptor left, the process could not even accept a connection to close it, and the loop would spin. The
/// acceptor therefore reserves one descriptor for rejecting connections, and pauses briefly when it runs out.
public final class Acceptor {
    /// Connections accepted per event, so that the loop's other descriptors are not starved.
    private static let batch = 64
    /// How many connections a new one may evict. More than one, because another thread may take the freed descriptor first.
    private static let displaced = 16
    /// How long accepting pauses when descriptors or memory run out.
    private static let rest = Duration.milliseconds(100)

    /// Called when no descriptor is available for a new connection. It closes another connection and returns whether it did.
    public var makeSpace: () -> Bool = { false }

    private let loop: EventLoop
    private let descriptor: CInt
    private let connected: (CInt) -> Void
    private let overloaded: (SystemError) -> Void
    private var watch: Watch?
    private var pause: Deadline?
    private var reserve: CInt
    /// The kernel assigns the lowest free descriptor, so a number this high means that few are left.
    var ceiling: CInt

    /// - Parameters:
    ///   - descriptor: a listening, non-blocking socket. `stop()` closes it.
    ///   - connected: receives each new non-blocking connection, and must close it.
    ///   - overloaded: called whenever connections are rejected or delayed, up to ten times a second.
    public init(
        _ descriptor: CInt, on loop: EventLoop, connected: @escaping (CInt) -> Void, overloaded: @escaping (SystemError) -> Void
    ) throws(SystemError) {
        loop.preconditionCurrent()
        self.loop = loop
        self.descriptor = descriptor
        self.connected = connected
        self.overloaded = overloaded
        reserve = Self.takeReserve()
        // An idle agent uses more than 40 descriptors, which under a very low limit is all that is not reserved.
        ceiling = CInt(clamping: max(OpenFiles.limit - OpenFiles.spared, min(64, OpenFiles.limit - 8)))
        watch = try loop.watch(descriptor, for: .readable) { [self] _ in accept() }
    }

    /// Stops listening. The kernel refuses connections that are still queued. Idempotent.
    public func stop() {
        loop.preconditionCurrent()
        guard let watch else { return }
        self.watch = nil
        watch.cancel()
        pause?.cancel()
        close(descriptor)
        if reserve >= 0 { close(reserve) }
    }

    private func accept() {
        for _ in 0..<Self.batch where watch != nil {
            var connection = accept4(descriptor, nil, nil, CInt(SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue))
            for _ in 0..<Self.displaced {
                guard connection >= ceiling, makeSpace() else { break }
                connection = Self.lowered(connection)
            }
            if connection >= ceiling {
                close(connection)
                return wait(SystemError("accept", code: EMFILE))
            }
            if connection >= 0 {
                connected(connection)
                continue
            }
            let error = SystemError("accept")
            switch error.code {
            case EAGAIN: return
            case EMFILE, ENFILE:
                turnAway()
                return wait(error)
            case ENOBUFS, ENOMEM: return wait(error)
            // The client disconnected before the accept, or a signal interrupted it.
            default: continue
            }
        }
    }

    /// Moves a connection to the lowest free descriptor.
    private static func lowered(_ connection: CInt) -> CInt {
        let copy = fcntl(connection, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return connection }
        close(connection)
        return copy
    }

    /// Accepts and closes one connection, so that its client fails fast instead of waiting.
    private func turnAway() {
        guard reserve >= 0 else { return }
        close(reserve)
        let connection = accept4(descriptor, nil, nil, CInt(SOCK_CLOEXEC.rawValue))
        if connection >= 0 { close(connection) }
        reserve = Self.takeReserve()
    }

    private func wait(_ error: SystemError) {
        watch?.interest = []
        pause = loop.schedule(after: Self.rest) { [weak self] in
            guard let self else { return }
            if reserve < 0 { reserve = Self.takeReserve() }
            watch?.interest = .readable
        }
        overloaded(error)
    }

    private static func takeReserve() -> CInt { open("/dev/null", O_RDONLY | O_CLOEXEC) }
}
