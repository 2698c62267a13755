import PatinaCore

/// Keeps the writes that a drop or a conversion had not seen (`docs/internals/migrations.md`). It works inside the open transaction.
///
/// The table is local. Each node fills it from the versions that it has when the migration arrives, and from those that arrive later.
struct UnseenWrites {
    static let table = "__patina_unseen"
    /// The size of the kept rows, beyond which only their versions are listed. Those stop at twice the size.
    static let byteLimit: Int64 = 256 << 20
    /// What an entry counts for, in addition to its row.
    private static let entryBytes = 256

    let replica: ReplicaState

    private var connection: Connection { replica.connection }

    // MARK: Finding them

    /// Looks through the stored versions for discards that are about to take effect.
    func review(_ subjects: [Discard.Subject], among discards: Discards) throws(StoreError) {
        guard !subjects.isEmpty else { return }
        try createTable()
        let entries = subjects.compactMap { discards[$0] }
        var versions = VersionSets()
        for entry in entries {
            let subject = entry.discard.subject
            let isStored = replica.catalog.has(DroppedName(table: subject.table, column: subject.column))
            // Another writer may have known the conversion already, so only this node's own writes are certain to precede it.
            for actor in subject.conversion == nil ? replica.ledger.actors : [replica.actor] {
                guard let known = replica.ledger[actor] else { continue }
                var candidates = known.unfinished
                if isStored { candidates.insert(known.complete) }
                candidates.remove(entry.settled[actor] ?? IntervalSet())
                if !candidates.isEmpty { versions.insert(candidates, of: actor) }
            }
        }
        let byTable = entries.reduce(into: BytewiseDictionary<[Discards.Entry]>()) { $0[$1.discard.subject.table, default: []].append($1) }
        try replica.readStored(versions) { chunk throws(StoreError) in
            try keep(chunk, for: byTable, discards)
            return true
        }
    }

    /// Looks through arriving chunks for writes to dropped tables and columns.
    func note(_ chunks: [Chunk], among discards: Discards) throws(StoreError) {
        guard !discards.drops.isEmpty else { return }
        for chunk in chunks {
            var drops: [Discards.Entry]?
            let isAffected = ChunkHeader.contains(chunk.body) { table, column in
                if column == nil { drops = discards.drops[String(decoding: table, as: UTF8.self)] }
                return drops?.contains { drop in
                    (column.map(drop.discard.subject.column.utf8.elementsEqual) ?? drop.discard.subject.column.isEmpty)
                        && !drop.settled.contains(chunk.id)
                } ?? false
            }
            if isAffected { try keep(chunk, for: discards.drops, discards) }
        }
    }

    private func keep(_ chunk: Chunk, for entries: BytewiseDictionary<[Discards.Entry]>, _ discards: Discards) throws(StoreError) {
        guard replica.options.sharedSchema.mutant != .unseenWritesIgnored, let changeset = try? ChangesetCodec.decode(chunk.body) else {
            return
        }
        let version = ActorVersion(chunk.id.actor, chunk.id.version)
        let affected = changeset.tables.map { table in
            (entries[table.name] ?? []).compactMap { $0.change(missing: version) }.filter { discard in
                !discards.isSettled(version, for: discard.subject) && (discard.subject.conversion == nil || version.actor == replica.actor)
            }
        }
        for row in changeset.rows {
            let table = changeset.tables[row.table]
            for discard in affected[row.table] {
                var kept = row
                kept.table = 0
                if !discard.subject.column.isEmpty {
                    kept.cells.removeAll { table.columns[$0.column] !== discard.subject.column }
                    guard let value = kept.cells.first?.value else { continue }
                    if row.sentinel != nil, !isChosen(value, for: discard, isOwn: version.actor == replica.actor) { continue }
                }
                try insert(Changeset(tables: [table], rows: [kept]), of: chunk, for: discard)
            }
        }
    }

    /// Whether an inserted value may be the application's. A node that is still rebuilding the table inserts defaults into a column that
    /// it has dropped. If a default cannot be told from a value, the report is left to the writer, which knows when it dropped the column.
    private func isChosen(_ value: Value, for discard: Discard, isOwn: Bool) -> Bool {
        discard.subject.conversion != nil
            ? value != .null : value != .null && !value.isIdentical(to: discard.fill) && (isOwn || !discard.hasOtherDefault)
    }

