import PatinaProtocol
import PatinaStore

/// Runs the `WriteDelay`: it has the driver hold the clients' transactions until the host has caught up, or has waited long enough.
///
/// It does not wait for readiness, because the preparation that precedes readiness may write.
final class WriteDelayController: Controller {
    /// The progress of sync has no input of its own, so it is polled during the delay.
    private static let interval = Duration.milliseconds(50)

    private let hadPeers: Bool
    /// Nil unless writes are delayed.
    private var delay: WriteDelay?
    private var isChecking = false
    /// Set for a restored host: until then, its peers may all be hosts that were restored from the same backup.
    private var doubtsPeersUntil: Instant?

    init(_ database: OpenedDatabase, known: KnownHosts) { hadPeers = !known.hosts.isEmpty || database.ledger.actors.count > 1 }

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        if case .started = input { begin(in: context) }
        guard let delay else { return }
        switch input {
        case .foundToBeFirst: if context.readiness.isStandalone { end(in: context) }
        case .notified(.caughtUp): checkStore(in: context)
        case .started, .timer:
            guard context.now < delay.end(isAlone: context.isAlone) else { return giveUp(in: context) }
            context.wake(self, at: context.now + Self.interval)
            if context.node.isLevel || context.node.isLevelWithCurrentPeer { checkStore(in: context) }
        default: break
        }
    }

    private func giveUp(in context: any ControllerContext) {
        context.log(.notice, "accepting writes although this host has not caught up; they may lose against older writes to the same rows")
        end(in: context)
    }

    private func begin(in context: any ControllerContext) {
        guard context.settings.mutant != .writesAtOnce else { return }
        delay = WriteDelay(
            limit: context.settings.availability.writeDelay, context.readiness, expectsOthers: context.expectsOthers, hadPeers: hadPeers,
            now: context.now)
        if context.readiness.mark == .restored { doubtsPeersUntil = context.now + WriteDelay.aloneTimeout }
        if delay != nil { context.emit(.delayWrites(true)) }
    }

    /// Waits for the versions whose tables a shared schema is still creating. Those that wait for schema files or for a paused table do not
    /// count, because only an operator can release them. Withheld versions do, because they may have rows of any table.
    private func checkStore(in context: any ControllerContext) {
        guard !isChecking, context.node.withheldWrites(at: context.now) == nil else { return }
        if let doubtsPeersUntil, context.node.aliveMembers.count > 2 {
            guard context.now >= doubtsPeersUntil, context.node.isLevelWithCurrentPeer else { return }
        }
        isChecking = true
        context.write(.ordinary) { store, _ in
            store.isSchemaShared && store.waitingVersions > 0 && !store.isPausing
        } then: { [self] result, context in
            isChecking = false
            if case .success(false) = result { end(in: context) }
        }
    }

    private func end(in context: any ControllerContext) { if delay.take() != nil { context.emit(.delayWrites(false)) } }
}
