import PatinaAccess
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Hears what a node says and comments on it for operators: lines of the log, numbers, and what they should look at.
///
/// It has no loop, no lock and no clock, and changes nothing about the node.
struct NodeWatch {
    /// Whether the node has had what others know.
    enum Company: Equatable {
        case wanted(since: Instant)
        /// It has found nobody, and goes on without.
        case missing
        /// Or it expects nobody.
        case caughtUp
    }

    /// A node that finds nobody for so long is as good as its cluster gets.
    static let patienceForOthers = Duration.seconds(10)

    private(set) var company: Company
    var counters = NodeCounters()
    var presence = Presence()
    var origins = OriginLags()
    var writes = WriteFailures()
    /// What the store had to say when it was opened.
    var storeProblems: [String] = []
    var keptFiles: [KeptFile] = []

    private let actor: ActorID
    private let bound: Address
    private let logger: Logger
    private var lag = LagWindow()
    private var refusals = CauseLog()
    private var failures = CauseLog()
    private var addresses = SharedAddresses()
    private var families = ForeignFamilies()
    private var certificates = OwnCertificates()
    private(set) var auditLog = AuditLog()
    private(set) var copies = CopyWatch()
    private var strangers = StrangerLog()
    private var hadTwin = false
    private var longAbsence: Symptom?

    /// - Parameters:
    ///   - bound: the address of the node's socket.
    ///   - expectsOthers: false: there is nothing to catch up with.
    init(of actor: ActorID, bound: Address, expectsOthers: Bool, now: Instant, logger: Logger) {
        self.actor = actor
        self.bound = bound
        self.logger = logger
        company = expectsOthers ? .wanted(since: now) : .caughtUp
        if !expectsOthers { presence.caughtUp(at: now) }
    }

    // MARK: What it hears

    /// - Parameter members: all that the node remembers; asked for only when one comes or goes.
    mutating func hear(_ notice: Notice, among members: @autoclosure () -> [Member], now: Instant) {
        counters.add(notice)
        switch notice {
        case .memberUp(let member):
            logger.info("member is up", metadata: member.metadata)
            presence.came(member.actor, at: now)
            let members = members()
            addresses.joined(member, members)
            if let words = families.came(member, bound: bound, among: members) { logger.error("\(words)") }
        case .memberSuspected(let member):
            logger.info("member is suspected", metadata: member.metadata)
            presence.went(member.actor)
        case .memberDown(let member):
            logger.warning("member is down", metadata: member.metadata)
            presence.went(member.actor)
            if let holder = addresses.holder(insteadOf: member, members()), holder != actor {
                logger.error(
                    "a member tells an address at which another one answers, so nobody reaches it: give each its own gossip.external_addr",
                    metadata: ["address": "\(member.address)", "unreachable": "\(member.actor)", "answers": "\(holder)"])
            }
        case .memberLeft(let member):
            logger.info("member left", metadata: member.metadata)
            presence.went(member.actor)
            addresses.left(member)
        case .refuted(let incarnation):
            logger.info("others thought this node was gone; told them otherwise", metadata: ["incarnation": "\(incarnation)"])
        case .malformed(let address, let reason):
            logger.debug("input was not understood", metadata: ["from": "\(address)", "reason": "\(reason)"])
        case .chunkRefused(let chunk, let reason):
            if let line = refusals.line(reason, ["chunk": "\(chunk)"], now: now) { logger.warning("a change was refused", metadata: line) }
        case .storeFailed(let reason):
            if let line = failures.line(reason, now: now) { logger.error("the store failed", metadata: line) }
        case .left, .versionApplied, .confirmed: break
        }
    }

