/// Of two conditions of one member the one with the greater stamp is the later.
struct ConditionStamp: Hashable, Comparable, Sendable {
    var generation: UInt64
    var serial: UInt64

    static let zero = ConditionStamp(generation: 0, serial: 0)

    static func < (left: ConditionStamp, right: ConditionStamp) -> Bool {
        (left.generation, left.serial) < (right.generation, right.serial)
    }
}

/// What a member has said at one time. It names the member, because whoever comes after its death hears of it in no other way.
struct ConditionWords: Hashable, Sendable {
    /// Leaves room for fields of later builds.
    static let byteLimit = 2 * MemberCondition.byteLimit

    /// Passed on as they came.
    let bytes: [UInt8]
    let address: Address
    /// Empty where it says none.
    let host: String
    let region: String
    let condition: MemberCondition

    init(bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        guard bytes.count <= Self.byteLimit else { throw MalformedInput("a condition of \(bytes.count) bytes") }
        var reader = ByteReader(bytes)
        address = try reader.readAddress()
        host = try reader.readPlain(limit: MemberAttributes.byteLimit)
        region = try reader.readPlain(limit: MemberAttributes.byteLimit)
        condition = try MemberCondition(from: &reader)
        self.bytes = Array(bytes)
    }

    init(_ condition: MemberCondition, of member: Member) {
        var writer = ByteWriter()
        writer.write(member.record.address)
        writer.writeString(member.attributes.host ?? "")
        writer.writeString(member.attributes.region ?? "")
        condition.write(to: &writer)
        guard let words = try? ConditionWords(bytes: writer.bytes[...]) else { preconditionFailure("a node reads its own condition") }
        self = words
    }
}

/// A member's condition on its way. Times are ages, so that no two clocks have to agree.
struct ConditionItem: Hashable, Sendable {
    var actor: ActorID
    var stamp: ConditionStamp
    var age = Duration.zero
    /// Alive, down or left, as the sender sees it, and for how long it has been gone.
    var state = Member.State.alive
    var goneFor = Duration.zero
    var words: ConditionWords

    /// Bytes that it takes at most.
    var size: Int { words.bytes.count + 56 }
}

/// What nodes say to each other of conditions (`docs/reference/wire-format.md`).
///
/// A kind of message beside those of `MessageKind`, because programs switch over these. It goes to members with the feature only.
struct ConditionMessage: Hashable, Sendable {
    static let kind: UInt8 = 5
    /// Stamps, actors or conditions in one message.
    static let itemLimit = 4_096
    /// Bytes before the first item, at most.
    static let headBytes = 48

    struct Stamped: Hashable, Sendable {
        var actor: ActorID
        var stamp: ConditionStamp
    }

    enum Body: Hashable, Sendable {
        /// Along the tree.
        case news([ConditionItem])
        /// One for each bucket, of which there are 2^bits.
        case sums([UInt32])
        /// All that the sender has in these buckets.
        case stamps(bits: Int, buckets: [UInt8], [Stamped])
        case wants([ActorID])
        /// What a comparison has shown the receiver to lack.
        case repairs([ConditionItem])
        case lagQuestion
        case lags([ArrivalLag])
    }

    var sender: ActorID
    /// Where answers go.
    var address: Address
    /// Nil: of a later build.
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
        case .news(let items):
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

    /// - Parameter reader: behind the envelope.
    init(from reader: ByteReader) throws(MalformedInput) {
        var reader = reader
        sender = try reader.readActor()
        address = try reader.readAddress()
        guard address.port != 0 else { throw MalformedInput("the sender's address has no port") }
        switch try reader.readByte() {
        case 1: body = .news(try reader.readItems())
        case 2:
            var sums: [UInt32] = []
            for _ in 0..<(1 << (try reader.readBits())) { sums.append(try reader.readUInt32()) }
            body = .sums(sums)
        case 3:
            let (bits, buckets) = (try reader.readBits(), try reader.readBytes())
            guard buckets.count <= 1 << bits, buckets.allSatisfy({ Int($0) < 1 << bits }) else {
                throw MalformedInput("a bucket that there is not")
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
    fileprivate mutating func write(_ actor: ActorID, _ stamp: ConditionStamp) {
        write(actor)
        writeVarint(stamp.generation)
        writeVarint(stamp.serial)
    }

    fileprivate mutating func write(item: ConditionItem) {
        writeRecord { fields in
            fields.write(item.actor, item.stamp)
            fields.writeVarint(item.age.wholeMicroseconds / 1_000)
            fields.write(item.state.rawValue)
            fields.writeVarint(item.goneFor.wholeMicroseconds / 1_000)
            fields.writeBytes(item.words.bytes)
        }
    }
}

extension ByteReader {
    fileprivate mutating func readBits() throws(MalformedInput) -> Int {
        try readCount(limit: VersionLedger.bucketBits, of: "bits of buckets")
    }

    fileprivate mutating func readStamped() throws(MalformedInput) -> ConditionMessage.Stamped {
        let (actor, generation, serial) = (try readActor(), try readVarint(), try readVarint())
        guard max(generation, serial) <= MemberClaim.counterLimit else { throw MalformedInput("a stamp above 2^62") }
        return ConditionMessage.Stamped(actor: actor, stamp: ConditionStamp(generation: generation, serial: serial))
    }

    fileprivate mutating func readItems() throws(MalformedInput) -> [ConditionItem] {
        var items: [ConditionItem] = []
        for _ in 0..<(try readCount(limit: ConditionMessage.itemLimit, of: "conditions")) {
            var fields = try readRecord()
            let (stamped, age) = (try fields.readStamped(), try fields.readMilliseconds())
            let (state, goneFor) = (Member.State(rawValue: try fields.readByte()) ?? .alive, try fields.readMilliseconds())
            let words = try ConditionWords(bytes: try fields.readBytes())
            items.append(ConditionItem(actor: stamped.actor, stamp: stamped.stamp, age: age, state: state, goneFor: goneFor, words: words))
        }
        return items
    }
}
