import CLinux

/// What a descriptor is ready for.
public struct Readiness: OptionSet, Hashable, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public static let readable = Readiness(rawValue: 1)
    public static let writable = Readiness(rawValue: 2)
    /// The other side has closed, or nothing will work any more. Told whatever the interest is.
    public static let hungUp = Readiness(rawValue: 4)

    /// As epoll says it. Errors count as everything: the next call of the system names them.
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

/// A descriptor that an event loop watches. It belongs to the loop's thread.
public final class Watch {
    private let loop: EventLoop
    let descriptor: CInt
    /// Tells this watch from others of the same descriptor number.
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

    /// What is waited for. A descriptor that is ready for something that nobody does keeps the loop busy: ask only for what is wanted.
    public var interest: Readiness {
        didSet {
            guard interest != oldValue, !isCancelled else { return }
            loop.preconditionCurrent()
            loop.change(self, to: interest)
        }
    }

    /// Leaves what is readable to another thread, or takes that back. From any thread, while the loop does not touch this watch.
    package func setLent(_ isLent: Bool) { loop.change(self, to: isLent ? interest.subtracting(.readable) : interest) }

    /// The handler is not called any more; the descriptor may be closed.
    public func cancel() {
        guard !isCancelled else { return }
        isCancelled = true
        loop.cancel(self)
    }
}
