import PatinaProtocol
import PatinaStore

/// Takes the migration lease for this host's transactions, and holds this host's writes for those of other hosts
/// (`docs/internals/schema.md`).
final class MigrationController: Controller {
    /// This host's promise to another one.
    private struct Hold {
        let holder: ActorID
        var attempt: UInt64
        var tables: [String]
        var until: Instant
        /// The holder's versions that this host should have before the migration.
        var earlier = VersionSets()
        /// Nil until the store holds the tables and has looked at its writes.
        var missed: MigrationClaim.Missed?
        /// The holder has ended its attempt. The hold lasts until this version of it is applied.
        var isReleased = false
        var awaited: UInt64 = 0
    }

    /// How often a request is repeated while its answer is awaited, and while it only renews the hold.
    private static let (askingInterval, renewalInterval) = (Duration.milliseconds(100), Duration.seconds(2))
    /// The ledger has no input of its own, so it is polled while a migration is in transit.
    private static let arrivalInterval = Duration.milliseconds(10)
    /// The longest hold without a word from the holder.
    private static let holdLimit = Duration.seconds(30)
    /// Holds are kept this long for a retry, in addition to twice the time that the transaction took.
    private static let retryTime = Duration.seconds(3)
    /// The retry may never come, so that time ends before the writes that wait for it fail.
    private static let retryLimit = Duration.seconds(30)