    private func insert(_ changeset: Changeset, of chunk: Chunk, for discard: Discard) throws(StoreError) {
        try createTable()
        let used = try connection.integer("SELECT coalesce((SELECT total FROM \(Self.table) ORDER BY id DESC LIMIT 1), 0)")
        guard let row = changeset.rows.first else { return }
        if used >= 2 * Self.byteLimit {
            // Each discard still gets one entry, so that it is reported.
            let known = "SELECT EXISTS (SELECT 1 FROM \(Self.table) WHERE discard = \(Value.blob(discard.bytes).literal))"
            guard try connection.integer(known) == 0 else { return }
        }
        let (key, content) = used < Self.byteLimit ? (row.key, ChangesetCodec.encode(changeset)) : ([], [])
        let insert = try connection.statement("INSERT OR IGNORE INTO \(Self.table) VALUES (NULL, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
        try insert.bind(1, blob: discard.bytes)
        try insert.bind(2, blob: chunk.id.actor.bytes)
        try insert.bind(3, chunk.id.version)
        try insert.bind(4, blob: key)
        // A large row arrives in several chunks.
        try insert.bind(5, content.isEmpty ? 0 : row.cells.first?.sequence ?? row.sentinel?.sequence ?? 0)
        try insert.bind(6, chunk.timestamp.unixNanoseconds / 1_000_000)
        try insert.bind(7, blob: content)
        try insert.bind(8, used + Int64(Self.entryBytes + content.count))
        try insert.run()
        replica.shared.unseen = nil
        // This makes the engine read the status again.
        replica.clusterRecordRevision += 1
    }

    func createTable() throws(StoreError) {
        guard try !connection.hasTable(Self.table) else { return }
        try connection.execute(
            """
            CREATE TABLE \(Self.table) (id INTEGER PRIMARY KEY, discard BLOB NOT NULL, actor BLOB NOT NULL, version INTEGER NOT NULL,
                key BLOB NOT NULL, sequence INTEGER NOT NULL, written_at INTEGER NOT NULL, content BLOB NOT NULL, total INTEGER NOT NULL,
                UNIQUE (discard, actor, version, key, sequence))
            """)
        try connection.makeGuards(Self.table)
        try replica.reloadCatalog(changed: [])
    }

    // MARK: Reading them

    func groups() throws(StoreError) -> UnseenGroups {
        if let known = replica.shared.unseen { return known }
        var found = UnseenGroups()
        if try connection.hasTable(Self.table) {
            let discards = try replica.discards()
            let rows = try connection.prepareUncached(
                "SELECT discard, actor, version, count(DISTINCT key) FROM \(Self.table) GROUP BY 1, 2, 3")
            while try rows.step() {
                guard let (discard, version) = Self.heading(of: rows) else { continue }
                let group = UnseenGroups.Group(discard: discard, version: version, rows: Int(rows.integer(3)))
                if discards.isSettled(version, for: discard.subject) { found.settled.append(group) } else { found.open.append(group) }
            }
        }
        replica.shared.unseen = found
        return found
    }

    private static func heading(of row: PreparedStatement) -> (Discard, ActorVersion)? {
        var (first, second) = (ByteReader(row.blob(0)), ByteReader(row.blob(1)))
        guard let discard = try? Discard(from: &first), let actor = try? second.readActor() else { return nil }
        return (discard, ActorVersion(actor, row.unsigned(2)))
    }

    /// The open entries in the order in which they were found, until `body` returns false.
    func scan(after number: Int64 = 0, _ body: (Discard, UnseenWrite, Changeset?) throws(StoreError) -> Bool) throws(StoreError) {
        guard try connection.hasTable(Self.table) else { return }
        let discards = try replica.discards()
        let rows = try connection.prepareUncached(
            "SELECT discard, actor, version, id, written_at, content FROM \(Self.table) WHERE id > \(number) ORDER BY id")
        defer { rows.reset() }
        while try rows.step() {
            guard let (discard, version) = Self.heading(of: rows), !discards.isSettled(version, for: discard.subject) else { continue }
            let write = UnseenWrite(
                number: rows.integer(3), summary: UnseenWriteSummary(discard), version: version, writtenAt: rows.integer(4))
            guard try body(discard, write, try? ChangesetCodec.decode(rows.blob(5))) else { return }
        }
    }

    func delete(_ groups: some Sequence<UnseenGroups.Group>) throws(StoreError) {
        let deletion = try connection.prepareUncached("DELETE FROM \(Self.table) WHERE discard = ?1 AND actor = ?2 AND version = ?3")
        for group in groups {
            try deletion.bind(1, blob: group.discard.bytes)
            try deletion.bind(2, blob: group.version.actor.bytes)
            try deletion.bind(3, group.version.version)
            try deletion.run()
        }
        try connection.execute(
            """
            UPDATE \(Self.table) SET total = (SELECT sum(\(Self.entryBytes) + length(content)) FROM \(Self.table))
            WHERE id = (SELECT max(id) FROM \(Self.table))
            """)
        replica.shared.unseen = nil
    }
}

extension UnseenWriteSummary {
    init(_ discard: Discard) {
        self.init(
            changeID: discard.changeID, table: discard.tableName, column: discard.subject.column.isEmpty ? nil : discard.columnName,
            isConversion: discard.subject.conversion != nil)
    }
}

extension ReplicaState {
    /// Passes what is left of some versions to `body`, as a peer would get it, until that returns false.
    func readStored(_ versions: VersionSets, _ body: (Chunk) throws(StoreError) -> Bool) throws(StoreError) {
        var reader = VersionReader(clocks: clocks, limits: options.limits)
        for (actor, set) in versions {
            guard let site = sites.ordinal(of: actor) else { continue }
            // The open transaction may not have written the ranges of its versions yet.
            reader.postponed = [(site, ledger[actor]?.complete ?? IntervalSet())]
            var wants = set.ranges.map { ReadRequest.Want.versions(actor, $0) }
            while !wants.isEmpty {
                let answer = try reader.answer(ReadRequest(wants: wants, byteLimit: options.limits.syncRequestBytes))
                guard case .read(let chunks, _, let remaining) = answer else { preconditionFailure("a read is answered by what was read") }
                for chunk in chunks where try !body(chunk) { return }
                wants = remaining
            }
        }
    }
}
