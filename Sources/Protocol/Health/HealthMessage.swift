/// The version of a member's health report. Of two reports, the one with the greater stamp is newer.
struct HealthStamp: Hashable, Comparable, Sendable {
    var generation: UInt64
    var serial: UInt64

    static let zero = HealthStamp(generation: 0, serial: 0)

    static func < (left: HealthStamp, right: HealthStamp) -> Bool {
        (left.generation, left.serial) < (right.generation, right.serial)
    }
}

/// A `NodeHealth` together with the member's address, host and region, as the member encoded it. It includes the identity because a node
/// that joins after the member's death has no other way to learn it.
struct EncodedHealthReport: Hashable, Sendable {
    /// Leaves space for fields of newer releases.
    static let byteLimit = 2 * NodeHealth.byteLimit

    /// The encoding as received, which is forwarded unchanged.
    let bytes: [UInt8]
    let address: Address
    /// Empty if the member has none.
    let host: String
    let region: String
    let health: NodeHealth
    /// Only the member's keys and whether it is ephemeral. Nodes that join after its departure never see its other attributes.
    let attributes: MemberAttributes

    init(bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        guard bytes.count <= Self.byteLimit else { throw MalformedInput("a health report of \(bytes.count) bytes is too large") }
        var reader = ByteReader(bytes)
        address = try reader.readAddress()
        host = try reader.readPlain(limit: MemberAttributes.byteLimit)
        region = try reader.readPlain(limit: MemberAttributes.byteLimit)
        health = try NodeHealth(from: &reader)
        attributes = reader.isAtEnd ? MemberAttributes() : (try? MemberAttributes(bytes: reader.readBytes())) ?? MemberAttributes()
        self.bytes = Array(bytes)
    }

    init(_ health: NodeHealth, of member: Member) {
        var writer = ByteWriter()
        writer.write(member.record.address)
        writer.writeString(member.attributes.host ?? "")
        writer.writeString(member.attributes.region ?? "")
        health.write(to: &writer)
        let attributes = MemberAttributes().with(identityOf: member.attributes)
        if !attributes.isEmpty { writer.writeBytes(attributes.bytes) }
        guard let report = try? EncodedHealthReport(bytes: writer.bytes[...]) else {
            preconditionFailure("a node's own health report must be decodable")
        }
        self = report
    }
}

extension MemberAttributes {
    /// Returns the attributes with the keys of `other`, and marked as ephemeral if `other` is.
    func with(identityOf other: MemberAttributes) -> MemberAttributes {
        (other.isEphemeral ? markedEphemeral() : self).with(keyIDs: other.keyIDs)
    }
}

/// A member's health report as it is gossiped. Times are sent as ages, so the nodes' clocks need not agree.
struct HealthUpdate: Hashable, Sendable {
    var actor: ActorID
    var stamp: HealthStamp
    var age = Duration.zero
    /// The member's state according to the sender, and how long ago it departed.
    var state = Member.State.alive
    var goneFor = Duration.zero
    var report: EncodedHealthReport

    /// An upper bound on the encoded size.
    var size: Int { report.bytes.count + 56 }
}

/// A message of the health gossip protocol (`Sources/Protocol/wire-format.md`).
///
/// Its message kind is not a case of `MessageKind`, which is public and cannot gain cases. It is sent only to members that advertise the
/// feature.
struct HealthMessage: Hashable, Sendable {
    static let kind: UInt8 = 5
    /// The maximum number of stamps, actors or reports in one message.
    static let itemLimit = 4_096
    /// An upper bound on the size of the message before its first item.
    static let headBytes = 48

    struct Stamped: Hashable, Sendable {
        var actor: ActorID
        var stamp: HealthStamp
    }

    enum Body: Hashable, Sendable {
        /// New reports, sent along the tree.
        case updates([HealthUpdate])
        /// Starts a comparison: one checksum for each of 2^bits buckets.
        case sums([UInt32])
        /// The stamps of all reports that the sender has in these buckets.
        case stamps(bits: Int, buckets: [UInt8], [Stamped])
        case wants([ActorID])
        /// The reports that a comparison has shown the receiver to lack.
        case repairs([HealthUpdate])
        case lagQuestion
        case lags([ArrivalLag])
    }

    var sender: ActorID
    /// The address to reply to.
    var address: Address
    /// Nil for a kind from a newer release.
    var body: Body?

    init(from sender: ActorID, at address: Address, _ body: Body) {
        self.sender = sender
        self.address = address
        self.body = body
    }

