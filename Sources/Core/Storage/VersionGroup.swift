/// Chunks and empty versions that sync hands to the store for one transaction (`docs/internals/anti-entropy.md`, "Catching up").
package struct VersionGroup: Hashable, Sendable {
    package var chunks: [Chunk]
    package var empties: [EmptyVersions]
    /// The versions that the server had merged and this node had not, whether or not they are in the group. Any of them may have
    /// overwritten what the server left out.
    package var required: VersionSets

    package init(chunks: [Chunk], empties: [EmptyVersions], required: VersionSets = VersionSets()) {
        self.chunks = chunks
        self.empties = empties
        self.required = required
    }

    /// The content of a store operation, whose reduced and empty versions name the required ones.
    package init(received chunks: [Chunk], _ empties: [EmptyVersions]) {
        self.init(chunks: chunks, empties: empties)
        if case .among(let versions)? = empties.first?.overwriters ?? chunks.first(where: { $0.ties == .reduced })?.overwriters {
            required = versions
        }
    }

    /// The inverse of `init(received:_:)`.
    package var operation: StoreOperation {
        var (chunks, empties) = (chunks, empties)
        let overwriters: Overwriters? = required.isEmpty ? nil : .among(required)
        for index in chunks.indices where chunks[index].ties == .reduced { chunks[index].overwriters = overwriters }
        for index in empties.indices { empties[index].overwriters = overwriters }
        return .apply(chunks: chunks, empties: empties)
    }

    /// The chunks of each version, in the order of their first chunks.
    package var chunksByVersion: [[Chunk]] {
        var versions: [[Chunk]] = []
        var offsets: [ActorVersion: Int] = [:]
        for chunk in chunks {
            let name = ActorVersion(chunk.id.actor, chunk.id.version)
            if let place = offsets[name] {
                versions[place].append(chunk)
            } else {
                offsets[name] = versions.count
                versions.append([chunk])
            }
        }
        return versions
    }

    /// Whether the server has left out any cells.
    package var omitsCells: Bool { !empties.isEmpty || chunks.contains { $0.ties == .reduced } }

    /// Whether the group may be committed, once the store has merged as much of it as it can.
    ///
    /// A server does not say which version overwrote a cell. Only an earlier version of the same actor is known not to have done so.
    ///
    /// - Parameters:
    ///   - ledger: the store's ledger after the merge.
    ///   - thin: the chunks that were buffered until a peer supplies the cells of a dropped column.
    package func isWhole(in ledger: VersionLedger, despite refused: [RefusedChunk], thin: [ChunkID] = []) -> Bool {
        var missing = ledger.unapplied(among: required)
        // A version without cells has overwritten nothing, but its buffered chunks may have some.
        for chunk in refused where !chunk.mayHaveOverwritten && ledger[chunk.id.actor]?.partials[chunk.id.version] == nil {
            missing.remove(chunk.id.versions, of: chunk.id.actor)
        }
        for chunk in refused where chunk.mayHaveOverwritten { missing.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor) }
        guard let actor = missing.keys.first, let newest = missing.values.first?.max else { return true }
        func isLater(_ writer: ActorID, _ version: UInt64) -> Bool { missing.count == 1 && writer == actor && version > newest }
        let exempt = Set(refused.map(\.id) + thin)
        return empties.allSatisfy { isLater($0.actor, $0.versions.lowerBound) }
            && chunks.allSatisfy { chunk in
                chunk.ties != .reduced || chunk.isIndependent || exempt.contains(chunk.id) || isLater(chunk.id.actor, chunk.id.version)
            }
    }

    /// The chunks that may be merged when the group is not whole.
    package var independentChunks: [Chunk] { chunks.filter(\.isIndependent) }
}

extension Chunk {
    /// The chunk depends on no other version. A control table is never withheld, because it may be what lets the rest be stored.
    package var isIndependent: Bool { ties == .none || controlTable != nil }

    /// The chunk's catch-up group has what is left of the inserts of the rows that it updates.
    package var comesWithInserts: Bool { ties != .none && !lacksInserts }

    /// The control table that the chunk changes; nil if it changes other tables, or did so in cells that were overwritten since.
    package var controlTable: ControlTable? {
        guard let table = ControlTable.changed(by: body) else { return nil }
        return ties == .reduced && lacksRowsOfMigration ? nil : table
    }

    /// The chunk is a whole version of DDL that drops, converts, purges or renames something. Earlier versions may have copied its data,
    /// so it belongs to their catch-up group.
    package var displacesData: Bool {
        guard id.isComplete, controlTable == .clusterRecords, let rows = (try? ChangesetCodec.decode(body))?.rows else { return false }
        return rows.contains { row in
            guard let key = try? PackedKey.decode(row.key), case .text(let kind)? = key.first, case .text(let path)? = key.last,
                case .blob(let value)? = row.cells.first?.value
            else { return false }
            // Only a rename writes the attribute `n` of a declaration.
            if kind.elementsEqual("schema".utf8) { return path.suffix(2).elementsEqual("\u{1F}n".utf8) }
            // The only empty record of this kind marks the feature.
            return kind.elementsEqual("schema_seen".utf8) && !value.isEmpty
        }
    }

    /// A migration's rows follow its records. Those end with records that nothing overwrites, so a gap after them is one of rows.
    private var lacksRowsOfMigration: Bool {
        guard let last = (try? ChangesetCodec.decode(body))?.rows.last, case .text(let kind)? = (try? PackedKey.decode(last.key))?.first,
            kind.starts(with: "schema_".utf8)
        else { return false }
        return max(last.cells.last?.sequence ?? 0, last.sentinel?.sequence ?? 0) < id.sequences.upperBound
    }
}

extension ChunkID {
    /// The chunk's version, as a range.
    package var versions: ClosedRange<UInt64> { version...version }
}
