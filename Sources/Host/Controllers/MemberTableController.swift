import PatinaProtocol
import PatinaStore

/// Writes membership changes to `__patina_members`. One write is in flight at a time, and changes that arrive meanwhile are merged into the
/// next.
final class MemberTableController: Controller {
    /// The delay before a failed write is retried.
    private static let pause = Duration.seconds(1)

    private var waiting: MemberChanges?
    /// The table has all changes.
    private(set) var isIdle = true
    private(set) var hasFailed = false

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        guard case .timer = input else { return }
        isIdle = true
        writeNext(in: context)
    }

    func show(_ changes: MemberChanges, in context: any ControllerContext) {
        if waiting == nil { waiting = changes } else { waiting?.append(changes) }
        writeNext(in: context)
    }

    private func writeNext(in context: any ControllerContext) {
        guard isIdle, let changes = waiting.take() else { return }
        isIdle = false
        context.write(.ordinary) { store, _ throws(StoreError) in
            try store.show(changes)
        } then: { [self] result, context in
            guard case .failure(let failure) = result else {
                (isIdle, hasFailed) = (true, false)
                return writeNext(in: context)
            }
            if failure == .closed { return }
            if !hasFailed { context.log(.warning, "failed to update __patina_members; retrying", ["reason": "\(failure)"]) }
            hasFailed = true
            var rest = changes
            if let waiting { rest.append(waiting) }
            waiting = rest
            context.wake(self, at: context.now + Self.pause)
        }
    }
}
