import PatinaCore

/// A unit of work that can be blamed for a crash (`docs/guides/quarantine.md`). It consists of a few machine words, so recording it
/// allocates nothing and a signal handler can write it out.
package struct GuardedWork: Hashable, Sendable {
    /// The raw values are stored in files.
    package enum Kind: UInt8, Sendable {
        /// Merging one version.
        case version = 1
        /// Retrying the held values of one row, or repairing the row after an audit.
        case row
        /// A part of a merge that belongs to no single version, such as the commit of several.
        case merges
        /// Installing a peer's snapshot.
        case snapshot
        /// Rendering one text of one template.
        case template
        /// Applying one text of the schema files.
        case schema
        /// Putting one declaration of the shared schema into force in the background.
        case table
        /// Recomputing one index, or the stored generated columns of one table.
        case derived
    }

    /// The circumstances of the work. The raw values are stored in files.
    package struct Flags: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// The work ran alone, because work of its kind had crashed before.
        package static let isolated = Flags(rawValue: 1)
        /// The note is that of another thread, which may have run a query for this work.
        package static let indirect = Flags(rawValue: 2)
    }

    package static var merges: GuardedWork { GuardedWork(.merges, 0, 0, 0) }
    package static var snapshot: GuardedWork { GuardedWork(.snapshot, 0, 0, 0) }

    package let kind: Kind
    package let first: UInt64
    package let second: UInt64
    package let third: UInt64

    package init(_ kind: Kind, _ first: UInt64, _ second: UInt64, _ third: UInt64) {
        (self.kind, self.first, self.second, self.third) = (kind, first, second, third)
    }

    package init(_ actor: ActorID, version: UInt64) { self.init(.version, actor.high, actor.low, version) }

    /// A hash of table and key, and the first 16 bytes of the table's name for messages.
    init(_ kind: Kind = .row, table: String, key: [UInt8]) {
        var hasher = Fingerprint.Hasher()
        hasher.combine(table)
        hasher.combine(key)
        var name: UInt128 = 0
        for (offset, byte) in table.utf8.prefix(16).enumerated() { name |= UInt128(byte) << (8 * offset) }
        self.init(kind, hasher.finish().low, UInt64(truncatingIfNeeded: name), UInt64(name >> 64))
    }

    init(applying files: [SchemaFile]) { self.init(.schema, table: "", key: files.flatMap(\.text.utf8)) }
    init(following table: DeclaredTable) { self.init(.table, table: table.name, key: table.encoded) }
    /// - Parameter definition: the statement that creates the index, or the table with the columns.
    init(deriving definition: String, of table: String) { self.init(.derived, table: table, key: Array(definition.utf8)) }

    /// Nil unless the work is the merge of a version.
    package var version: ActorVersion? { kind == .version ? ActorVersion(ActorID(high: first, low: second), third) : nil }

    /// The first 16 bytes of the table's name; nil for work that has no table.
    package var table: String? {
        guard [.row, .table, .derived].contains(kind) else { return nil }
        let bytes = [second, third].flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
        return String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
    }

    // MARK: Notes

    /// Fills the four words of a note.
    package func write(to note: UnsafeMutablePointer<UInt64>, _ flags: Flags) {
        (note[0], note[1], note[2], note[3]) = (UInt64(kind.rawValue) | UInt64(flags.rawValue) << 8, first, second, third)
    }

    /// Nil when the words name no work.
    package static func read(note: [UInt64]) -> (work: GuardedWork, flags: Flags)? {
        guard note.count == 4, note[0] < 1 << 16, let kind = Kind(rawValue: UInt8(truncatingIfNeeded: note[0])) else { return nil }
        return (GuardedWork(kind, note[1], note[2], note[3]), Flags(rawValue: UInt8(note[0] >> 8)))
    }
}
