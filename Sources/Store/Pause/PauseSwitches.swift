import PatinaCore

extension MemberFeatures {
    /// Keeps back what others write to a table that is paused.
    package static let pauses = MemberFeatures(rawValue: 1 << 4)
}

/// A database gets the table with the first pause that it hears of.
extension PauseSwitches {
    /// Can get no further column: a pause would wait for it at every earlier build.
    static let definition = """
        CREATE TABLE \(table) (name TEXT NOT NULL, id TEXT NOT NULL, since INTEGER NOT NULL DEFAULT 0, host TEXT NOT NULL DEFAULT '',
            PRIMARY KEY (name, id)) WITHOUT ROWID
        """

    /// Tables that can be paused at once: more than clusters have.
    static let limit = 4_096

    @inline(__always)
    static func isThrown(by body: [UInt8]) -> Bool { body.count > 3 && body[3] == UInt8(ascii: "_") && body.starts(with: heading) }

    /// The oldest pause of each table, in the order of their names.
    static func read(_ connection: Connection, _ catalog: Catalog) throws(StoreError) -> [TablePause] {
        guard catalog.hasPauses else { return [] }
        // SQLite takes the host from the row that has the least time.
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

/// What a node that knows of a pause adds to the chunks of the table that it writes or serves. Whoever has not heard of the pause refuses
/// them, and is brought both by sync: neither broadcast nor sync promises that the pause comes first.
enum PauseMark {
    /// Field 18 of a changeset, and its last. It has a content so that a look at the last byte rules out nearly all chunks.
    private static let field: [UInt8] = [18, 6] + Array("pause".utf8) + [lastByte]
    private static var lastByte: UInt8 { 0xF9 }

    @inline(__always)
    static func mayEnd(_ body: [UInt8]) -> Bool { body.last == lastByte }

    /// Marks the chunks that have rows of these tables.
    static func add(to chunks: inout [Chunk], of pauses: [TablePause]) {
        guard !pauses.isEmpty else { return }
        for index in chunks.indices {
            let names = tableNames(in: chunks[index].body)
            if pauses.contains(where: { names.contains($0.table) }) { chunks[index].body += field }
        }
    }

    /// False when the chunk has none.
    static func remove(from chunk: inout Chunk) -> Bool {
        guard mayEnd(chunk.body), chunk.body.suffix(field.count).elementsEqual(field) else { return false }
        // The last value of the last row may end like that, too: then the rest is no changeset.
        let rest = Array(chunk.body.dropLast(field.count))
        guard (try? ChangesetCodec.decode(rest)) != nil else { return false }
        chunk.body = rest
        return true
    }

    /// The tables of a chunk in small letters, without a look at its rows; as far as they can be read.
    static func tableNames(in body: [UInt8]) -> [String] {
        body.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            var names: [String] = []
            guard cursor.byte() == ChangesetCodec.format, let count = cursor.varint() else { return names }
            for _ in 0..<count {
                guard let size = cursor.varint(), let name = cursor.take(size), let columns = cursor.varint() else { return names }
                names.append(folded(String(decoding: bytes[name], as: UTF8.self)))
                for _ in 0..<columns {
                    guard let size = cursor.varint(), cursor.take(size) != nil else { return names }
                }
            }
            return names
        }
    }
}
