/// A SWIM packet: the sender's identity, a body, and piggybacked claims about any members.
///
/// The same packets travel as datagrams and as reliable messages. `Sources/Protocol/wire-format.md` has the byte layout.
struct MembershipPacket: Hashable, Sendable {
    /// The identity that the sender advertises. All replies go to this address.
    var sender: MemberRecord
    var incarnation: UInt64
    /// The sender's attributes; empty if omitted.
    var attributes: ArraySlice<UInt8> = []
    /// Nil if the sender has no cluster identity, or is an older release.
    var cluster: ClusterBoundary.Tag?
    var body: Body
    var claims: [MemberClaim] = []
    /// The number of items of unknown kinds and of unreadable attributes.
    var skipped = 0

    enum Body: Hashable, Sendable {
        /// Asks the receiver to acknowledge if it is `target`.
        case ping(sequence: UInt64, target: ActorID, digest: Fingerprint)
        /// `subject` has acknowledged the ping with this number. It is the sender, or the member that the sender was asked to ping.
        case acknowledgement(sequence: UInt64, subject: ActorID, digest: Fingerprint)
        /// Asks the receiver to ping `target` on behalf of the sender, which waits for `timeout`.
        case pingRequest(sequence: UInt64, target: ActorID, address: Address, timeout: Duration)
        /// The requested ping has not been acknowledged yet. This shows the requester that its own network works.
        case negativeAcknowledgement(sequence: UInt64)
        /// Carries only the claims.
        case gossip
        /// Introduces the sender and asks for the member list.
        case announce
        /// Digests of the sender's present members and of their attributes. The receiver sends its list if they differ. Releases without
        /// attributes omit the second digest.
        case compare(Fingerprint, attributes: Fingerprint? = nil)
        /// The claims are a member list or part of one. The digest covers the attributes that the sender knows.
        case list(wantsAnswer: Bool, attributes: Fingerprint? = nil)
        /// The sender has a long list and invites the receiver to reconcile. With `isJoinStorm`, it also invites the receiver to link.
        case offer(isJoinStorm: Bool)
        /// The steps of `ListDifference`. Entries that are not alive travel as claims.
        case summary(ListDifference.Summary)
        case keys(ListDifference.Keys)
        case entries(ListDifference.Entries)
        /// A kind from a newer release.
        case unknown(UInt8)
    }

    fileprivate enum Kind: UInt8 {
        case ping = 1
        case acknowledgement = 2
        case pingRequest = 3
        case negativeAcknowledgement = 4
        case gossip = 5
        case announce = 6
        case compare = 7
        case list = 8
        case offer = 9
        case summary = 10
        case keys = 11
        case entries = 12
    }
}

// MARK: - Wire

extension MembershipPacket {
    /// An upper bound on the size of a packet without claims and attributes.
    static let headBytes = 160

    /// Writes everything except the claims, which the caller appends with `MemberClaim.write(to:)`. Empty `attributes` are omitted.
    static func write(
        sender: Member, attributes: ArraySlice<UInt8> = [], cluster: ClusterBoundary.Tag? = nil, body: Body, to writer: inout ByteWriter
    ) {
        writer.write(body.kind)
        writer.writeRecord { record in
            record.write(sender.record.actor)
            record.write(sender.record.address)
            record.writeVarint(sender.record.generation)
            record.writeVarint(sender.incarnation)
            if !attributes.isEmpty || cluster != nil { record.writeBytes(attributes) }
            cluster?.write(to: &record)
        }
        writer.writeRecord { body.write(to: &$0) }
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: MembershipPacket.headBytes)
        let member = Member(record: sender, incarnation: incarnation, state: .alive)
        MembershipPacket.write(sender: member, attributes: attributes, cluster: cluster, body: body, to: &writer)
        for claim in claims { claim.write(to: &writer) }
        return writer.bytes
    }

    init(_ bytes: ArraySlice<UInt8>) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        let kind = try reader.readByte()
        var head = try reader.readRecord()
        sender = try MemberClaim.readMember(from: &head)
        incarnation = try MemberClaim.readCounter(from: &head, of: "an incarnation")
        attributes = MemberClaim.readAttributes(from: &head, skipped: &skipped)
        cluster = ClusterBoundary.Tag(from: &head)
        var record = try reader.readRecord()
        body = try Body(kind: kind, &record)
        claims = try MemberClaim.readAll(from: &reader, skipped: &skipped)
    }
}

