import PatinaCore

extension MemberFeatures {
    /// The member creates built-in tables on demand. Other members defer the transactions that write to any but the original ones.
    package static let builtInTables = MemberFeatures(rawValue: 1 << 14)
}

/// The replicated tables that need no schema file. A store creates one when a local transaction, a remote version or a snapshot first needs
/// it, so a cluster that does not use a feature never has its table.
package struct BuiltInTables: Sendable {
    struct Entry: Sendable {
        /// In lower case.
        let name: String
        let file: SchemaFile
        /// Releases up to 0.2.0 have the table too. They create all such tables together.
        let isOriginal: Bool
    }

    let entries: [Entry]
    /// The names as changesets spell them, by position in `entries`.
    private let spellings: [[UInt8]]

    /// Each file defines one table, with its indexes.
    ///
    /// - Parameters:
    ///   - original: the tables that releases up to 0.2.0 have too.
    ///   - later: the other tables.
    package init(original: [SchemaFile] = [], later: [SchemaFile] = []) {
        entries = (original + later).enumerated().map { place, file in
            Entry(name: folded(file.tableNames.first ?? ""), file: file, isOriginal: place < original.count)
        }
        spellings = entries.map { Array($0.name.utf8) }
    }

    package var isEmpty: Bool { entries.isEmpty }

    func entry(named name: String) -> Entry? {
        let name = folded(name)
        return entries.first { $0.name == name }
    }

    /// Calls `body` with the name of each built-in table that a chunk writes to. It does not allocate, because every merge passes here.
    func forEachTable(of chunk: Chunk, _ body: (String) -> Void) {
        chunk.body.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            guard cursor.byte() == ChangesetCodec.format, var tables = cursor.varint() else { return }
            while tables > 0, let size = cursor.varint() {
                if let place = spellings.firstIndex(where: { UInt64($0.count) == size && cursor.begins(with: $0) }) {
                    body(entries[place].name)
                }
                tables -= 1
                guard tables > 0, cursor.take(size) != nil, let columns = cursor.varint() else { return }
                for _ in 0..<columns {
                    guard let size = cursor.varint(), cursor.take(size) != nil else { return }
                }
            }
        }
    }
}