    func bytes(cluster: UInt16) -> [UInt8] {
        var writer = Envelope(cluster: cluster, kind: .membership).writer(capacity: 64)
        writer.replace(at: Envelope.overhead - 1, with: Self.kind)
        writer.write(sender)
        writer.write(address)
        switch body {
        case .updates(let items):
            writer.write(UInt8(1))
            writer.writeList(items) { $0.write(item: $1) }
        case .sums(let sums):
            writer.write(UInt8(2))
            writer.write(UInt8(sums.count.trailingZeroBitCount))
            for sum in sums { writer.write(sum) }
        case .stamps(let bits, let buckets, let stamps):
            writer.write(UInt8(3))
            writer.write(UInt8(bits))
            writer.writeBytes(buckets)
            writer.writeList(stamps) { $0.write($1.actor, $1.stamp) }
        case .wants(let actors):
            writer.write(UInt8(4))
            writer.writeList(actors) { $0.write($1) }
        case .repairs(let items):
            writer.write(UInt8(5))
            writer.writeList(items) { $0.write(item: $1) }
        case .lagQuestion: writer.write(UInt8(6))
        case .lags(let lags):
            writer.write(UInt8(7))
            writer.write(lags: lags)
        case nil: writer.write(UInt8.max)
        }
        return writer.bytes
    }

    /// - Parameter reader: positioned after the envelope.
    init(from reader: ByteReader) throws(MalformedInput) {
        var reader = reader
        sender = try reader.readActor()
        address = try reader.readAddress()
        guard address.port != 0 else { throw MalformedInput("the sender's address has no port") }
        switch try reader.readByte() {
        case 1: body = .updates(try reader.readItems())
        case 2:
            var sums: [UInt32] = []
            for _ in 0..<(1 << (try reader.readBits())) { sums.append(try reader.readUInt32()) }
            body = .sums(sums)
        case 3:
            let (bits, buckets) = (try reader.readBits(), try reader.readBytes())
            guard buckets.count <= 1 << bits, buckets.allSatisfy({ Int($0) < 1 << bits }) else {
                throw MalformedInput("bucket index out of range")
            }
            var stamps: [Stamped] = []
            for _ in 0..<(try reader.readCount(limit: Self.itemLimit, of: "stamps")) { stamps.append(try reader.readStamped()) }
            body = .stamps(bits: bits, buckets: Array(buckets), stamps)
        case 4:
            var actors: [ActorID] = []
            for _ in 0..<(try reader.readCount(limit: Self.itemLimit, of: "actors")) { actors.append(try reader.readActor()) }
            body = .wants(actors)
        case 5: body = .repairs(try reader.readItems())
        case 6: body = .lagQuestion
        case 7: body = .lags(try reader.readLags())
        default: body = nil
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ actor: ActorID, _ stamp: HealthStamp) {
        write(actor)
        writeVarint(stamp.generation)
        writeVarint(stamp.serial)
    }

    fileprivate mutating func write(item: HealthUpdate) {
        writeRecord { fields in
            fields.write(item.actor, item.stamp)
            fields.writeVarint(item.age.wholeMicroseconds / 1_000)
            fields.write(item.state.rawValue)
            fields.writeVarint(item.goneFor.wholeMicroseconds / 1_000)
            fields.writeBytes(item.report.bytes)
        }
    }
}

extension ByteReader {
    fileprivate mutating func readBits() throws(MalformedInput) -> Int {
        try readCount(limit: VersionLedger.bucketBits, of: "bucket bits")
    }

    fileprivate mutating func readStamped() throws(MalformedInput) -> HealthMessage.Stamped {
        let (actor, generation, serial) = (try readActor(), try readVarint(), try readVarint())
        guard max(generation, serial) <= MemberClaim.counterLimit else { throw MalformedInput("a stamp above 2^62") }
        return HealthMessage.Stamped(actor: actor, stamp: HealthStamp(generation: generation, serial: serial))
    }

    fileprivate mutating func readItems() throws(MalformedInput) -> [HealthUpdate] {
        var items: [HealthUpdate] = []
        for _ in 0..<(try readCount(limit: HealthMessage.itemLimit, of: "conditions")) {
            var fields = try readRecord()
            let (stamped, age) = (try fields.readStamped(), try fields.readMilliseconds())
            let (state, goneFor) = (Member.State(rawValue: try fields.readByte()) ?? .alive, try fields.readMilliseconds())
            let report = try EncodedHealthReport(bytes: try fields.readBytes())
            items.append(HealthUpdate(actor: stamped.actor, stamp: stamped.stamp, age: age, state: state, goneFor: goneFor, report: report))
        }
        return items
    }
}
