import PatinaCore

extension MemberFeatures {
    /// The member defers remote changes to paused tables.
    package static let pauses = MemberFeatures(rawValue: 1 << 4)
}

/// A database creates the pause table when it sees its first pause.
extension PauseSwitches {
    /// No column can ever be added, because older releases would then defer every pause.
    static let definition = """
        CREATE TABLE \(table) (name TEXT NOT NULL, id TEXT NOT NULL, since INTEGER NOT NULL DEFAULT 0, host TEXT NOT NULL DEFAULT '',
            PRIMARY KEY (name, id)) WITHOUT ROWID
        """

    /// The most tables that can be paused at once, which exceeds any realistic schema.
    static let limit = 4_096

    /// The oldest pause of each table, in the order of their names.
    static func read(_ connection: Connection, _ catalog: Catalog) throws(StoreError) -> [TablePause] {
        guard catalog.hasPauses else { return [] }
        // With min(), SQLite takes the host from the row with the earliest time.
        let statement = try connection.statement(
            "SELECT name, min(since), host FROM \(table) WHERE name <> '\(table)' GROUP BY name ORDER BY name LIMIT \(limit)")
        defer { statement.reset() }
        var pauses: [TablePause] = []
        while try statement.step() {
            pauses.append(TablePause(table: statement.text(0), since: statement.integer(1), host: statement.text(2)))
        }
        return pauses
    }
}

/// A mark on the chunks of a paused table, added by any node that knows of the pause. A receiver that does not know of it yet refuses them,
/// and later gets both by sync. This is needed because neither broadcast nor sync guarantees that the pause arrives first.
enum PauseMark {
    /// The mark is field 18, the last of a changeset. Its fixed content lets a check of the last byte rule out nearly all chunks.
    private static let field: [UInt8] = [18, 6] + Array("pause".utf8) + [lastByte]
    private static var lastByte: UInt8 { 0xF9 }

    @inline(__always)
    static func mayEnd(_ body: [UInt8]) -> Bool { body.last == lastByte }

    /// Marks the chunks that have rows of these tables.
    static func add(to chunks: inout [Chunk], of pauses: [TablePause]) {
        guard !pauses.isEmpty else { return }
        for index in chunks.indices {
            let names = tableNames(in: chunks[index].body)
            if pauses.contains(where: { names.containsBytewise($0.table) }) { chunks[index].body += field }
        }
    }

    /// Removes the mark. Returns false when the chunk has none.
    static func remove(from chunk: inout Chunk) -> Bool {
        guard mayEnd(chunk.body), chunk.body.suffix(field.count).elementsEqual(field) else { return false }
        // The last value of a row may end with the same bytes. The rest is then not a valid changeset.
        let rest = Array(chunk.body.dropLast(field.count))
        guard (try? ChangesetCodec.decode(rest)) != nil else { return false }
        chunk.body = rest
        return true
    }

    /// The lower-case names of a chunk's tables, as far as they can be read. Its rows are not decoded.
    static func tableNames(in body: [UInt8]) -> [String] { ChunkHeader.tables(in: body).map { folded($0.name) } }
}
