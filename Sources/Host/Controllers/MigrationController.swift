import PatinaProtocol
import PatinaStore

/// Takes the migration lease for this host's transactions, and holds this host's writes for those of other hosts
/// (`docs/internals/schema.md`).
final class MigrationController: Controller {
    /// How often a request is repeated while its answer is awaited, and while it only renews the hold.
    private static let (askingInterval, renewalInterval) = (Duration.milliseconds(100), Duration.seconds(2))
    /// The ledger has no input of its own, so it is polled while versions are in transit.
    private static let arrivalInterval = Duration.milliseconds(5)
    /// The longest time for which a transaction keeps the lease before its commit.
    private static let totalLimit = Duration.seconds(300)

    private var own: LeaseAttempt?
    private var attempts: UInt64 = 0
    private var nextRequest = Instant.zero
    /// The member that did not hold its writes in time for the last attempt. It is asked alone first, so that the others need not wait.
    private var busyMember: ActorID?
    /// The last version of this host when its last commit, or else its previous process, ended.
    private var lastVersion: UInt64 = 0
    private var hold: MigrationHold?
    /// A request that was overtaken by its release must not start a hold.
    private var lastRelease: (holder: ActorID, attempt: UInt64)?

    func handle(_ input: ControllerInput, in context: any ControllerContext) {
        switch input {
        case .started: lastVersion = context.node.ledger.head(of: context.node.configuration.actor)
        case .migrationClaimed(let claim): begin(claim, since: context.now, in: context)
        case .migrationEnded(let version):
            // Without the last stage, nothing was committed.
            guard own?.claim.stage == .commit else {
                end(awaiting: 0, in: context)
                break
            }
            lastVersion = version
            end(awaiting: version, in: context)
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
            if hold?.holder == message.sender { hold?.release(attempt: message.attempt, version: version, now: context.now) }
        case .answer where own == nil:
            // The member still waits for the outcome, which this host may have been unable to tell before it stopped.
            send(.release(version: lastVersion), message.attempt, to: message.sender, in: context)
        case .answer, .taken:
            guard own?.number == message.attempt, let place = own?.members.firstIndex(where: { $0.actor == message.sender }) else { return }
            own?.members[place].reply = message.content
        }
    }

    // MARK: This host's migrations

    /// - Parameter start: when the claim was first made. It is repeated until the members' writes have arrived.
    private func begin(_ claim: MigrationClaim, since start: Instant, in context: any ControllerContext) {
        func refuse(_ error: StoreError) {
            end(awaiting: 0, in: context)
            context.emit(.migration(.decided(.failure(error), claim.stage)))
        }
        guard hold == nil else { return refuse(.otherMigration) }
        let (node, peers) = (context.node, context.schemaPeers())
        if let error = refusal(of: claim, without: peers.filter { !$0.isPresent }.map(\.name), in: context) { return refuse(error) }
        let present = peers.filter(\.isPresent)
        // An older member would go on holding all tables, and report any write to them at the commit.
        if claim.stage == .late, !present.allSatisfy({ $0.features.contains(.leaseStages) }) {
            return context.emit(.migration(.decided(.success(MigrationClaim.Grant(notices: [], peers: [], holding: [])), .late)))
        }
        let silent = Set(own?.phase == .granted ? own?.members.filter { $0.reply == nil }.map(\.actor) ?? [] : [])
        var members = present.compactMap { peer in
            peer.actor.map { LeaseAttempt.Member(actor: $0, name: peer.name, wasSilent: silent.contains($0)) }
        }
        let isProbe = claim.stage == .first && members.count > 1 && members.contains { $0.actor == busyMember }
        if isProbe { members.removeAll { $0.actor != busyMember } }
        attempts += 1
        let hasLease = own?.phase == .granted
        own = LeaseAttempt(
            number: node.configuration.generation << 32 &+ attempts, holder: node.configuration.actor, claim: claim, began: start,
            members: members, hasLease: hasLease, isProbe: isProbe)
        nextRequest = context.now
    }

    private func advanceAttempt(in context: any ControllerContext) {
        if let attempt = own, attempt.phase == .asking, attempt.awaitsWrites {
            var claim = attempt.claim
            claim.seen = context.node.ledger.completeVersions
            // The members need time to answer again, before they would count as silent.
            if claim.seen != attempt.claim.seen, context.now - attempt.began < LeaseAttempt.silence / 2 {
                begin(claim, since: attempt.began, in: context)
            }
            context.wake(self, at: context.now + Self.arrivalInterval)
        }
        if own?.phase == .asking, let decision = own?.decision(at: context.now) { carryOut(decision, in: context) }
        guard let attempt = own else { return }
        // The commit asks the members again, and fails if they have written its tables since.
        if attempt.claim.stage != .commit, context.now - attempt.began >= Self.totalLimit { return end(awaiting: 0, in: context) }
        if context.now >= nextRequest {
            let isAsking = attempt.phase == .asking
            let earlier = context.node.ledger[attempt.holder]?.complete ?? IntervalSet()
            let vectorReceivers = isAsking && attempt.claim.stage != .late ? attempt.vectorReceivers : 0
            let duration = attempt.claim.stage == .commit ? MigrationHold.finalLimit : LeaseAttempt.duration
            for (place, member) in attempt.members.enumerated() where !isAsking || member.reply != .answer(.granted) {
                var request = LeaseMessage.Request(
                    tables: attempt.claim.tables, seen: attempt.claim.seen[member.actor] ?? IntervalSet(), earlier: earlier,
                    duration: duration)
                if place < vectorReceivers { request.vector = attempt.claim.seen }
                send(.request(request), attempt.number, to: member.actor, in: context)
            }
            nextRequest = context.now + (isAsking ? Self.askingInterval : Self.renewalInterval)
        }
        context.wake(self, at: nextRequest)
    }

