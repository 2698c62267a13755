import PatinaCore

/// Corrosion's bookkeeping as read from its database: the versions that it has of each actor, its members and its cluster ID.
struct CorrosionBookkeeping {
    /// The highest plausible version. A higher one would leave its actor too few version numbers.
    static let lastVersion = Bookkeeping.lastVersion / 4

    /// The actors, by site number. The first is this node.
    private(set) var actors: [ActorID] = []
    /// The site for each of cr-sqlite's ordinals.
    private(set) var sites: [Int64: Int] = [:]
    /// The highest version seen, by site.
    private(set) var heads: [UInt64] = []
    /// The versions known to be merged, by site. Any version that a clock refers to is merged too.
    private(set) var complete: [IntervalSet] = []
    /// The number of versions with buffered changes.
    private(set) var partialVersions = 0
    private(set) var members: [MemberRecord] = []
    /// What `corrosion cluster set-id` has set.
    private(set) var clusterID: UInt16?

    private let layout: CorrosionLayout
    private var known: [ActorID: Int] = [:]

    /// - Parameter own: the database's own actor, or a new one if it has none.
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
        // Without Corrosion's tables, cr-sqlite records only the highest version of other actors, and not the gaps below it.
        let knowsGaps = try layout.has("__corro_bookkeeping_gaps")
        for (site, versions) in try ranges("site_id, 1, db_version", from: "crsql_db_versions") where knowsGaps || site == 0 {
            complete[site].insert(versions)
        }
        let gaps = try ranges("actor_id, start, end", from: "__corro_bookkeeping_gaps")
        let partials = try ranges("DISTINCT site_id, db_version, db_version", from: "__corro_seq_bookkeeping")
        for (site, versions) in gaps + partials { complete[site].remove(versions) }
        partialVersions = partials.count
    }

    /// - Parameter columns: an actor, and the first and last version of a range.
    private mutating func ranges(_ columns: String, from table: String) throws(StoreError) -> [(Int, ClosedRange<UInt64>)] {
        guard let rows = try select(columns, from: table, "ORDER BY 1, 2") else { return [] }
        var ranges: [(Int, ClosedRange<UInt64>)] = []
        while try rows.step() {
            guard let writer = ActorID(bytes: rows.bytes(0)), rows.unsigned(2) <= Self.lastVersion else {
                throw layout.damage("\(table) has a site ID that is not 16 bytes long, or the invalid version \(rows.integer(2))")
            }
            let (site, first) = (site(of: writer), max(1, rows.integer(1)))
            heads[site] = max(heads[site], rows.unsigned(2))
            if first <= rows.integer(2) { ranges.append((site, UInt64(first)...rows.unsigned(2))) }
        }
        return ranges
    }

    /// Generation 0 is below that of every Patina process, so a member's own announcement overrides the imported record.
    private mutating func readMembers() throws(StoreError) {
        guard let rows = try select("actor_id, address", from: "__corro_members", "ORDER BY actor_id") else { return }
        while members.count < Limits().savedMembers, try rows.step() {
            guard let member = ActorID(bytes: rows.bytes(0)), member != actors[0], let address = Address(rows.text(1)) else { continue }
            members.append(MemberRecord(actor: member, address: address, generation: 0))
        }
    }
}