    private var own: LeaseAttempt?
    private var attempts: UInt64 = 0
    private var nextRequest = Instant.zero
    private var hold: Hold?
    /// A request that was overtaken by its release must not start a hold.
    private var lastRelease: (holder: ActorID, attempt: UInt64)?

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .migrationClaimed(let claim): begin(claim, in: context)
        case .migrationEnded(let version): if !isKept { end(awaiting: version, in: context) }
        case .notified(.lease(let message)): receive(message, in: context)
        case .timer: break
        default: return
        }
        advanceAttempt(in: context)
        advanceHold(in: context)
    }

    private func send(_ content: LeaseMessage.Content, _ attempt: UInt64, to member: ActorID, in context: any ControllerContext) {
        let message = LeaseMessage(content, attempt: attempt, from: context.node.configuration.actor, to: member)
        if let (bytes, address) = context.node.outgoing(message) { context.emit(.migration(.send(bytes, to: address))) }
    }

    private func receive(_ message: LeaseMessage, in context: any ControllerContext) {
        switch message.content {
        case .request(let request): answer(request, of: message, in: context)
        case .release(let version):
            lastRelease = (message.sender, message.attempt)
            guard var held = hold, held.holder == message.sender, held.attempt <= message.attempt else { return }
            (held.isReleased, held.awaited, held.until) = (true, max(held.awaited, version), context.now + Self.holdLimit)
            hold = held
        case .answer, .taken:
            guard own?.number == message.attempt, let place = own?.members.firstIndex(where: { $0.actor == message.sender }) else { return }
            own?.members[place].reply = message.content
        }
    }

    // MARK: This host's migrations

    private var isKept: Bool { if case .kept = own?.phase { true } else { false } }

    private func begin(_ claim: MigrationClaim, in context: any ControllerContext) {
        guard hold == nil else { return context.emit(.migration(.decided(.failure(.otherMigration)))) }
        let (node, peers) = (context.node, context.schemaPeers())
        let absent = peers.filter { !$0.isPresent }.map(\.name)
        guard absent.isEmpty || !context.settings.store.sharedSchema.requiresAllHosts else { return refuse(without: absent, in: context) }
        attempts += 1
        own = LeaseAttempt(
            number: node.configuration.generation << 32 &+ attempts, holder: node.configuration.actor, claim: claim, began: context.now,
            members: peers.filter(\.isPresent).compactMap { peer in peer.actor.map { LeaseAttempt.Member(actor: $0, name: peer.name) } })
        nextRequest = context.now
    }

    private func advanceAttempt(in context: any ControllerContext) {
        if own?.phase == .asking, let decision = own?.decision(at: context.now) { carryOut(decision, in: context) }
        guard let attempt = own else { return }
        if case .kept(let until) = attempt.phase {
            guard context.now < until else { return end(awaiting: 0, in: context) }
            context.wake(self, at: until)
        }
        if context.now >= nextRequest {
            let isAsking = attempt.phase == .asking
            let earlier = context.node.ledger[attempt.holder]?.complete ?? IntervalSet()
            let vectorReceivers = isAsking ? attempt.vectorReceivers : 0
            for (place, member) in attempt.members.enumerated() where !isAsking || member.reply != .answer(.granted) {
                var request = LeaseMessage.Request(
                    tables: attempt.claim.tables, seen: attempt.claim.seen[member.actor] ?? IntervalSet(), earlier: earlier,
                    duration: LeaseAttempt.duration)
                if place < vectorReceivers { request.vector = attempt.claim.seen }
                send(.request(request), attempt.number, to: member.actor, in: context)
            }
            nextRequest = context.now + (isAsking ? Self.askingInterval : Self.renewalInterval)
        }
        context.wake(self, at: nextRequest)
    }

    private func carryOut(_ decision: LeaseAttempt.Decision, in context: any ControllerContext) {
        switch decision {
        case .refused(let error, let member):
            if error == .migrationMissedWrites, let duration = own?.claim.duration {
                own?.phase = .kept(until: context.now + min(Self.retryTime + duration * 2, Self.retryLimit))
            } else {
                end(awaiting: 0, in: context)
            }
            context.log(error == .migrationTimedOut ? .warning : .info, "\(error)", member.map { ["host": $0] } ?? [:])
            context.emit(.migration(.decided(.failure(error))))
        case .granted(let silent):
            let missing = silent + context.schemaPeers().filter { !$0.isPresent && !silent.contains($0.name) }.map(\.name)
            guard missing.isEmpty || !context.settings.store.sharedSchema.requiresAllHosts else {
                end(awaiting: 0, in: context)
                return refuse(without: missing, in: context)
            }
            own?.phase = .committing
            let notice =
                "the migration went ahead without \(Self.list(missing)), which cannot be reached. Writes there that it has missed will be "
                + "reported by `patina schema unseen`"
            let grant = MigrationClaim.Grant(
                notices: missing.isEmpty ? [] : [notice], peers: context.schemaPeers().compactMap(\.actor),
                holding: own?.members.filter { $0.reply != nil }.map(\.actor) ?? [])
            context.emit(.migration(.decided(.success(grant))))
        }
    }

    private func refuse(without hosts: [String], in context: any ControllerContext) {
        let text =
            "the migration was rolled back, because \(Self.list(hosts)) cannot be reached and db.migrations is \"all-hosts\": retry when "
            + "all hosts are up, or run `patina cluster remove NAME` for those that are gone for good"
        context.emit(.migration(.decided(.failure(StoreError(StoreErrorDetail(.notPossibleNow), text)))))
    }

    private static func list(_ names: [String]) -> String {
        let listed = names.sorted().prefix(Symptom.namedLimit)
        return listed.joined(separator: ", ") + (names.count > listed.count ? " and \(names.count - listed.count) more" : "")
    }

    private func end(awaiting version: UInt64, in context: any ControllerContext) {
        guard let attempt = own.take() else { return }
        for member in attempt.members { send(.release(version: version), attempt.number, to: member.actor, in: context) }
    }

    // MARK: Other hosts' migrations

    private func answer(_ request: LeaseMessage.Request, of message: LeaseMessage, in context: any ControllerContext) {
        let (sender, attempt) = (message.sender, message.attempt)
        if let lastRelease, lastRelease.holder == sender, lastRelease.attempt == attempt { return }
        if let mine = own, mine.phase == .asking, sender < mine.holder {
            carryOut(.refused(.otherMigration, by: "\(sender)"), in: context)
        }
        if let other = own?.holder ?? hold?.holder, other != sender { return send(.taken(by: other), attempt, to: sender, in: context) }
        let until = context.now + min(request.duration, Self.holdLimit)
        if let held = hold, held.attempt >= attempt {
            guard held.attempt == attempt else { return }
            hold?.until = until
            return reply(in: context)
        }
        // The tables of the holder's previous migration stay held until that is applied.
        var held = Hold(holder: sender, attempt: attempt, tables: BytewiseSet(request.tables + (hold?.tables ?? [])).sorted(), until: until)
        held.earlier.insert(request.earlier, of: sender)
        held.awaited = hold?.awaited ?? 0
        hold = held
        context.write(.urgent) { [tables = held.tables] store, _ throws(StoreError) in
            store.migrations.hold(tables: tables)
            // A writer that has stopped cannot answer for the versions that it has handed over.
            var others = VersionSets()
            if let vector = request.vector {
                for (actor, versions) in store.ledger.completeVersions where actor != sender {
                    others.insert(versions.subtracting(vector[actor] ?? IntervalSet()), of: actor)
                }
            }
            return try store.migrations.missed(by: request.seen, others: others)
        } then: { [self] result, context in
            guard hold?.holder == sender, hold?.attempt == attempt else { return }
            // A store that cannot read its versions cannot hand them over either.
            hold?.missed = (try? result.get()) ?? .writes
            reply(in: context)
        }
    }

    private func reply(in context: any ControllerContext) {
        guard let hold, !hold.isReleased else { return }
        let answer: LeaseMessage.Answer =
            switch hold.missed {
            case nil: .busy
            case .migration: .unseenMigration
            case .writes: .unseenWrites
            case .nothing: context.node.ledger.hasApplied(hold.earlier) ? .granted : .behind
            }
        send(.answer(answer), hold.attempt, to: hold.holder, in: context)
    }

    private func advanceHold(in context: any ControllerContext) {
        guard let held = hold else { return }
        let hasArrived = held.isReleased && (held.awaited == 0 || context.node.ledger.isComplete(held.holder, held.awaited))
        guard hasArrived || context.now >= held.until else {
            return context.wake(self, at: held.isReleased ? context.now + Self.arrivalInterval : held.until)
        }
        if !hasArrived {
            context.log(.warning, "resuming writes without the migration for which they were held", ["host": "\(held.holder)"])
        }
        hold = nil
        context.write(.urgent) { store, _ in store.migrations.hold(tables: []) }
    }
}
