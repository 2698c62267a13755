extension MemberFeatures {
    /// The member applies a version with both DDL and rows, keeps the writes that a drop had not seen, and answers a `LeaseMessage`.
    package static let migrations = MemberFeatures(rawValue: 1 << 25)
    /// The member holds only the tables of a host's latest request for the migration lease.
    package static let leaseStages = MemberFeatures(rawValue: 1 << 32)
    /// The member's `db.migrations` is `"all-hosts"`, which then holds for the cluster.
    package static let migrationsNeedAllHosts = MemberFeatures(rawValue: 1 << 35)
}

/// A message between a host that migrates and a member whose writes it needs held (`docs/internals/schema.md`).
///
/// The node only carries it. The state of a lease belongs to a controller, because it involves the store's writer.
package struct LeaseMessage: Hashable, Sendable {
    package struct Request: Hashable, Sendable {
        /// The ids of the tables whose writes the member is to hold.
        @Bytewise package var tables: [String]
        /// The member's versions that the migration has seen.
        package var seen: IntervalSet
        /// The migrating host's own versions, which the member should apply before the migration.
        package var earlier: IntervalSet
        /// How long to hold the writes, unless another message follows.
        package var duration: Duration
        /// All versions that the migration has seen, if the member is also to look through those of other writers.
        package var vector: VersionSets?

        package init(tables: [String], seen: IntervalSet, earlier: IntervalSet, duration: Duration) {
            (self.tables, self.seen, self.earlier, self.duration) = (tables, seen, earlier, duration)
        }
    }

    /// The raw values are on the wire.
    package enum Answer: UInt8, Hashable, Sendable {
        /// The member's writer has not begun to hold the tables yet.
        case busy
        case granted
        /// Like `granted`, but the member has not applied all of `Request.earlier`.
        case behind
        /// It holds the tables, and has written them in versions that the migration has not seen.
        case unseenWrites
        /// It has changed the schema in such a version.
        case unseenMigration
    }

    package enum Content: Hashable, Sendable {
        case request(Request)
        case answer(Answer)
        /// The member has the lease itself, or has granted it to this other host.
        case taken(by: ActorID)
        /// The attempt has ended. The member resumes its writes once it has applied this version of the sender; 0 means at once.
        case release(version: UInt64)
    }

    /// The most ranges of versions in `Request.vector`.
    package static let vectorLimit = 32_768
    static let kind: UInt8 = 25
    private static let (tableLimit, durationLimit) = (65_536, 3_600_000)

    package var sender: ActorID
    package var receiver: ActorID
    /// Grows with each attempt of the migrating host, also across its restarts.
    package var attempt: UInt64
    package var content: Content

    package init(_ content: Content, attempt: UInt64, from sender: ActorID, to receiver: ActorID) {
        (self.content, self.attempt, self.sender, self.receiver) = (content, attempt, sender, receiver)
    }

    /// Nil for a message of a newer release.
    init?(from reader: ByteReader) throws(MalformedInput) {
        var reader = reader
        (sender, receiver, attempt) = (try reader.readActor(), try reader.readActor(), try reader.readVarint())
        switch try reader.readByte() {
        case 1:
            var tables: [String] = []
            for _ in 0..<(try reader.readCount(limit: Self.tableLimit, of: "tables")) { tables.append(try reader.readString()) }
            let (seen, earlier) = (try reader.readIntervals(), try reader.readIntervals())
            let duration = Duration.milliseconds(try reader.readCount(limit: Self.durationLimit, of: "milliseconds"))
            var request = Request(tables: tables, seen: seen, earlier: earlier, duration: duration)
            if !reader.isAtEnd { request.vector = try reader.readVersionSets(limit: Self.vectorLimit) }
            content = .request(request)
        case 2:
            guard let answer = Answer(rawValue: try reader.readByte()) else { return nil }
            content = .answer(answer)
        case 3: content = .taken(by: try reader.readActor())
        case 4: content = .release(version: try reader.readVarint())
        default: return nil
        }
    }

    /// The message without its envelope.
    var body: [UInt8] {
        var writer = ByteWriter()
        writer.write(sender)
        writer.write(receiver)
        writer.writeVarint(attempt)
        switch content {
        case .request(let request):
            writer.write(UInt8(1))
            writer.writeList(request.tables) { $0.writeString($1) }
            writer.writeIntervals(request.seen)
            writer.writeIntervals(request.earlier)
            writer.writeVarint(UInt64(clamping: request.duration.nanoseconds / 1_000_000))
            if let vector = request.vector { writer.write(vector) }
        case .answer(let answer): writer.write(contentsOf: [2, answer.rawValue])
        case .taken(let holder):
            writer.write(UInt8(3))
            writer.write(holder)
        case .release(let version):
            writer.write(UInt8(4))
            writer.writeVarint(version)
        }
        return writer.bytes
    }

    func bytes(cluster: UInt16) -> [UInt8] {
        var envelope = Envelope(cluster: cluster, kind: .membership)
        envelope.kind = Self.kind
        return envelope.wrap(body)
    }
}