    mutating func hear(_ notification: NodeNotification, now: Instant) {
        switch notification {
        case .caughtUp:
            guard company != .caughtUp else { return }
            company = .caughtUp
            presence.caughtUp(at: now)
            logger.info("caught up with the cluster")
        case .foreignNodeSeen(let address): strangers.look(at: address, logger)
        case .audited(let status): auditLog.look(at: status, now: now, logger)
        case .resolveClone(let parting):
            hadTwin = true
            guard let address = parting.address else {
                return logger.error(
                    "another process had this node's identity: its machine or database was copied",
                    metadata: ["actor": "\(actor)", "consequence": "it has taken a new identity"])
            }
            let loser = parting.step == .giveUpIdentity ? "this node" : "the other one"
            logger.error(
                "another process has this node's identity: its machine or database was copied",
                metadata: ["address": "\(address)", "actor": "\(actor)", "consequence": "\(loser) takes a new identity"])
        case .snapshot(let news): copies.hear(news, now: now, logger)
        case .absentVersionsChanged: break
        }
    }

    mutating func hear(_ task: CopyTask, now: Instant) { copies.hear(task, now: now, logger) }

    /// Versions of others were merged, each so long after its commit.
    mutating func merged(_ lags: [(actor: ActorID, lag: Duration)], among members: @autoclosure () -> [Member], now: Instant) {
        // Who objected to a suspicion by way of others may never answer this node itself.
        for each in lags where presence.isAway(each.actor) {
            if members().contains(where: { $0.record.actor == each.actor && $0.state == .alive }) { presence.came(each.actor, at: now) }
        }
        for each in lags where presence.counts(each.lag, of: each.actor, now: now) {
            lag.record(each.lag, now: now)
            origins.record(each.lag, of: each.actor, now: now)
        }
    }

    /// Says what others will hold against the certificates that the node shows at present, and remembers it for `problems`.
    mutating func look(at identity: TLSIdentity, address: Address) {
        for problem in certificates.look(at: identity, address: address) { logger.warning("\(problem)") }
    }

    /// Takes `Store.longAbsence`.
    mutating func note(longAbsence absence: Duration?) {
        let symptom = absence.map(Symptom.longAbsence)
        if let symptom, longAbsence == nil { logger.warning("\(symptom.text)") }
        longAbsence = symptom
    }

    // MARK: What it is asked

    /// Whether the node has had everything that its peers knew when it started, or there was nobody to have it from.
    mutating func isReady(isAlone: Bool, now: Instant) -> Bool {
        guard case .wanted(let since) = company else { return true }
        guard isAlone, now - since >= Self.patienceForOthers else { return false }
        company = .missing
        presence.caughtUp(at: now)
        logger.info("no other member was found: going on with what is here")
        return true
    }

    func lag99(now: Instant) -> Duration? { lag.percentile99(now: now) }

    /// What stands between this node and members, beside that some are down.
    func obstacles(_ sight: NodeSight) -> [Symptom] {
        let unreachable = addresses.unreachable(sight.members, own: actor, isAlone: sight.isAlone).map { actor, holder in
            "the member \(actor) tells the address of \(holder), so nobody reaches it: give each its own gossip.external_addr"
        }
        let alone = sight.loneliness.map { [Symptom(.cutOff, $0, about: "alone")] } ?? []
        return (unreachable + families.problems(sight.members)).map { Symptom(.cutOff, $0) } + alone
    }

    /// What an operator should look at.
    func symptoms(_ sight: NodeSight) -> [Symptom] {
        var symptoms = obstacles(sight)
        symptoms += certificates.problems.map { Symptom(.certificate, $0) }
        let twin = "another process had this node's identity: its machine or database was copied, and the log says more"
        let others: [(kind: HealthProblem.Kind, subject: String, text: String?)] = [
            (.other, "twin", hadTwin ? twin : nil),
            (writes.isLockedOut ? .other : .disk, "writes", writes.problem), (.unapplied, "schema", sight.unfitting),
            (.unapplied, "held", sight.refusal), (.differingRows, "open", sight.audit.openText),
        ]
        symptoms += others.compactMap { each in each.text.map { Symptom(each.kind, $0, about: each.subject) } }
        if let longAbsence { symptoms.append(longAbsence) }
        return symptoms + (storeProblems + keptFiles.filter(\.isThere).map(\.description)).map { Symptom(.other, $0) }
    }
}

extension MemberRecord {
    fileprivate var metadata: Logger.Metadata {
        ["actor": "\(actor)", "address": "\(address)", "generation": "\(generation)"]
    }
}
