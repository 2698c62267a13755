extension MemberFeatures {
    /// The member follows the shared schema: its release supports it, and its configuration selects it.
    package static let sharedSchema = MemberFeatures(rawValue: 1 << 15)
}

/// The part of a health report that describes the member's schema, so that every node can show drift and the progress of a change.
///
/// Changes and tables are named by *tags*, which are 32-bit hashes of their ids.
package struct SchemaHealth: Hashable, Sendable {
    /// A table that does not have its declared form yet.
    package struct Wait: Hashable, Sendable {
        package var table: UInt32
        /// The time of the oldest change to the table that is not in force, in milliseconds since 1970.
        package var since: UInt64
        package var hasFailed: Bool
        package var reason: String

        package init(table: UInt32, since: UInt64, hasFailed: Bool, reason: String) {
            (self.table, self.since, self.hasFailed, self.reason) = (table, since, hasFailed, reason)
        }
    }

    /// The most changes and waiting tables that a report lists, and the maximum size of a reason.
    package static let changeLimit = 16
    package static let waitLimit = 3
    static let reasonBytes = 120

    /// The member's configuration selects the shared schema.
    package var isShared = false
    /// The member does not see a majority of the hosts that it expects. A host that joined it since cannot know of those hosts.
    package var lacksMajority = false
    /// A hash of the member's tables as they are now; 0 if it has none.
    package var digest: UInt64 = 0
    /// The number of changes in the member's history, and the sum of their tags.
    package var changeCount: UInt64 = 0
    package var changeSum: UInt32 = 0
    /// The tags of the newest changes, oldest first.
    package var recentChanges: [UInt32] = []
    /// The number of waiting tables, of which `waits` lists the first.
    package var waitCount: UInt64 = 0
    package var waits: [Wait] = []

    package init() {}

    package static func tag(_ id: String) -> UInt32 { UInt32(truncatingIfNeeded: hash(id) >> 16) }

    /// FNV-1a. All releases must compute the same value.
    package static func hash(_ text: String) -> UInt64 {
        text.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    }

    /// Sets the fields that describe the history, from the ids of its changes, oldest first.
    package mutating func setHistory(_ ids: [String]) {
        let tags = ids.map(Self.tag)
        (changeCount, changeSum, recentChanges) = (UInt64(tags.count), tags.reduce(0, &+), tags.suffix(Self.changeLimit))
    }

    /// For each change of a history, whether the member has received it; nil where the report does not tell.
    ///
    /// - Parameter tags: the tags of the history, oldest first.
    package func received(_ tags: [UInt32]) -> [Bool?] {
        if changeCount == UInt64(tags.count), changeSum == tags.reduce(0, &+) { return tags.map { _ in true } }
        let recent = Set(recentChanges)
        guard changeCount > UInt64(recentChanges.count) else { return tags.map { recent.contains($0) } }
        // The report lists only the newest changes. The sum of the others shows whether they are the ones that this history has.
        let start = tags.firstIndex { recent.contains($0) } ?? tags.count
        let hasOlder = tags[..<start].reduce(0, &+) == recentChanges.reduce(changeSum, &-)
        return tags.indices.map { $0 >= start ? recent.contains(tags[$0]) : hasOlder ? true : nil }
    }

    /// True if the two differ at most in the progress that a reason describes.
    func isAlike(_ other: SchemaHealth) -> Bool {
        func outline(_ health: SchemaHealth) -> SchemaHealth {
            var health = health
            for index in health.waits.indices { health.waits[index].reason.removeAll(where: \.isNumber) }
            return health
        }
        return outline(self) == outline(other)
    }

    func write(to writer: inout ByteWriter) {
        writer.writeRecord { fields in
            fields.write(UInt8((isShared ? 1 : 0) | (lacksMajority ? 2 : 0)))
            fields.write(digest)
            fields.writeVarint(changeCount)
            fields.write(changeSum)
            fields.writeList(Array(recentChanges.suffix(Self.changeLimit))) { $0.write($1) }
            fields.writeVarint(waitCount)
            fields.writeList(Array(waits.prefix(Self.waitLimit))) { list, wait in
                list.writeRecord { record in
                    record.write(wait.table)
                    record.writeVarint(wait.since)
                    record.write(UInt8(wait.hasFailed ? 1 : 0))
                    record.writePlain(wait.reason, limit: Self.reasonBytes)
                }
            }
        }
    }

    init(from reader: inout ByteReader) throws(MalformedInput) {
        var fields = try reader.readRecord()
        let state = try fields.readByte()
        (isShared, lacksMajority) = (state & 1 != 0, state & 2 != 0)
        digest = try fields.readUInt64()
        changeCount = try fields.readClampedNumber()
        changeSum = try fields.readUInt32()
        for _ in 0..<(try fields.readCount(limit: Self.changeLimit, of: "schema changes")) { recentChanges.append(try fields.readUInt32()) }
        waitCount = try fields.readClampedNumber()
        for _ in 0..<(try fields.readCount(limit: Self.waitLimit, of: "waiting tables")) {
            var record = try fields.readRecord()
            let (table, since, flags) = (try record.readUInt32(), try record.readClampedNumber(), try record.readByte())
            waits.append(Wait(table: table, since: since, hasFailed: flags & 1 == 1, reason: try record.readPlain(limit: Self.reasonBytes)))
        }
    }
}
