import PatinaCore

/// What Corrosion knew beside the rows: which versions of whom it had, its members, and its cluster.
struct CorrosionBooks {
    /// Higher versions are none that anybody has counted up to, and would leave an actor no numbers to go on with.
    static let lastVersion = Bookkeeping.lastVersion / 4

    /// By site. The first is this node.
    private(set) var actors: [ActorID] = []
    /// The site for each of cr-sqlite's ordinals.
    private(set) var sites: [Int64: Int] = [:]
    /// By site: the highest version that was seen.
    private(set) var heads: [UInt64] = []
    /// By site: the versions that are known to be merged. Those that a clock names are, too.
    private(set) var complete: [IntervalSet] = []
    /// Versions of which pieces are buffered.
    private(set) var partialVersions = 0
    private(set) var members: [MemberRecord] = []
    /// What `corrosion cluster set-id` has set.
    private(set) var clusterID: UInt16?

    private let layout: CorrosionLayout
    private var known: [ActorID: Int] = [:]

    /// - Parameter own: the layout's own actor, or a new one where it has none.
    init(_ layout: CorrosionLayout, own: ActorID) throws(StoreError) {
        self.layout = layout
        _ = site(of: own)
        for entry in layout.actors { sites[entry.ordinal] = site(of: entry.actor) }
        if layout.hasVersions { try readVersions() }
        try readMembers()
        guard let state = try select("value", from: "__corro_state", "WHERE key = 'cluster_id'"), try state.step() else { return }
        guard let id = UInt16(state.text(0)) else { throw layout.damage("the cluster_id in __corro_state is \(state.text(0))") }
        clusterID = id
    }

    private mutating func site(of actor: ActorID) -> Int {
        if let site = known[actor] { return site }
        known[actor] = actors.count
        actors.append(actor)
        heads.append(0)
        complete.append(IntervalSet())
        return actors.count - 1
    }

    /// Nil when there is no such table.
    private func select(_ columns: String, from table: String, _ rest: String = "") throws(StoreError) -> PreparedStatement? {
        try layout.has(table) ? try layout.connection.prepareUncached("SELECT \(columns) FROM \(table) \(rest)") : nil
    }

    private mutating func readVersions() throws(StoreError) {
        // cr-sqlite alone knows the highest version that it has seen of others, and not which ones it lacks below that.
        let knowsGaps = try layout.has("__corro_bookkeeping_gaps")
        for (site, versions) in try ranges("site_id, 1, db_version", from: "crsql_db_versions") where knowsGaps || site == 0 {
            complete[site].insert(versions)
        }
        let gaps = try ranges("actor_id, start, end", from: "__corro_bookkeeping_gaps")
        let partials = try ranges("DISTINCT site_id, db_version, db_version", from: "__corro_seq_bookkeeping")
        for (site, versions) in gaps + partials { complete[site].remove(versions) }
        partialVersions = partials.count
    }

    /// - Parameter columns: an actor, and the first and the last of some of its versions.
    private mutating func ranges(_ columns: String, from table: String) throws(StoreError) -> [(Int, ClosedRange<UInt64>)] {
        guard let rows = try select(columns, from: table, "ORDER BY 1, 2") else { return [] }
        var ranges: [(Int, ClosedRange<UInt64>)] = []
        while try rows.step() {
            guard let writer = ActorID(bytes: rows.bytes(0)), rows.unsigned(2) <= Self.lastVersion else {
                throw layout.damage("\(table) has a site that does not have 16 bytes, or the version \(rows.integer(2))")
            }
            let (site, first) = (site(of: writer), max(1, rows.integer(1)))
            heads[site] = max(heads[site], rows.unsigned(2))
            if first <= rows.integer(2) { ranges.append((site, UInt64(first)...rows.unsigned(2))) }
        }
        return ranges
    }

    /// Generation 0 is below that of every process of Patina, so that a member's own word goes before what is remembered of it.
    private mutating func readMembers() throws(StoreError) {
        guard let rows = try select("actor_id, address", from: "__corro_members", "ORDER BY actor_id") else { return }
        while members.count < Limits().savedMembers, try rows.step() {
            guard let member = ActorID(bytes: rows.bytes(0)), member != actors[0], let address = Address(rows.text(1)) else { continue }
            members.append(MemberRecord(actor: member, address: address, generation: 0))
        }
    }
}
