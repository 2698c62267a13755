import PatinaCore

/// The part of a peer's version that changes the shared schema.
struct IncomingDeclarations {
    let version: ActorVersion
    /// The records of the kinds `schema` and `schema_seen`.
    private(set) var records: [ClusterRecord] = []
    /// The other tables that the version writes, with their columns.
    private(set) var tables: [Changeset.Table] = []
    /// The version has written rows, even if all of them were overwritten since.
    private(set) var hasRows = false

    var hasDDL: Bool { records.contains { $0.kind == .schema } }
    var isMigration: Bool { hasRows || records.contains { DiscardRecord.decode($0)?.isDismissal == false } }

    /// The chunks at the start of a version that are examined for records. The first ones are empty if their records were overwritten.
    private static let leadingChunks = 4

    /// Whether the chunks of a version that are here so far begin with cluster records.
    ///
    /// - Parameter pieces: those that are not buffered yet.
    static func begin(_ version: ActorVersion, _ pieces: some Sequence<Chunk>, _ replica: ReplicaState) throws(StoreError) -> Bool {
        if pieces.contains(where: { ChunkHeader.beginsWithRecords($0.body) }) { return true }
        guard replica.ledger[version.actor]?.partials[version.version] != nil, let site = replica.sites.ordinal(of: version.actor) else {
            return false
        }
        let heads = try replica.connection.statement(
            """
            SELECT substr(body, 1, \(ChunkHeader.firstNameEnd)) FROM __patina_chunks WHERE site = ?1 AND version = ?2
            ORDER BY first LIMIT \(leadingChunks)
            """)
        defer { heads.reset() }
        try heads.bind(1, site)
        try heads.bind(2, version.version)
        while try heads.step() { if ChunkHeader.beginsWithRecords(heads.blob(0)) { return true } }
        return false
    }

    /// Nil if chunks of the version are missing. Only one buffered chunk is in memory at a time.
    init?(_ version: ActorVersion, _ pieces: [Chunk], _ replica: ReplicaState) throws(StoreError) {
        self.version = version
        let partial = replica.ledger[version.actor]?.partials[version.version]
        var received = partial?.received ?? IntervalSet()
        for piece in pieces { received.insert(piece.id.sequences) }
        guard let last = partial?.lastSequence ?? pieces.first?.id.lastSequence, received.contains(0...last) else { return nil }
        for piece in pieces { add(piece) }
        guard partial != nil, let site = replica.sites.ordinal(of: version.actor) else { return }
        let versions = version.version...version.version
        for stub in try Bookkeeping.readChunks(replica.connection, site: site, actor: version.actor, versions, withBodies: false) {
            if let chunk = try Bookkeeping.readChunk(replica.connection, site: site, stub.id) { add(chunk) }
        }
    }

    private mutating func add(_ chunk: Chunk) {
        if chunk.controlTable == nil { hasRows = true }
        for table in ChunkHeader.tables(in: chunk.body) where table.name != ClusterRecord.table && !tables.contains(table) {
            tables.append(table)
        }
        records += Self.records(in: chunk)
    }

    static func changesSchema(_ chunk: Chunk) -> Bool { records(in: chunk).contains { $0.kind == .schema } }

    private static func records(in chunk: Chunk) -> [ClusterRecord] {
        guard ChunkHeader.beginsWithRecords(chunk.body), let changeset = try? ChangesetCodec.decode(chunk.body) else { return [] }
        return changeset.rows.filter { $0.table == 0 }.compactMap { row in
            guard let key = try? PackedKey.decode(row.key), key.count == 2, case .text(let kind) = key[0], case .text(let name) = key[1],
                let known = [ClusterRecord.Kind.schema, .schemaSeen].first(where: { $0.name.utf8.elementsEqual(kind) }),
                case .blob(let value)? = row.cells.first?.value
            else { return nil }
            return ClusterRecord(kind: known, key: String(decoding: name, as: UTF8.self), value: value)
        }
    }

    /// Whether the version can be merged once the declarations are in force.
    func fits(_ declarations: SchemaDeclarations, _ replica: ReplicaState) -> Bool {
        let catalog = replica.catalog
        return tables.allSatisfy { table in
            let id = folded(table.name)
            if declarations.isRemoved(table: id) || catalog.dropped.contains(DroppedName(table: id)) { return true }
            let (declared, removed) = (declarations.table(id: id), declarations.removedColumns(ofTable: id))
            guard declared != nil || catalog.table(onWire: id) != nil, !replica.pauses.holds(id) else { return false }
            return table.columns.allSatisfy { column in
                let name = DroppedName(table: id, column: column)
                return catalog.has(name) || catalog.dropped.contains(name) || declared?.column(id: column) != nil
                    || removed.contains { $0.column.id === column }
            }
        }
    }
}

extension ReplicaState {
    /// Subscribers read all tables of a migration's commit again, so it gets a commit of its own unless it is part of a catch-up group.
    func commits(for group: VersionGroup) throws(StoreError) -> [VersionGroup] {
        guard shared.isActive, group.empties.isEmpty, group.chunks.allSatisfy({ $0.ties == .none }) else { return [group] }
        var parts: [[Chunk]] = [[]]
        for pieces in group.chunksByVersion {
            if try IncomingDeclarations.begin(ActorVersion(pieces[0].id.actor, pieces[0].id.version), pieces, self) {
                parts += [pieces, []]
            } else {
                parts[parts.count - 1] += pieces
            }
        }
        return parts.map { VersionGroup(chunks: $0, empties: []) }
    }
}
