/// A cancellable timer of an event loop. It may be used only on the loop's thread.
public final class Deadline {
    private let loop: EventLoop
    private var work: (() -> Void)?

    init(loop: EventLoop, _ work: @escaping () -> Void) {
        self.loop = loop
        self.work = work
    }

    var isCancelled: Bool { work == nil }

    /// Cancels the timer. Does nothing if it has already fired or been cancelled.
    public func cancel() {
        guard work != nil else { return }
        work = nil
        loop.deadlineCancelled()
    }

    func fire() {
        let work = work
        self.work = nil
        work?()
    }
}
