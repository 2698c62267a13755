import PatinaProtocol
import PatinaStore

/// Tells the store which versions can still arrive, so that an update does not wait for ever for an insert that is lost.
final class WaitingUpdateController: Controller {
    private static let interval = Duration.seconds(1)

    private let waitingUpdates: () -> Int
    private var isWriting = false

    init(_ environment: HostEnvironment) { waitingUpdates = environment.waitingUpdates }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started, .timer: report(in: context)
        default: break
        }
    }

    private func report(in context: any ControllerContext) {
        context.wake(self, at: context.now + Self.interval)
        guard !isWriting, waitingUpdates() > 0 else { return }
        isWriting = true
        let (all, seen) = context.node.expectedVersions
        let mayLackAny = !context.view.hasCaughtUp && !context.view.isReady
        let lacksUnseen = mayLackAny || all > seen || awaitsAbsentWriter(in: context)
        let expected: ExpectedVersions = lacksUnseen ? .unseen : all > 0 ? .seen : .nothing
        context.write(.ordinary) { store, _ in
            store.reviewWaitingUpdates(expecting: expected)
        } then: { [self] _, _ in
            isWriting = false
        }
    }

    /// Whether writes are missing here that an unreachable host can still bring, because it is neither removed nor replaced.
    private func awaitsAbsentWriter(in context: any ControllerContext) -> Bool {
        context.hostStates().contains { $0.fate != .alive && $0.fate != .replaced && context.node.mayLackWrites(of: $0.member.member) }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] { [] }
}
