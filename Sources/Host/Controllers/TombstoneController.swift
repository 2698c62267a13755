import PatinaProtocol
import PatinaStore

/// Tells a store with a tombstone retention whether the node has caught up, and learns from it whether this node or a writer was away
/// too long.
final class TombstoneController: Controller {
    private static let interval = Duration.seconds(3)

    private var longAbsence: Symptom?
    /// The writer that the last report named, and since when.
    private var outdated: (writer: ActorID, since: Instant)?
    private var isWriting = false

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started, .timer: if context.settings.store.forgetsDeletions { report(in: context) }
        default: break
        }
    }

    private func report(in context: any ControllerContext) {
        context.wake(self, at: context.now + Self.interval)
        guard !isWriting else { return }
        isWriting = true
        let (hasFullHistory, audit) = (
            context.node.hasFullHistory && (context.view.hasCaughtUp || context.isAlone), context.node.auditStatus
        )
        // A node without peers has missed nothing.
        let isAudited = !context.expectsOthers && context.isAlone || audit.passes > 0 && audit.left == 0 && audit.unresolved.isEmpty
        context.write(.ordinary) { store, _ in
            // The next report retries a failed write.
            try? store.noteProgress(hasFullHistory: hasFullHistory, isAudited: isAudited)
            return (store.longAbsence, store.outdatedWriter)
        } then: { [self] result, context in
            isWriting = false
            guard case .success(let (absence, writer)) = result else { return }
            // The row's insertion may only be withheld.
            let named = context.node.withheldVersions.isEmpty ? writer : nil
            if named != outdated?.writer { outdated = named.map { ($0, context.now) } }
            if let absence, longAbsence == nil { context.log(.warning, Symptom.longAbsence(absence).text) }
            longAbsence = absence.map(Symptom.longAbsence)
        }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] {
        [longAbsence, outdated.flatMap { Symptom.outdatedWrite(of: $0.writer, age: context.now - $0.since) }].compactMap { $0 }
    }
}
