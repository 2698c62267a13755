import CLinux
import Glibc
import PatinaCore

/// Accepts the connections of a listening socket, on an event loop, to whose thread it belongs.
///
/// Connections leave some descriptors to everything else: files, operators, and the library under Swift's tasks, which ends the process
/// when it cannot open a file of `/proc`. A process that has none left at all cannot even take a connection to close it: then the loop
/// would be told of it for ever. So one descriptor is kept in reserve for turning connections away, and accepting rests for a moment.
public final class Acceptor {
    /// Connections that are taken in one go; other descriptors of the loop get their turn in between.
    private static let batch = 64
    /// Connections that one new one may displace: another thread that opens a file meanwhile gets the number that has become free.
    private static let displaced = 16
    /// How long accepting rests when descriptors or memory are short.
    private static let rest = Duration.milliseconds(100)

    /// Asked when a connection finds no room: closes another one, and says whether it did.
    public var makeRoom: () -> Bool = { false }

    private let loop: EventLoop
    private let descriptor: CInt
    private let connected: (CInt) -> Void
    private let troubled: (SystemError) -> Void
    private var watch: Watch?
    private var pause: Deadline?
    private var reserve: CInt
    /// The system gives the lowest free number, so one from here on says that few are left.
    var ceiling: CInt

    /// - Parameters:
    ///   - descriptor: a listening, non-blocking socket; closed by `stop()`.
    ///   - connected: given each connection, non-blocking; the receiver closes it.
    ///   - troubled: told each time that connections had to be turned away, or wait: up to ten times a second while that lasts.
    public init(
        _ descriptor: CInt, on loop: EventLoop, connected: @escaping (CInt) -> Void, troubled: @escaping (SystemError) -> Void
    ) throws(SystemError) {
        loop.preconditionCurrent()
        self.loop = loop
        self.descriptor = descriptor
        self.connected = connected
        self.troubled = troubled
        reserve = Self.takeReserve()
        // An idle agent holds more than 40, which under a very low limit is all that is not spared.
        ceiling = CInt(clamping: max(OpenFiles.limit - OpenFiles.spared, min(64, OpenFiles.limit - 8)))
        watch = try loop.watch(descriptor, for: .readable) { [self] _ in accept() }
    }

    /// Listens no longer. Connections that nobody accepted are refused by the system. Does nothing the second time.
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
                guard connection >= ceiling, makeRoom() else { break }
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
            // The client was gone before we got to it, or a signal came.
            default: continue
            }
        }
    }

    /// The same connection under the lowest number that is free.
    private static func lowered(_ connection: CInt) -> CInt {
        let copy = fcntl(connection, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return connection }
        close(connection)
        return copy
    }

    /// Tells the next client at once, instead of letting it wait for nothing.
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
        troubled(error)
    }

    private static func takeReserve() -> CInt { open("/dev/null", O_RDONLY | O_CLOEXEC) }
}
