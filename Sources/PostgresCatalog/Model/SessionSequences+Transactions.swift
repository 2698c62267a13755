import PatinaCore
import PatinaHost
import PatinaPostgresTypes

/// The changes to counters that take effect only if their transaction commits.
extension SessionSequences {
    /// The queries to run before a statement that may call `nextval`. Usually there are none.
    /// - Parameter oids: the sequences from which the statement may take values, or nil for any.
    package func probes(for catalog: SchemaCatalog, advancing oids: [UInt32]?) -> [IdentityProbe] {
        if oids?.isEmpty != true {
            for sequence in catalog.sequences where oids?.contains(sequence.oid) ?? true { allocator.willUse(sequence) }
        }
        failedProbes.withLock { if !$0.isEmpty { $0 = [:] } }
        let changes = changes.withLock { $0 }
        guard changes.count > 0 else { return catalog.probes(from: allocator) }
        return allocator.probes(for: catalog.sequences.filter { changes[$0.key] == nil })
            + catalog.sequences.compactMap { changes[$0.key]?.needsProbe == true ? allocator.probe(for: $0) : nil }
    }

    package func noteCreations(in catalog: SchemaCatalog, since earlier: SchemaCatalog) throws {
        let known = Set(earlier.sequences.map(\.key))
        for sequence in catalog.sequences where !known.contains(sequence.key) { try create(sequence) }
    }

    /// TRUNCATE ... RESTART IDENTITY.
    package func restartIdentities(of tables: [String], in catalog: SchemaCatalog) throws {
        for sequence in catalog.sequences where sequence.owner.map({ tables.containsBytewise($0.table) }) ?? false {
            // The table is empty now. A later probe could find rows that were inserted with their own keys.
            var counter = PendingCounter(sequence)
            counter.needsProbe = false
            try changes.withLock { try $0.add(counter) }
        }
    }

    /// RESTART. A value outside this node's ranges has the effect of `setval`, which then never moves the counter back.
    package func restart(_ name: String, at value: Int64, in catalog: SchemaCatalog) throws {
        guard let sequence = catalog.sequences.first(where: { $0.name === name }) else {
            throw PostgresError("42P01", "relation \"\(name)\" does not exist")
        }
        guard (1...sequence.width.maximum).contains(value) else {
            let bound = value < 1 ? "less than MINVALUE (1)" : "greater than MAXVALUE (\(sequence.width.maximum))"
            throw PostgresError("22023", "RESTART value (\(value)) cannot be \(bound)")
        }
        guard allocator.canContinue(sequence, from: value) else { return try set(sequence, to: value, isCalled: false) }
        try changes.withLock { try $0.add(PendingCounter(sequence, at: value, isCalled: false)) }
    }

    /// The counters to commit, which are those of the sequences that still exist.
    package func pendingCounters(in catalog: SchemaCatalog) -> [PendingCounter] {
        changes.withLock { changes in catalog.sequences.compactMap { changes[$0.key] } }
    }
}
