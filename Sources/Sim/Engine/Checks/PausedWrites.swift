import PatinaProtocol

/// Which versions no other node may merge at present, by what the operator and the clients did: no store is asked.
///
/// Not looked at: what was written before the pause had had its time to spread, and what comes of the versions after it.
struct PausedWrites {
    private struct Pause {
        let table: String
        let from: Instant
        var versions: Set<ActorVersion> = []
    }

    private var pauses: [Pause] = []

    var isEmpty: Bool { pauses.isEmpty }

    /// - Parameter from: what is written from then on must wait.
    mutating func begin(_ table: String, from: Instant) { pauses.append(Pause(table: table, from: from)) }

    mutating func end(_ table: String) { pauses.removeAll { $0.table == table } }

    mutating func committed(_ version: ActorVersion, tables: [String], at now: Instant) {
        for index in pauses.indices where pauses[index].from <= now && tables.contains(pauses[index].table) {
            pauses[index].versions.insert(version)
        }
    }

    func holds(_ version: ActorVersion) -> Bool { pauses.contains { $0.versions.contains(version) } }
}
