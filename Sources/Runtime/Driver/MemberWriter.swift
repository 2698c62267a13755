import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Writes membership changes to `__patina_members`. One write is in flight at a time, and changes that arrive meanwhile are merged into the
/// next.
///
/// It is confined to `loop`, which is why `Sendable` is unchecked.
final class MemberWriter: @unchecked Sendable {
    /// The delay before a failed write is retried.
    private static let pause = Duration.seconds(1)

    private let loop: EventLoop
    private let writer: WriterThread
    private let logger: Logger
    private var waiting: MemberChanges?
    private var isWriting = false
    private(set) var hasFailed = false

    /// The table has all changes.
    var isIdle: Bool { !isWriting }

    init(_ writer: WriterThread, loop: EventLoop, logger: Logger) {
        self.writer = writer
        self.loop = loop
        self.logger = logger
    }

    func show(_ changes: MemberChanges) {
        loop.preconditionCurrent()
        if waiting == nil { waiting = changes } else { waiting?.append(changes) }
        writeNext()
    }

    private func writeNext() {
        guard !isWriting, let changes = waiting else { return }
        isWriting = true
        waiting = nil
        writer.show(changes) { [self] failure in loop.execute { self.wrote(changes, failure) } }
    }

    private func wrote(_ changes: MemberChanges, _ failure: StoreError?) {
        guard let failure else {
            (isWriting, hasFailed) = (false, false)
            return writeNext()
        }
        if case .closed = failure { return }
        if !hasFailed { logger.warning("failed to update __patina_members; retrying", metadata: ["reason": "\(failure)"]) }
        hasFailed = true
        var rest = changes
        if let waiting { rest.append(waiting) }
        waiting = rest
        _ = loop.schedule(at: .now + Self.pause) { [weak self] in
            self?.isWriting = false
            self?.writeNext()
        }
    }
}
