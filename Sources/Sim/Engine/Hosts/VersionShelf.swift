import PatinaProtocol
import PatinaSimScenario

/// Every version of a run, once, as its writer made it. Light stores hold places on it instead of rows.
final class VersionShelf {
    struct Version {
        let chunks: [Chunk]
        /// The rows that it wrote, as indexes of `histories`.
        let rows: [Int]
    }

    /// What one version did to the clock of one row.
    struct Write {
        /// The place of the version.
        let place: Int
        let causalLength: UInt64
        /// For each value column of the table; 0 where it wrote nothing.
        let columnVersions: [UInt64]
    }

    struct Row: Hashable {
        /// Index into `tables`.
        let table: Int
        let key: [UInt8]
    }

    let tables: [WorkloadTable]
    /// In the order in which they were written; the index is a version's place.
    @exclusivity(unchecked) private(set) var versions: [Version] = []
    /// For each actor the places of its versions 1, 2, 3…
    @exclusivity(unchecked) private var places: [ActorID: [Int]] = [:]
    private var historyOf: [Row: Int] = [:]
    private(set) var histories: [[Write]] = []
    /// So many versions were there before the run began, at every node; and their ledger.
    @exclusivity(unchecked) private(set) var preloaded = 0
    private(set) var preloadedLedger = VersionLedger()

    init(tables: [WorkloadTable]) { self.tables = tables }

    /// The places of an actor's versions; that of version 1 first.
    func places(of actor: ActorID) -> [Int] { places[actor] ?? [] }

    /// Nil for a version that nobody has written.
    func place(of id: ChunkID) -> Int? {
        guard let own = places[id.actor], id.version <= UInt64(own.count) else { return nil }
        return own[Int(id.version) - 1]
    }

    func history(of row: Row) -> [Write] { historyOf[row].map { histories[$0] } ?? [] }

    /// Takes a version that was just committed, and returns its place.
    @discardableResult
    func add(_ chunks: [Chunk]) -> Int {
        let (id, place) = (chunks[0].id, versions.count)
        precondition(id.version == UInt64(places(of: id.actor).count) + 1, "without disks the versions of an actor follow each other")
        var rows: [Int] = []
        for chunk in chunks {
            guard let changeset = try? ChangesetCodec.decode(chunk.body) else { preconditionFailure("what a store wrote can be read") }
            for change in changeset.rows {
                let named = changeset.tables[change.table]
                // No light store writes a table that no workload knows.
                guard let table = tables.firstIndex(where: { $0.name == named.name }) else { continue }
                var columnVersions = [UInt64](repeating: 0, count: tables[table].values.count)
                for cell in change.cells {
                    guard let column = tables[table].values.firstIndex(where: { $0.name == named.columns[cell.column] }) else { continue }
                    columnVersions[column] = cell.columnVersion
                }
                let row = index(of: Row(table: table, key: change.key))
                histories[row].append(Write(place: place, causalLength: change.causalLength, columnVersions: columnVersions))
                rows.append(row)
            }
        }
        versions.append(Version(chunks: chunks, rows: rows))
        places[id.actor, default: []].append(place)
        return place
    }

    private func index(of row: Row) -> Int {
        if let known = historyOf[row] { return known }
        historyOf[row] = histories.count
        histories.append([])
        return histories.count - 1
    }

    /// What is on the shelf by now is what every node begins with.
    func endPreloading() {
        preloaded = versions.count
        for id in versions.map(\.chunks[0].id).sorted() { preloadedLedger.apply(.completed(id.actor, versions: id.version...id.version)) }
    }
}
