import PatinaCore

/// The payloads that describe a change rather than a declaration. They are stored and replicated, so fields can only be appended.
extension SchemaPayloadWriter {
    /// The `hidden` record of a dropped table. The time is a list of one element, because a restore writes an empty list in its place.
    mutating func tableDrop(at milliseconds: Int64, latestSeen: SchemaStamp) {
        list([milliseconds]) { $0.number($1) }
        stamp(latestSeen)
    }

    /// The `hidden` record of a restored table. `SchemaHistoryEntry.Write.dropsTable` relies on this payload being constant.
    mutating func tableRestore() { list([Int64]()) { $0.number($1) } }

    /// The `removed` record of an object.
    mutating func removal(at milliseconds: Int64, seen: [SchemaStamp]) {
        number(milliseconds)
        list(seen) { $0.stamp($1) }
    }

    /// The `type` record of a column.
    mutating func typeAndCollation(of column: DeclaredColumn) {
        text(column.type)
        optional(column.collation)
    }

    /// The entry without its stamp, which precedes the payload in the record.
    mutating func historyEntry(_ entry: SchemaHistoryEntry) {
        number(entry.milliseconds)
        for half in [entry.actor.high, entry.actor.low] { word(half) }
        for field in [entry.author, entry.statement] { text(field) }
        optional(entry.table)
        list(entry.writes) { writer, write in
            writer.text(write.key.text)
            writer.bytes(write.previous?.bytes ?? [])
            writer.word(write.digest)
        }
        flag(entry.isRevertible)
        if entry.hasRewrittenRows { flag(true) }
    }
}

extension SchemaPayloadReader {
    /// Reads the stamp that `tableDrop` wrote. Throws for the payload of a restore, which has none.
    mutating func latestSeenByTableDrop() throws -> SchemaStamp {
        _ = try list { try $0.number() }
        return try stamp()
    }

    /// Reads the stamps that `removal` wrote.
    mutating func seenByRemoval() throws -> [SchemaStamp] {
        _ = try number()
        return try list { try $0.stamp() }
    }

    /// Omits writes whose keys this release does not know. Such an entry is incomplete, so it cannot be reverted.
    mutating func historyEntry(stamp: SchemaStamp) throws -> SchemaHistoryEntry {
        let (milliseconds, actor) = try (number(), ActorID(high: word(), low: word()))
        let (author, statement, table) = try (text(), text(), optional())
        let writes: [SchemaHistoryEntry.Write?] = try list { reader in
            let (key, previous, digest) = try (reader.text(), reader.bytes(), reader.word())
            return SchemaRecordKey(key).map { SchemaHistoryEntry.Write(key: $0, previous: SchemaRecordValue(previous), digest: digest) }
        }
        let isRevertible = try flag() && !writes.contains(nil)
        return SchemaHistoryEntry(
            stamp: stamp, milliseconds: milliseconds, actor: actor, author: author, statement: statement, table: table,
            writes: writes.compactMap { $0 }, isRevertible: isRevertible, hasRewrittenRows: (try? flag()) ?? false)
    }
}
