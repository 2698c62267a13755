import PatinaCore

/// Buffers chunks that lack cells because their sender had dropped a column or table.
extension ApplyBatch {
    /// What to store for a chunk that accounts for only a part of its range. Each range has one stored chunk, so if a peer that dropped
    /// other columns has sent one already, their cells are combined.
    func joined(_ chunk: Chunk, _ claimed: IntervalSet, _ site: Int) throws(MergeFailure) -> BufferedChunk {
        let id = chunk.id
        let known = try inStore { () throws(StoreError) in
            try Bookkeeping.readBuffered(
                replica.connection, site: site, actor: id.actor, id.version...id.version, range: id.sequences, withBodies: true)
        }
        var kept = BufferedChunk(chunk: chunk, bytes: chunk.body.count, claimed: claimed)
        guard let other = known.first, var all = other.claimed else { return kept }
        for range in claimed.ranges { all.insert(range) }
        if all == other.claimed { return other }
        // The new chunk contains everything that is stored.
        if all == claimed { return kept }
        kept.chunk.body = ChangesetCodec.encode(try Self.decode(other.chunk).joined(with: try Self.decode(chunk)))
        kept.claimed = all.contains(id.sequences) ? nil : all
        return kept
    }
}

extension Changeset {
    /// Combines two changesets that nodes with different dropped names derived from the same chunk. Duplicate cells are identical.
    func joined(with other: Changeset) -> Changeset {
        var result = self
        for row in other.rows {
            let table = other.tables[row.table]
            var row = row
            row.table = result.tables.firstIndex { $0.name === table.name } ?? result.tables.endIndex
            if row.table == result.tables.endIndex { result.tables.append(Table(name: table.name, columns: [], keys: table.keys)) }
            for offset in row.cells.indices {
                let name = table.columns[row.cells[offset].column]
                let column = result.tables[row.table].columns.bytewiseIndex(of: name) ?? result.tables[row.table].columns.endIndex
                if column == result.tables[row.table].columns.endIndex { result.tables[row.table].columns.append(name) }
                row.cells[offset].column = column
            }
            result.rows.append(row)
        }
        // Only what both lack is omitted. An empty column list means the whole table.
        result.omitted = omitted.compactMap { table in
            guard let there = other.omitted.first(where: { $0.name === table.name }) else { return nil }
            if table.columns.isEmpty || there.columns.isEmpty { return table.columns.isEmpty ? there : table }
            let columns = table.columns.filter(there.columns.containsBytewise)
            return columns.isEmpty ? nil : Table(name: table.name, columns: columns, keys: table.keys)
        }
        return result
    }
}
