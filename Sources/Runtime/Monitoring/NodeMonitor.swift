import PatinaAccess
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Observes a node's notices and notifications, and turns them into log lines, counters and symptoms of health problems.
///
/// It is a plain value without a loop, lock or clock, and never affects the node.
struct NodeMonitor {
    var counters = NodeCounters()
    var catchUpFilter = CatchUpFilter()
    var origins = OriginLags()
    /// The problems that the store reported when it was opened.
    var storeProblems: [String] = []
    var keptFiles: [KeptFile] = []

    private let actor: ActorID
    private let bound: Address
    private let logger: Logger
    private var lag = LagWindow()
    private var refusals = RepeatedFailureLog()
    private var failures = RepeatedFailureLog()
    private var addresses = SharedAddresses()
    private var families = AddressFamilyMismatches()
    private var certificates = OwnCertificates()
    private(set) var auditLog = AuditLog()
    private(set) var snapshots = SnapshotMonitor()
    private var foreignNodes = ForeignNodeLog()

    /// - Parameters:
    ///   - bound: the address of the node's socket.
    ///   - expectsOthers: if false, there is nothing to catch up with.
    init(of actor: ActorID, bound: Address, expectsOthers: Bool, now: Instant, logger: Logger) {
        self.actor = actor
        self.bound = bound
        self.logger = logger
        if !expectsOthers { catchUpFilter.caughtUp(at: now) }
    }

    // MARK: Inputs

    /// - Parameter members: all known members. Evaluated only when a member comes up or goes down.
    mutating func observe(_ notice: Notice, among members: @autoclosure () -> [Member], now: Instant) {
        counters.add(notice)
        switch notice {
        case .memberUp(let member):
            logger.info("member is up", metadata: member.metadata)
            catchUpFilter.came(member.actor, at: now)
            let members = members()
            addresses.joined(member, members)
            if let words = families.came(member, bound: bound, among: members) { logger.error("\(words)") }
        case .memberSuspected(let member):
            logger.info("member is suspected", metadata: member.metadata)
            catchUpFilter.went(member.actor)
        case .memberDown(let member):
            logger.warning("member is down", metadata: member.metadata)
            catchUpFilter.went(member.actor)
            if let holder = addresses.holder(insteadOf: member, members()), holder != actor {
                logger.error(
                    "a member is unreachable because another node responds at its advertised address: give each node its own "
                        + "gossip.external_addr",
                    metadata: ["address": "\(member.address)", "unreachable": "\(member.actor)", "answers": "\(holder)"])
            }
        case .memberLeft(let member):
            logger.info("member left", metadata: member.metadata)
            catchUpFilter.went(member.actor)
            addresses.left(member)
        case .refuted(let incarnation):
            logger.info("refuted a suspicion about this node", metadata: ["incarnation": "\(incarnation)"])
        case .malformed(let address, let reason):
            logger.debug("dropped malformed input from a peer", metadata: ["from": "\(address)", "reason": "\(reason)"])
        case .chunkRefused(let chunk, let reason):
            if let line = refusals.line(reason, ["chunk": "\(chunk)"], now: now) { logger.warning("a change was refused", metadata: line) }
        case .storeFailed(let reason):
            if let line = failures.line(reason, now: now) { logger.error("a storage operation failed", metadata: line) }
        case .left, .versionApplied, .confirmed: break
        }
    }

    mutating func observe(_ notification: NodeNotification, now: Instant) {
        switch notification {
        case .foreignNodeSeen(let address): foreignNodes.update(with: address, logger)
        case .otherClusterCalled(let address): foreignNodes.update(withCaller: address, logger)
        case .clusterIdentityChanged: break
        case .audited(let status): auditLog.update(with: status, now: now, logger)
        case .resolveClone(let resolution):
            guard let address = resolution.address else {
                return logger.error(
                    "another process had this node's actor ID: the machine or its database was cloned",
                    metadata: ["actor": "\(actor)", "consequence": "the other process has taken a new actor ID"])
            }
            let loser = resolution.step == .giveUpIdentity ? "this node" : "the other process"
            logger.error(
                "another process has this node's actor ID: the machine or its database was cloned",
                metadata: ["address": "\(address)", "actor": "\(actor)", "consequence": "\(loser) takes a new actor ID"])
        case .snapshot(let news): snapshots.observe(news, now: now, logger)
        case .caughtUp, .builtInsCaughtUp, .absentVersionsChanged, .removal, .handedOver, .position, .lease, .level, .recordsArrived: break
        }
    }

    mutating func observe(_ task: SnapshotTask, now: Instant) { snapshots.observe(task, now: now, logger) }

    /// Records the replication lag of merged versions.
    mutating func merged(_ lags: [(actor: ActorID, lag: Duration)], among members: @autoclosure () -> [Member], now: Instant) {
        // A member that refuted a suspicion through other nodes may never respond to this node directly.
        for each in lags where catchUpFilter.isAway(each.actor) {
            if members().contains(where: { $0.record.actor == each.actor && $0.state == .alive }) {
                catchUpFilter.came(each.actor, at: now)
            }
        }
        for each in lags where catchUpFilter.counts(each.lag, of: each.actor, now: now) {
            lag.record(each.lag, now: now)
            origins.record(each.lag, of: each.actor, now: now)
        }
    }

    /// Logs why peers will reject the node's current certificates, and keeps that as a health problem.
    mutating func update(with identity: TLSIdentity, address: Address) {
        for problem in certificates.update(with: identity, address: address) { logger.warning("\(problem)") }
    }

    // MARK: Queries

    func lag99(now: Instant) -> Duration? { lag.percentile99(now: now) }

    /// The members that cannot be reached because of their advertised addresses.
    func obstacles(among members: [Member], isAlone: Bool) -> [String] {
        addresses.unreachable(members, own: actor, isAlone: isAlone).map { actor, holder in
            "the member \(actor) advertises the address of \(holder), so no peer can reach it: give each node its own gossip.external_addr"
        } + families.problems(members)
    }

    /// The problems of addresses, certificates and files, which a `Host` does not know.
    func symptoms(among members: [Member], isAlone: Bool) -> [Symptom] {
        var symptoms = obstacles(among: members, isAlone: isAlone).map { Symptom(.cutOff, $0) }
        symptoms += certificates.problems.map { Symptom(.certificate, $0) }
        return symptoms + (storeProblems + keptFiles.filter(\.isThere).map(\.description)).map { Symptom(.other, $0) }
    }
}

extension MemberRecord {
    fileprivate var metadata: Logger.Metadata {
        ["actor": "\(actor)", "address": "\(address)", "generation": "\(generation)"]
    }
}
