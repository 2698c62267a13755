import PatinaProtocol

/// The versions that other nodes must not merge because their table is paused. It is derived from operator and client actions alone,
/// without querying a store.
///
/// It does not cover writes made before the pause had time to spread, or what happens after the table resumes.
struct PausedWrites {
    private struct Pause {
        let table: String
        let from: Instant
        var versions: Set<ActorVersion> = []
    }

    private var pauses: [Pause] = []

    var isEmpty: Bool { pauses.isEmpty }

    /// - Parameter from: the time from which writes must be deferred.
    mutating func begin(_ table: String, from: Instant) { pauses.append(Pause(table: table, from: from)) }

    mutating func end(_ table: String) { pauses.removeAll { $0.table == table } }

    mutating func committed(_ version: ActorVersion, tables: [String], at now: Instant) {
        for index in pauses.indices where pauses[index].from <= now && tables.contains(pauses[index].table) {
            pauses[index].versions.insert(version)
        }
    }

    func holds(_ version: ActorVersion) -> Bool { pauses.contains { $0.versions.contains(version) } }
}
