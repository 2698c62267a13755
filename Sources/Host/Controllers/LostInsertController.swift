import PatinaProtocol
import PatinaStore

/// Tells the store when nothing more can arrive, so that an update does not wait for ever for an insert that was lost with its writer.
final class LostInsertController: Controller {
    private static let interval = Duration.seconds(1)

    private var isWriting = false

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started, .timer: report(in: context)
        default: break
        }
    }

    private func report(in context: any ControllerContext) {
        context.wake(self, at: context.now + Self.interval)
        guard !isWriting, context.node.hasDeferredVersions, context.view.hasCaughtUp, !context.node.expectsVersions else { return }
        isWriting = true
        context.write(.ordinary) { store, _ in
            store.noteNothingMissing()
        } then: { [self] _, _ in
            isWriting = false
        }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] { [] }
}
