import PatinaStore

/// What a store has received and not applied. A driver reads it on the store's writer.
package struct StoreBacklog: Equatable, Sendable {
    /// The number of versions that wait for the schema, and what one of them needs. After a start, the number is known first.
    package var waitingVersions = 0
    package var waitingReason: String?
    /// The number of held values and rows, which the tables cannot store as written.
    package var heldValues = 0
    /// The number of updates that wait for their rows' inserts.
    package var waitingUpdates = 0
    /// One for each table that is paused or resuming.
    var pauses: [Symptom] = []
}

extension StoreBacklog {
    package static let empty = StoreBacklog()

    /// - Parameter paused: `Store.tableReplication()`, which takes a query; nil unless the store is pausing.
    package init(of store: Store, paused: (tables: [TableReplication], waitingVersions: Int)?) {
        self.init(
            waitingVersions: store.waitingVersions - (paused?.waitingVersions ?? 0), waitingReason: store.waitingReason,
            heldValues: store.heldValues, waitingUpdates: store.waitingUpdates)
        for table in paused?.tables ?? [] where table.state != .flowing {
            if let problem = table.problem { pauses.append(Symptom(.other, problem, about: "table \(table.name)")) }
        }
    }
}
