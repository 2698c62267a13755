import PatinaCore

/// Tells a reader once that a table which it read in a snapshot has changed since. Unlike a subscription, it also reports a change that a
/// later commit undoes, because the snapshot may lie between the two.
///
/// `Sendable` is unchecked because its state is used only under the lock of its `CommitFeed`.
package final class TableWatch: @unchecked Sendable {
    private enum Phase {
        case armed
        case triggered
        /// Its tables have changed again. They are not recorded until the next snapshot, so that a resting reader costs writers nothing.
        case dormant
    }

    let changed: @Sendable () -> Void
    /// The tables of the current snapshot and, until `narrow`, of the previous one.
    private(set) var tables: BytewiseSet = []
    /// The feed's count of commits before the snapshot.
    private(set) var commits = 0
    private var read: BytewiseSet = []
    private var phase = Phase.dormant

    /// - Parameter changed: called on any thread, including the writer's, so it must be fast.
    package init(changed: @escaping @Sendable () -> Void) { self.changed = changed }

    var isRecorded: Bool { phase != .dormant }
    var recordedTables: [String] { isRecorded ? tables.sorted() : [] }

    func arm(commits: Int) { (phase, self.commits, read) = (.armed, commits, []) }

    /// Returns true if any of the tables is new.
    func add(_ names: [String]) -> Bool {
        let count = tables.count
        read.formUnion(names)
        tables.formUnion(names)
        return tables.count > count
    }

    func narrow() { tables = read }

    /// Returns true if the reader must be told.
    func trigger() -> Bool {
        guard phase == .armed else { return false }
        phase = .triggered
        return true
    }

    /// Like `trigger`, for a change of its tables.
    func take() -> Bool {
        if trigger() { return true }
        phase = .dormant
        return false
    }
}

extension CommittedChanges {
    var changedTables: [String] {
        var isChanged = [Bool](repeating: false, count: tables.count)
        for entry in entries { isChanged[entry.table] = true }
        return tables.indices.filter { isChanged[$0] }.map { tables[$0].name } + incomplete
    }
}