    private func carryOut(_ decision: LeaseAttempt.Decision, in context: any ControllerContext) {
        guard let attempt = own else { return }
        switch decision {
        case .refused(let error, let member):
            end(awaiting: 0, in: context)
            if error == .migrationTimedOut { busyMember = attempt.members.first { $0.name == member }?.actor }
            context.log(error == .migrationTimedOut ? .warning : .info, "\(error)", member.map { ["host": $0] } ?? [:])
            context.emit(.migration(.decided(.failure(error), attempt.claim.stage)))
        case .granted where attempt.isProbe:
            busyMember = nil
            begin(attempt.claim, since: context.now, in: context)
        case .granted(let silent):
            let missing = silent + context.schemaPeers().filter { !$0.isPresent && !silent.contains($0.name) }.map(\.name)
            if let error = refusal(of: attempt.claim, without: missing, in: context) {
                end(awaiting: 0, in: context)
                return context.emit(.migration(.decided(.failure(error), attempt.claim.stage)))
            }
            own?.phase = .granted
            let notice =
                "the migration went ahead without \(Self.list(missing)), which cannot be reached. Writes there that it has missed will be "
                + "reported by `patina schema unseen`"
            let grant = MigrationClaim.Grant(
                notices: missing.isEmpty ? [] : [notice], peers: context.schemaPeers().compactMap(\.actor),
                holding: attempt.members.filter { $0.reply != nil }.map(\.actor))
            context.emit(.migration(.decided(.success(grant), attempt.claim.stage)))
        }
    }

    private func refusal(of claim: MigrationClaim, without hosts: [String], in context: any ControllerContext) -> StoreError? {
        guard !hosts.isEmpty, !claim.waivesAbsentHosts else { return nil }
        let isStrict =
            context.settings.store.sharedSchema.requiresAllHosts
            || context.settings.followsMigrationRule
                && context.schemaPeers().contains { peer in
                    // The features of a host that has been absent since this one's start are unknown.
                    guard peer.features.isEmpty, let actor = peer.actor else { return peer.features.contains(.migrationsNeedAllHosts) }
                    return context.knownHosts.hosts[actor]?.requiresAllHosts == true
                }
        guard isStrict || context.view.isIsolated else { return nil }
        let text =
            "the migration was rolled back, because \(Self.list(hosts)) cannot be reached and "
            + (isStrict ? "db.migrations is \"all-hosts\"" : "this host is isolated")
            + ": retry when they are up, run `patina cluster remove NAME` for those that are gone for good, or go ahead without them with "
            + "?migration=force or patina.migration = force"
        return StoreError(StoreErrorDetail(.notPossibleNow), text)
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
        if let lastRelease, lastRelease.holder == sender, lastRelease.attempt >= attempt, lastRelease.attempt - attempt < 1 << 32 { return }
        if let mine = own, mine.phase == .asking, !mine.hasLease, sender < mine.holder {
            carryOut(.refused(.otherMigration, by: "\(sender)"), in: context)
        }
        if let other = own?.holder ?? hold?.holder, other != sender { return send(.taken(by: other), attempt, to: sender, in: context) }
        if let held = hold, held.attempt >= attempt {
            guard held.attempt == attempt else { return }
            hold?.renew(for: request.duration, now: context.now)
            return reply(in: context)
        }
        let held = MigrationHold(request, of: message, after: hold, now: context.now)
        hold = held
        context.write(.urgent) { [tables = held.tables, isFinal = held.isFinal] store, _ throws(StoreError) in
            store.migrations.hold(tables: tables, isFinal: isFinal)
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
        send(.answer(hold.answer(context.node.ledger)), hold.attempt, to: hold.holder, in: context)
    }

    private func advanceHold(in context: any ControllerContext) {
        guard var held = hold else { return }
        let hasArrived = held.advance(to: context.now, context.node.ledger)
        var isGone = false
        if held.takeReminder(at: context.now) {
            isGone = !context.hostStates().contains { $0.member.member.record.actor == held.holder && !$0.isReplaced }
            reply(in: context)
        }
        guard hasArrived || isGone || context.now >= held.until else {
            hold = held
            let isInTransit = held.isReleased && context.now - held.since < MigrationHold.reportTime
            return context.wake(self, at: min(held.until, context.now + (isInTransit ? Self.arrivalInterval : Self.askingInterval * 5)))
        }
        if !hasArrived {
            context.log(.warning, "resuming writes without the migration for which they were held", ["host": "\(held.holder)"])
        }
        hold = nil
        context.write(.urgent) { store, _ in store.migrations.hold(tables: [], isFinal: false) }
    }

    func symptoms(in context: any ControllerContext) -> [Symptom] {
        guard let hold, hold.isFinal, context.now - hold.since >= MigrationHold.reportTime else { return [] }
        let host = context.node.member(hold.holder)?.attributes.host ?? "\(hold.holder)"
        let text =
            "this host holds writes to \(Self.list(hold.tables.map { String($0.prefix { $0 != "@" }) })) until it has the outcome of a "
            + "migration on \(host): start or reconnect that host, or remove it if it is gone for good"
        return [Symptom(.unapplied, text, about: "migration")]
    }
}
