import PatinaProtocol
import PatinaSimScenario

/// Holds one copy of every version of a run, as it was written. `LightStore`s refer to positions in it instead of storing rows.
final class SharedVersionLog {
    struct Version {
        let chunks: [Chunk]
        /// The rows that it wrote, as indexes into `histories`.
        let rows: [Int]
    }

    /// The change that one version made to the clock of one row.
    struct Write {
        /// The position of the version.
        let place: Int
        let causalLength: UInt64
        /// One entry per value column; 0 if the column was not written.
        let columnVersions: [UInt64]
    }

    struct Row: Hashable {
        /// Index into `tables`.
        let table: Int
        let key: [UInt8]
    }

    let tables: [WorkloadTable]
    /// The versions in commit order. The index is the version's position.
    @exclusivity(unchecked) private(set) var versions: [Version] = []
    /// For each actor, the positions of its versions 1, 2, 3…
    @exclusivity(unchecked) private var places: [ActorID: [Int]] = [:]
    private var historyOf: [Row: Int] = [:]
    private(set) var histories: [[Write]] = []
    /// The number of versions that every node has before the run begins, and their ledger.
    @exclusivity(unchecked) private(set) var preloaded = 0
    private(set) var preloadedLedger = VersionLedger()

    init(tables: [WorkloadTable]) { self.tables = tables }

    /// The positions of an actor's versions, starting with version 1.
    func places(of actor: ActorID) -> [Int] { places[actor] ?? [] }

    /// Returns nil for a version that was never written.
    func place(of id: ChunkID) -> Int? {
        guard let own = places[id.actor], id.version <= UInt64(own.count) else { return nil }
        return own[Int(id.version) - 1]
    }

    func history(of row: Row) -> [Write] { historyOf[row].map { histories[$0] } ?? [] }

    /// Appends a newly committed version and returns its position.
    @discardableResult
    func add(_ chunks: [Chunk]) -> Int {
        let (id, place) = (chunks[0].id, versions.count)
        precondition(id.version == UInt64(places(of: id.actor).count) + 1, "without simulated disks, an actor's versions are consecutive")
        var rows: [Int] = []
        for chunk in chunks {
            guard let changeset = try? ChangesetCodec.decode(chunk.body) else {
                preconditionFailure("a chunk written by a store must be decodable")
            }
            for change in changeset.rows {
                let named = changeset.tables[change.table]
                // Light stores write only workload tables.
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

    /// Marks all versions so far as present on every node from the start.
    func endPreloading() {
        preloaded = versions.count
        for id in versions.map(\.chunks[0].id).sorted() { preloadedLedger.apply(.completed(id.actor, versions: id.version...id.version)) }
    }
}
