import PatinaProtocol

/// The hosts that a node has forgotten because they were down for long, but that may be running on the other side of a partition.
///
/// Members are forgotten much sooner than dropped tables expire. Without this list, a node that is cut off would take itself for the
/// whole cluster.
struct MissingHosts {
    /// When this process first found each one missing. Never iterated.
    private var since: [ActorID: Instant] = [:]

    /// Those that the protocol has found to be replaced since the last update.
    private var replaced: [ActorID] = []

    mutating func noteReplaced(_ actor: ActorID) { replaced.append(actor) }

    /// Returns the missing hosts, and stops expecting those that were removed or replaced.
    ///
    /// - Parameter members: all that the node still lists.
    mutating func update(_ known: inout KnownHosts, members: [Member], removals: [HostRemoval], now: Instant) -> [ActorID] {
        let (listed, successors) = (Set(members.map(\.record.actor)), Successors(among: members.filter(\.state.isPresent)))
        var missing: [(ActorID, Instant)] = []
        for host in known.sortedHosts where host.isExpected && !listed.contains(host.record.actor) {
            let isReplaced = replaced.contains(host.record.actor) || successors.replace(host.record.address, named: host.name)
            if isReplaced || host.isEphemeral || host.isLeftBehind || removals.contains(where: { $0.covers(host.record) }) {
                known.note(isExpected: false, of: host.record.actor)
            } else {
                missing.append((host.record.actor, since[host.record.actor] ?? now))
            }
        }
        (since, replaced) = (Dictionary(uniqueKeysWithValues: missing), [])
        return missing.map(\.0)
    }

    /// Stops expecting those that have been missing since `limit`. Only a majority may do that.
    func giveUp(on actors: [ActorID], missingSince limit: Instant, in known: inout KnownHosts) {
        for actor in actors where since[actor].map({ $0 <= limit }) == true { known.note(isExpected: false, of: actor) }
    }
}

extension HostRemoval {
    /// Whether it applies to this run of a host.
    func covers(_ record: MemberRecord) -> Bool {
        guard case .forgotten(let generation) = scope else { return actor == record.actor }
        return actor == record.actor && record.generation <= generation
    }
}
