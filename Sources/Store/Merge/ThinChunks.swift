import PatinaCore

extension ApplyBatch {
    /// What is to be kept of a chunk that accounts for a part of its range only: a range has one place. If a chunk is there from a peer
    /// that has dropped other columns, it is the cells of both.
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
        // What is here already, or more of it.
        if all == claimed { return kept }
        kept.chunk.body = ChangesetCodec.encode(try Self.decode(other.chunk).joined(with: try Self.decode(chunk)))
        kept.claimed = all.contains(id.sequences) ? nil : all
        return kept
    }
}

extension Changeset {
    /// The cells of two changesets that were cut from one chunk by nodes which have dropped different names. Those that come twice are the
    /// same.
    func joined(with other: Changeset) -> Changeset {
        var result = self
        for row in other.rows {
            let table = other.tables[row.table]
            var row = row
            row.table = result.tables.firstIndex { $0.name == table.name } ?? result.tables.endIndex
            if row.table == result.tables.endIndex { result.tables.append(Table(name: table.name, columns: [], keys: table.keys)) }
            for offset in row.cells.indices {
                let name = table.columns[row.cells[offset].column]
                let column = result.tables[row.table].columns.firstIndex(of: name) ?? result.tables[row.table].columns.endIndex
                if column == result.tables[row.table].columns.endIndex { result.tables[row.table].columns.append(name) }
                row.cells[offset].column = column
            }
            result.rows.append(row)
        }
        // Only what both lack is lacking. No column stands for all of the table.
        result.omitted = omitted.compactMap { table in
            guard let there = other.omitted.first(where: { $0.name == table.name }) else { return nil }
            if table.columns.isEmpty || there.columns.isEmpty { return table.columns.isEmpty ? there : table }
            let columns = table.columns.filter(there.columns.contains)
            return columns.isEmpty ? nil : Table(name: table.name, columns: columns, keys: table.keys)
        }
        return result
    }
}
