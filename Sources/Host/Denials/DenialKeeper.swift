import PatinaProtocol
import PatinaStore
import Synchronization

/// Keeps a host's `Denials` up to date with its database, and saves them. The driver calls `review` after each change of the cluster
/// records and before the node learns of its version, so a host has saved every denial that it confirms.
///
/// Only `status` may be used off the store's thread.
package final class DenialKeeper: Sendable {
    /// The part of the denials that comes from the node instead of the database.
    struct Facts: Equatable, Sendable {
        var keys: [PublicKeyID]
        var identity: ClusterIdentity?
        var reports: RemovalReports
    }

    struct Status: Sendable {
        /// The denials that are in force although the database lacks them.
        var missing: [ClusterRecord] = []
        /// Why the file is out of date.
        var failure: String?
    }

    private struct State {
        var denials: Denials
        var saved: Denials
        var cursor = ClusterRecordCursor(kinds: DenialRecords.kinds)
    }

    /// As of the start.
    let initial: Facts
    private let save: @Sendable ([UInt8]) throws -> Void
    private let state: Mutex<State>
    /// It has its own lock, because the other one is held while the file is written.
    private let published = Mutex(Status())

    /// - Parameters:
    ///   - saved: the content of the file.
    ///   - memory: what the database remembers.
    ///   - save: replaces the file atomically and durably.
    package init(_ saved: Denials, owner: Denials.Owner, memory: ClusterMemory?, save: @escaping @Sendable ([UInt8]) throws -> Void) {
        var denials = saved
        denials.pass(to: owner, isDatabaseNew: memory?.mark == .never)
        denials.identity = memory?.identity ?? denials.identity
        initial = Facts(keys: owner.keys, identity: denials.identity, reports: denials.reports)
        self.save = save
        state = Mutex(State(denials: denials, saved: saved))
        published.withLock { [denials] in $0.missing = denials.records.missing(from: []) }
    }

    /// The identity with which the node starts.
    package var identity: ClusterIdentity? { initial.identity }

    var status: Status { published.withLock { $0 } }

    /// Takes the denials that the database has gained.
    ///
    /// - Returns: those that it lacks. Every reader of cluster records must get them too.
    package func review(_ store: Store) throws(StoreError) -> [ClusterRecord] {
        var cursor = state.withLock { $0.cursor }
        let hasChanged = try cursor.next(in: store) != nil
        state.withLock { [cursor] in $0.cursor = cursor }
        if hasChanged { learn(unstored: []) }
        return status.missing
    }

    /// Takes the denials in chunks that the store has failed to merge, as on a full disk.
    package func take(unmerged chunks: [Chunk]) {
        let records = chunks.flatMap(DenialRecords.records)
        if !records.isEmpty { learn(unstored: records) }
    }

    /// Also repeats a save that has failed.
    func take(_ facts: Facts) {
        state.withLock { state in
            state.denials.owner?.keys = facts.keys
            state.denials.identity = facts.identity
            state.denials.reports = facts.reports
        }
        saveChanges()
    }

    /// Writes the missing denials into the database, from where they reach the hosts that never had them. Each kind has a transaction of
    /// its own, so that a full one does not stop the others.
    ///
    /// - Returns: the chunks of the first transaction that has changed something.
    func reinstate(in store: Store) throws(StoreError) -> [Chunk] {
        let missing = try review(store)
        for kind in DenialRecords.kinds {
            let changes = missing.filter { $0.kind == kind }.map(ClusterRecordChange.put)
            if !changes.isEmpty, let chunks = try? store.changeClusterRecords(changes).chunks, !chunks.isEmpty { return chunks }
        }
        return []
    }

    private func learn(unstored: [ClusterRecord]) {
        let missing = state.withLock { state in
            let stored = state.cursor.records
            state.denials.records.learn(stored: stored, unstored: unstored)
            return state.denials.records.missing(from: stored)
        }
        published.withLock { $0.missing = missing }
        saveChanges()
    }

    private func saveChanges() {
        let failure = state.withLock { state -> String? in
            guard state.denials != state.saved, !(state.denials.isEmpty && state.saved.isEmpty) else { return nil }
            do { try save(state.denials.bytes) } catch { return "\(error)" }
            state.saved = state.denials
            return nil
        }
        published.withLock { $0.failure = failure }
    }
}

extension [ClusterRecord] {
    /// These records with the missing denials of the same kinds, in the order of the kinds and of their keys.
    package func adding(_ missing: [ClusterRecord], of kinds: [ClusterRecord.Kind]) -> [ClusterRecord] {
        guard !missing.isEmpty else { return self }
        let all = self + missing
        return kinds.flatMap { kind in all.filter { $0.kind == kind }.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) } }
    }
}
