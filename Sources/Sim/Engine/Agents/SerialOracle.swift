import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Runs the acknowledged transactions of `MigrationGrammar` one after the other on plain SQLite.
///
/// Migrations run in the order of their commits. Every other transaction runs as early as what it has seen allows, so a migration that it
/// has not seen follows it.
struct SerialOracle {
    struct Commit {
        let transaction: MigrationGrammar.Transaction
        let version: ActorVersion
        /// The host's ledger before the transaction.
        let seen: VersionLedger

        func saw(_ other: Commit) -> Bool { seen.isComplete(other.version.actor, other.version.version) }
    }

    /// The tables of a database, without their generated keys.
    struct Content {
        /// Stands for the mark of the rows that have none.
        static let unmarked = -1

        /// Each table with its columns, in sorted order.
        private(set) var tables: [String] = []
        /// By mark.
        private var rows: [Int: [String]] = [:]

        init(tables: [(name: String, columns: [String])], query: (String) throws(StoreError) -> [[Value]]) throws(StoreError) {
            for (name, all) in tables.sorted(by: { $0.name < $1.name }) {
                let columns = all.filter { $0 != "id" && $0 != "k" }.sorted()
                self.tables.append("\(name) (\(columns.joined(separator: ", ")))")
                for row in try query("SELECT \((["k"] + columns.map(quoted)).joined(separator: ", ")) FROM \(quoted(name))") {
                    let mark = if case .integer(let mark) = row[0] { Int(mark) } else { Self.unmarked }
                    rows[mark, default: []].append("\(name) (\(row.dropFirst().map(\.readableLiteral).joined(separator: ", ")))")
                }
            }
        }

        var marks: [Int] { rows.keys.sorted() }

        /// The marks whose rows differ.
        func differences(from other: Content) -> [Int] { Set(marks + other.marks).sorted().filter { self[$0] != other[$0] } }

        subscript(mark: Int) -> [String] { rows[mark]?.sorted() ?? [] }
    }

    let content: Content
    /// Additive DDL had to run after a migration that it had not seen. Its names may mean other tables then.
    private(set) var isAmbiguous = false
    /// Another serial order, in which a migration that has failed runs before the rename of a column that it had not seen.
    private(set) var otherOrder: [Commit]?

    /// - Parameter commits: in the order in which they happened.
    init(_ commits: [Commit]) throws(StoreError) {
        // The number of migrations that precede each transaction, and the places of those with DDL.
        var (ranks, migrations, definitions) = ([Int](), [Int](), [Int]())
        for (place, commit) in commits.enumerated() {
            let kind = commit.transaction.kind
            if kind == .migration { migrations.append(place) }
            ranks.append(
                kind == .migration ? migrations.count : definitions.filter { commit.saw(commits[$0]) }.map { ranks[$0] }.max() ?? 0)
            if kind == .additive, !migrations.prefix(ranks[place]).allSatisfy({ commit.saw(commits[$0]) }) { isAmbiguous = true }
            if kind == .migration || kind == .additive { definitions.append(place) }
        }
        let database = try Connection.unguarded()
        defer { database.close() }
        try database.execute(MigrationGrammar.versionTableCreation)
        for place in commits.indices.sorted(by: { (ranks[$0], $0) < (ranks[$1], $1) }) {
            try database.execute("BEGIN")
            do throws(StoreError) {
                for statement in commits[place].transaction.plainStatements + ["COMMIT"] { try database.execute(statement) }
            } catch {
                // A migration that has run twice fails here, as it would have in one database.
                database.rollBack()
                let (failed, earlier) = (commits[place], commits[..<place])
                let unseen = earlier.filter { !failed.saw($0) }
                let missesRename = unseen.contains { $0.transaction.plainStatements.contains { $0.contains(" RENAME COLUMN ") } }
                guard otherOrder == nil, failed.transaction.kind == .migration, missesRename else { continue }
                otherOrder = earlier.filter(failed.saw) + [failed] + unseen + commits[(place + 1)...]
            }
        }
        func query(_ sql: String) throws(StoreError) -> [[Value]] {
            let statement = try database.prepareUncached(sql)
            var rows: [[Value]] = []
            while try statement.step() { rows.append((0..<statement.columnCount).map(statement.value)) }
            return rows
        }
        func texts(_ sql: String) throws(StoreError) -> [String] {
            try query(sql).compactMap { if case .text(let bytes) = $0[0] { String(decoding: bytes, as: UTF8.self) } else { nil } }
        }
        var tables: [(name: String, columns: [String])] = []
        for name in try texts("SELECT name FROM sqlite_schema WHERE type = 'table'") where name.hasPrefix(MigrationGrammar.prefix) {
            tables.append((name, try texts("SELECT name FROM pragma_table_info('\(name)')")))
        }
        content = try Content(tables: tables, query: query)
    }
}
