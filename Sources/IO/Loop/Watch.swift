import CLinux

/// The I/O operations that a descriptor is ready for.
public struct Readiness: OptionSet, Hashable, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public static let readable = Readiness(rawValue: 1)
    public static let writable = Readiness(rawValue: 2)
    /// The peer has closed, or the descriptor has failed. Always reported, whatever the interest.
    public static let hungUp = Readiness(rawValue: 4)

    /// Converts epoll's event mask. An error sets every flag, so that the next system call reports it.
    init(events: UInt32) {
        var result: Readiness = []
        let failure = EPOLLERR.rawValue | EPOLLHUP.rawValue
        if events & (EPOLLIN.rawValue | failure) != 0 { result.insert(.readable) }
        if events & (EPOLLOUT.rawValue | failure) != 0 { result.insert(.writable) }
        if events & (EPOLLRDHUP.rawValue | failure) != 0 { result.insert(.hungUp) }
        self = result
    }

    var events: UInt32 {
        var events: UInt32 = 0
        if contains(.readable) { events |= EPOLLIN.rawValue }
        if contains(.writable) { events |= EPOLLOUT.rawValue }
        if contains(.hungUp) { events |= EPOLLRDHUP.rawValue }
        return events
    }
}

/// The registration of a descriptor with an event loop. It may be used only on the loop's thread.
public final class Watch {
    private let loop: EventLoop
    let descriptor: CInt
    /// Distinguishes this watch from earlier ones with the same descriptor number.
    let number: UInt32
    let handler: (Readiness) -> Void
    private var isCancelled = false

    init(loop: EventLoop, descriptor: CInt, number: UInt32, interest: Readiness, _ handler: @escaping (Readiness) -> Void) {
        self.loop = loop
        self.descriptor = descriptor
        self.number = number
        self.interest = interest
        self.handler = handler
    }

    /// The events to wait for. Request only what the handler will act on: an ignored ready descriptor makes the loop spin.
    public var interest: Readiness {
        didSet {
            guard interest != oldValue, !isCancelled else { return }
            loop.preconditionCurrent()
            loop.change(self, to: interest)
        }
    }

    /// Suspends or resumes read events while another thread reads the socket. Callable from any thread while the loop does not use this
    /// watch.
    package func setLent(_ isLent: Bool) { loop.change(self, to: isLent ? interest.subtracting(.readable) : interest) }

    /// Stops calling the handler. The descriptor may then be closed.
    public func cancel() {
        guard !isCancelled else { return }
        isCancelled = true
        loop.cancel(self)
    }
}
