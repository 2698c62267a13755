/// The replicated table that says which tables are paused (`docs/guides/pause-a-table.md`).
///
/// Each pause is a row with a key of its own, and to resume is to delete those that one knows. So a pause holds whatever the node that
/// throws it has missed: with one row for a table it would lose against an older resumption that has a greater column version.
package enum PauseSwitches {
    package static let table = "__patina_pauses"

    /// How the body of a chunk begins that has rows of this table alone.
    package static let heading = [ChangesetCodec.format, 1, UInt8(table.utf8.count)] + Array(table.utf8)

    package enum Throw { case pause, resumption }

    /// What the body of a chunk does to the switches; nil when it is about other tables.
    package static func thrown(by body: [UInt8]) -> Throw? {
        guard body.starts(with: heading), let changes = try? ChangesetCodec.decode(body) else { return nil }
        return changes.rows.allSatisfy { $0.causalLength.isMultiple(of: 2) } ? .resumption : .pause
    }
}
