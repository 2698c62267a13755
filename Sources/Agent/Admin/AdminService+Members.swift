import PatinaAccess
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The admin commands for cluster membership.
extension AdminService {
    /// Lists the live members. In Patina's dialect this includes the local node, and `ts` is a generation instead of Corrosion's identity
    /// timestamp. In both, larger means newer.
    func members(in dialect: Dialect) async -> [AdminResponse] {
        await reports(in: dialect).filter { $0.member.state.isPresent }.map { report in
            let record = report.member.record
            let ring: JSONValue
            let synced: JSONValue
            let roundTrips: [JSONValue]
            switch dialect {
            case .patina:
                (ring, synced) = (.null, .null)
                roundTrips = report.member.roundTrip.map { [.milliseconds($0)] } ?? []
            case .corrosion:
                ring = report.roundTripClass.map { .integer(Int64($0)) } ?? .null
                synced = report.lastCompared.map { .unsigned($0.ntp64) } ?? .null
                roundTrips = report.roundTrips.map { .integer($0.milliseconds) }
            }
            let state = JSONValue.members(
                ("addr", .string("\(record.address)")), ("ts", stamp(of: report, in: dialect)), ("cluster_id", clusterID(of: report)),
                ("ring", ring), ("last_sync_ts", synced), ("member_id", memberID))
            return .json(
                .members(
                    ("id", .string(record.actor.description)), ("state", state), ("rtts", roundTrips.isEmpty ? .null : .array(roundTrips))))
        } + [.success]
    }

    func membershipStates(in dialect: Dialect) async -> [AdminResponse] {
        await reports(in: dialect).map { report in
            let member = report.member
            let state =
                switch member.state {
                case .alive: "Alive"
                case .suspect: "Suspect"
                case .down, .left: "Down"
                }
            let identity = JSONValue.members(
                ("id", .string(member.record.actor.description)), ("addr", .string("\(member.record.address)")),
                ("ts", stamp(of: report, in: dialect)), ("cluster_id", clusterID(of: report)), ("member_id", memberID))
            return .json(.members(("id", identity), ("incarnation", .unsigned(member.incarnation)), ("state", .string(state))))
        } + [.success]
    }

    /// See `AdminCommand.allMembers`.
    func allMembers() async -> [AdminResponse] {
        await ClusterStatusCollector(backend: backend).hosts().map { .json($0.json) } + [.success]
    }

    /// Does not ask other members for their replication lag, because monitoring sends this command frequently.
    func overview() async -> [AdminResponse] {
        let statusCollector = ClusterStatusCollector(backend: backend, certificates: { [certificates] in certificates?.inUse ?? [] })
        return await statusCollector.overview(withLags: false).map { [.json($0.json), .success] } ?? [.shuttingDown]
    }

    private func reports(in dialect: Dialect) async -> [MemberReport] {
        await backend.memberReports().filter { report in
            switch dialect {
            case .patina: report.standing == .remembered
            case .corrosion: report.standing != .unheard && report.member.record.actor != backend.actor
            }
        }
    }

    private func stamp(of report: MemberReport, in dialect: Dialect) -> JSONValue {
        .unsigned(dialect == .corrosion ? report.identity.ntp64 : report.member.record.generation)
    }

    private func clusterID(of report: MemberReport) -> JSONValue {
        if case .leftBehind(let cluster) = report.standing { return .integer(Int64(cluster)) }
        return .integer(Int64(backend.cluster))
    }

    private var memberID: JSONValue { member.map { .integer(Int64($0)) } ?? .null }

    func setCluster(_ cluster: UInt16, in dialect: Dialect) async -> [AdminResponse] {
        await administering { node throws(StoreError) in
            let previous = node.cluster
            try await node.setCluster(cluster)
            guard dialect == .patina else { return [.success] }
            let words = previous == cluster ? "this node stays in cluster \(cluster)" : "this node left cluster \(previous) for \(cluster)"
            return [.info("\(words); this persists across restarts"), .success]
        }
    }

    /// Reports the broadcast trees in Plumtree's terms. Patina locks no peers, and one cache serves as both the seen and the payload cache.
    func treeStatistics(in dialect: Dialect) async -> [AdminResponse] {
        if dialect == .corrosion, !asksForPlumtree {
            return [.failure("plumtree broadcast method is not enabled on this node", code: .badRequest)]
        }
        return await administering { node throws(StoreError) in
            let place = try await node.treePlace()
            func list(_ actors: [ActorID]) -> JSONValue { .array(actors.map { .string($0.description) }) }
            let counts = [
                ("known_peers", place.peers), ("num_eager_target", place.fanout), ("min_lazy_target", 0), ("max_lazy_target", place.fanout),
                ("lazy_queue_len", place.announcing), ("seen_cache_size", place.cachedChunks), ("payload_cache_size", place.cachedChunks),
            ]
            let peers = [("eager_peers", list(place.eager)), ("lazy_peers", list(place.lazy)), ("ring_locked_peers", list([]))]
            let all = peers + counts.map { ($0.0, JSONValue.integer(Int64($0.1))) }
            return [.json(.object(all.map { JSONValue.Member($0.0, $0.1) })), .success]
        }
    }
}

extension JSONValue {
    /// A duration as a fractional number of milliseconds.
    static func milliseconds(_ duration: Duration) -> JSONValue { .real(Double(duration.nanoseconds) / 1e6) }
}
