import PatinaProtocol

/// What a host knows about itself, and what it may therefore do (`docs/guides/availability.md`). Controllers, front ends, Discovery and
/// Trust decide by nothing else. `AvailabilityController` updates it before they run. The defaults describe a healthy host.
package struct HostView: Hashable, Sendable {
    package enum Phase: Hashable, Sendable, CaseIterable {
        /// Every process starts here, whatever its files say, unless it has no peers to expect.
        case catchingUp
        /// The wait of the first writes has ended, although it has not caught up.
        case gaveUp
        /// The peers' versions have arrived, or it has stopped waiting for them, and it is loading its catalog.
        case loading
        /// It serves without having caught up, as its configuration allows.
        case alone
        case current
        /// It has caught up, but has since lost contact with most of its cluster.
        case cutOff
        /// It cannot store what it receives.
        case outOfDate
        case removed
    }

    /// What shows that the host has caught up since its start.
    package enum Evidence: Hashable, Sendable {
        case none
        /// It is the only host.
        case noPeers
        /// The peers that it has met, although none is a witness.
        case peers
        /// A permanent member that had synced without this host.
        case witness
    }

    /// What waits at the start. Each case includes those before it.
    package enum Wait: Comparable, Sendable { case nothing, identityValues, applicationWrites, allWrites }

    private struct Permissions: OptionSet {
        let rawValue: UInt8

        static let write = Permissions(rawValue: 1)
        static let repair = Permissions(rawValue: 2)
        static let answerEmpty = Permissions(rawValue: 4)
        static let admit = Permissions(rawValue: 8)
        static let destroy = Permissions(rawValue: 16)
    }

    package var phase = Phase.current
    /// The phase as far as services and keys are concerned, while the built-in tables are ahead of the others.
    package var catalogPhase: Phase?
    package var evidence = Evidence.witness
    package var wait = Wait.nothing
    /// The host has no witness, and some permanent host may know more than the peers that it has met.
    package var awaitsWitness = false
    /// If the host lost its database, or was rolled back alone or together with the peers that it has met, another host may have the lost
    /// writes. Only identity values take that into account, because they can do without an answer.
    package var mayLackOwnWrites = false
    /// The database has caught up with this cluster at some time, or is the cluster's first. Otherwise it knows nothing about the cluster.
    package var mayAnswer = true
    /// The result of `/v1/ready`.
    package var isReady = true
    /// In the phase `removed`: a message that says so, and how to join again.
    package var removal: String?

    /// `__patina_members` lists all members, either as they are or as the previous run knew them.
    package var knowsMembers = true
    /// The states in `__patina_members` may be wrong, because the host has just restarted or may be cut off.
    package var doubtsMembers = false
    /// The host has lost most of its members at once.
    package var isIsolated = false
    /// When the host was last in contact with its cluster; nil while it is in contact.
    package var lastContact: Instant?

    package init() {}

    private var permissions: Permissions { Self.permissions(in: phase) }

    private static func permissions(in phase: Phase) -> Permissions {
        switch phase {
        case .catchingUp, .gaveUp: [.write]
        case .loading, .outOfDate: [.write, .repair]
        case .alone, .cutOff: [.write, .repair, .answerEmpty, .admit]
        case .current: [.write, .repair, .answerEmpty, .admit, .destroy]
        case .removed: []
        }
    }

    /// Accept an application's writes, once `wait` allows it.
    package var mayWrite: Bool { permissions.contains(.write) }
    /// Take its tables for the cluster's, and correct them: missing denials, the seed of a shared schema.
    package var mayRepair: Bool { permissions.contains(.repair) }
    /// The same for the rows of its own services.
    package var mayRepairCatalog: Bool { Self.permissions(in: catalogPhase ?? phase).contains(.repair) }
    /// Answer questions about services and keys at all.
    package var mayServeCatalog: Bool { mayAnswer || catalogPhase != nil && catalogPhase != .loading }
    /// Say that a service or a key does not exist.
    package var mayAnswerEmpty: Bool { Self.permissions(in: catalogPhase ?? phase).contains(.answerEmpty) }
    /// Issue a certificate for a new key.
    package var mayAdmit: Bool { permissions.contains(.admit) && !awaitsWitness }
    /// Purge keys and dropped tables, and delete the rows of forgotten hosts.
    package var mayDestroy: Bool { permissions.contains(.destroy) && mayAnswer && !awaitsWitness }
    /// Continue in the identity ranges of the previous run.
    package var mayKeepRanges: Bool { hasCaughtUp && wait == .nothing && !awaitsWitness && !mayLackOwnWrites }
    /// Run DDL that drops, renames or converts something. Other DDL needs only `mayWrite` and `mayAnswer`.
    package var mayMigrate: Bool { mayWrite && (isReady || evidence == .noPeers) }

    /// The host has received everything that its peers had at some moment since its start. The schema may still defer some of it.
    package var hasCaughtUp: Bool { evidence != .none }

    /// It has caught up at least with the built-in tables and the cluster records, and has loaded its catalog.
    package var hasCatalog: Bool { hasCaughtUp || catalogPhase != nil && catalogPhase != .loading }

    /// `caught_up` in the status and in health reports.
    package var isComplete: Bool { evidence == .noPeers || hasCaughtUp && isReady }

    package func delaysWrites(toBuiltInTables: Bool) -> Bool { wait >= (toBuiltInTables ? .allWrites : .applicationWrites) }
}