extension MembershipPacket.Body {
    fileprivate var kind: UInt8 {
        switch self {
        case .ping: MembershipPacket.Kind.ping.rawValue
        case .acknowledgement: MembershipPacket.Kind.acknowledgement.rawValue
        case .pingRequest: MembershipPacket.Kind.pingRequest.rawValue
        case .negativeAcknowledgement: MembershipPacket.Kind.negativeAcknowledgement.rawValue
        case .gossip: MembershipPacket.Kind.gossip.rawValue
        case .announce: MembershipPacket.Kind.announce.rawValue
        case .compare: MembershipPacket.Kind.compare.rawValue
        case .list: MembershipPacket.Kind.list.rawValue
        case .offer: MembershipPacket.Kind.offer.rawValue
        case .summary: MembershipPacket.Kind.summary.rawValue
        case .keys: MembershipPacket.Kind.keys.rawValue
        case .entries: MembershipPacket.Kind.entries.rawValue
        case .unknown(let kind): kind
        }
    }

    fileprivate func write(to writer: inout ByteWriter) {
        switch self {
        case .ping(let sequence, let actor, let digest), .acknowledgement(let sequence, let actor, let digest):
            writer.writeVarint(sequence)
            writer.write(actor)
            writer.write(digest)
        case .pingRequest(let sequence, let target, let address, let timeout):
            writer.writeVarint(sequence)
            writer.write(target)
            writer.write(address)
            writer.writeVarint(UInt64(max(0, timeout.milliseconds)))
        case .negativeAcknowledgement(let sequence):
            writer.writeVarint(sequence)
        case .gossip, .announce, .unknown:
            break
        case .compare(let view, let attributes):
            writer.write(view)
            if let attributes { writer.write(attributes) }
        case .list(let wantsAnswer, let attributes):
            writer.write(wantsAnswer ? 1 : 0 as UInt8)
            if let attributes { writer.write(attributes) }
        case .offer(let isJoinStorm): writer.write(isJoinStorm ? 1 : 0 as UInt8)
        case .summary(let summary): writer.write(summary)
        case .keys(let keys): writer.write(keys)
        case .entries(let entries): writer.write(entries)
        }
    }

    fileprivate init(kind: UInt8, _ record: inout ByteReader) throws(MalformedInput) {
        switch MembershipPacket.Kind(rawValue: kind) {
        case .ping:
            self = .ping(sequence: try record.readVarint(), target: try record.readActor(), digest: try record.readFingerprint())
        case .acknowledgement:
            self = .acknowledgement(
                sequence: try record.readVarint(), subject: try record.readActor(), digest: try record.readFingerprint())
        case .pingRequest:
            let sequence = try record.readVarint()
            let target = try record.readActor()
            let address = try MemberClaim.readAddress(from: &record)
            // An hour is far longer than any requester waits. The limit keeps time arithmetic from overflowing.
            let timeout = Duration.milliseconds(try record.readCount(limit: 3_600_000, of: "ping request timeout"))
            self = .pingRequest(sequence: sequence, target: target, address: address, timeout: timeout)
        case .negativeAcknowledgement:
            self = .negativeAcknowledgement(sequence: try record.readVarint())
        case .gossip:
            self = .gossip
        case .announce:
            self = .announce
        case .compare:
            self = .compare(try record.readFingerprint(), attributes: try? record.readFingerprint())
        case .list:
            self = .list(wantsAnswer: try record.readByte() != 0, attributes: try? record.readFingerprint())
        case .offer: self = .offer(isJoinStorm: try record.readByte() != 0)
        case .summary: self = .summary(try record.readListSummary())
        case .keys: self = .keys(try record.readListKeys())
        case .entries: self = .entries(try record.readListEntries())
        case nil:
            self = .unknown(kind)
        }
    }
}
