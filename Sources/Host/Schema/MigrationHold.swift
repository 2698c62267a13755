import PatinaProtocol
import PatinaStore

/// This host's promise to another one, to write no rows of some tables until that host's migration has arrived or failed.
struct MigrationHold {
    /// The longest hold without a word from the holder, before its commit.
    private static let limit = Duration.seconds(30)
    /// The longest hold without progress, once the holder may have committed. A request for more than `limit` announces the commit.
    static let finalLimit = Duration.seconds(300)
    /// A hold that lasts this long is a health problem.
    static let reportTime = Duration.seconds(10)
    /// The most migrations of one holder that are awaited together.
    private static let awaitedLimit = 64
    /// How often a silent holder is asked for the outcome.
    private static let reminderInterval = Duration.seconds(3)

    let holder: ActorID
    let attempt: UInt64
    let tables: [String]
    let isFinal: Bool
    let since: Instant
    private(set) var until: Instant
    /// The holder's versions that this host should have before the migration.
    private var earlier = VersionSets()
    /// Nil until the store holds the tables and has looked at its writes.
    var missed: MigrationClaim.Missed?
    /// The holder has ended its attempt. The hold lasts until `awaited` is applied.
    private(set) var isReleased = false
    /// The versions of the holder's migrations.
    private var awaited: [UInt64]
    /// The tables of the holder's previous migration, which stay held until that is applied.
    private let carried: [String]
    private var nextReminder: Instant
    /// How many versions and cells of `awaited` were missing at the last look.
    private var missing = (versions: Int.max, cells: UInt64.max)

    init(_ request: LeaseMessage.Request, of message: LeaseMessage, after previous: MigrationHold?, now: Instant) {
        (holder, attempt, since, isFinal) = (message.sender, message.attempt, now, request.duration > Self.limit)
        carried = previous.map { $0.isReleased || $0.isFinal ? $0.tables : $0.carried } ?? []
        (tables, awaited) = (BytewiseSet(request.tables + carried).sorted(), previous?.awaited.suffix(Self.awaitedLimit) ?? [])
        (until, nextReminder) = (now + min(request.duration, Self.finalLimit), now + Self.reminderInterval)
        earlier.insert(request.earlier, of: holder)
    }

    mutating func renew(for duration: Duration, now: Instant) {
        (until, nextReminder) = (now + min(duration, Self.finalLimit), now + Self.reminderInterval)
    }

    /// - Parameter version: the holder's last one, or 0 if it has committed nothing.
    mutating func release(attempt ended: UInt64, version: UInt64, now: Instant) {
        guard attempt <= ended, !isReleased else { return }
        (isReleased, until) = (true, now + (isFinal ? Self.finalLimit : Self.limit))
        if version > 0 { awaited.append(version) }
    }

    func answer(_ ledger: VersionLedger) -> LeaseMessage.Answer {
        switch missed {
        case nil: .busy
        case .migration: .unseenMigration
        case .writes: .unseenWrites
        case .nothing: ledger.hasApplied(earlier) ? .granted : .behind
        }
    }

    /// Returns true once the hold is released and the migration is applied. A part of it that arrives prolongs the hold.
    mutating func advance(to now: Instant, _ ledger: VersionLedger) -> Bool {
        guard isReleased else { return false }
        var current = (versions: awaited.count { !ledger.isComplete(holder, $0) }, cells: UInt64.max)
        for version in awaited { current.cells &-= ledger[holder]?.partials[version]?.received.count ?? 0 }
        if isFinal, current < missing { until = now + Self.finalLimit }
        missing = current
        return current.versions == 0
    }

    /// Whether to ask the holder for the outcome now, and to look whether it is still a host of the cluster.
    mutating func takeReminder(at now: Instant) -> Bool {
        guard isFinal, now >= nextReminder else { return false }
        nextReminder = now + Self.reminderInterval
        return true
    }
}
