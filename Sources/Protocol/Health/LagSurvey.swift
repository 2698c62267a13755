/// The replication lag from one host or region to a member.
package struct ArrivalLag: Hashable, Sendable {
    package enum Origin: Hashable, Sendable {
        case host(ActorID)
        case region(String)
    }

    /// The maximum number of origins that a member reports.
    package static let limit = 128

    package var origin: Origin
    package var median: Duration
    package var percentile99: Duration

    package init(_ origin: Origin, median: Duration, percentile99: Duration) {
        self.origin = origin
        self.median = median
        self.percentile99 = percentile99
    }
}

/// Collects the replication lag of other members on demand. Lags change constantly and their number grows with the square of the cluster's
/// size, so they are requested only while an operator is viewing them, and are never gossiped.
struct LagSurvey: Sendable {
    /// At most this many members are asked in one round, and rounds are at least `pause` apart.
    static let askedLimit = 50
    static let pause = Duration.seconds(5)
    /// How long responses and requests are kept.
    static let lifetime = Duration.seconds(120)

    /// This node's own lags, which it sends in response.
    var own: [ArrivalLag] = []
    private var asked = SortedDictionary<ActorID, Instant>()
    private(set) var answers = SortedDictionary<ActorID, (lags: [ArrivalLag], at: Instant)>()
    /// The members of the last round that have not responded.
    private(set) var awaited: [ActorID] = []
    private(set) var lastRound: Instant?

    /// Chooses the members to ask: from each region in turn, the one that was asked longest ago.
    mutating func choose(now: Instant, context: HealthContext) -> [MemberRecord] {
        guard lastRound.map({ now - $0 >= Self.pause }) ?? true else { return [] }
        var regions = SortedDictionary<UInt64, [(asked: Int64, record: MemberRecord)]>()
        for place in context.peers {
            let member = context.members[place]
            guard member.record.actor != context.own.record.actor else { continue }
            let candidate = (asked: asked[member.record.actor]?.nanoseconds ?? .min, record: member.record)
            regions.update(context.traits[Int(member.attributes)].region, initial: []) { $0.append(candidate) }
        }
        var ranked: [(rank: Int, asked: Int64, record: MemberRecord)] = []
        for members in regions.values {
            for (rank, member) in members.sorted(by: { ($0.asked, $0.record.actor) < ($1.asked, $1.record.actor) }).enumerated() {
                ranked.append((rank, member.asked, member.record))
            }
        }
        ranked.sort { ($0.rank, $0.asked, $0.record.actor) < ($1.rank, $1.asked, $1.record.actor) }
        let chosen = ranked.prefix(Self.askedLimit).map { $0.record }
        if !chosen.isEmpty { lastRound = now }
        awaited = chosen.map(\.actor)
        for member in awaited { asked[member] = now }
        return chosen
    }

    mutating func answered(_ lags: [ArrivalLag], by member: ActorID, now: Instant) {
        guard asked[member] != nil else { return }
        awaited.removeAll { $0 == member }
        answers[member] = (lags, now)
    }

    mutating func forget(now: Instant) {
        for (member, at) in asked where now - at >= Self.lifetime { asked[member] = nil }
        for (member, answer) in answers where now - answer.at >= Self.lifetime { answers[member] = nil }
    }
}

extension ByteWriter {
    mutating func write(lags: [ArrivalLag]) {
        writeList(Array(lags.prefix(ArrivalLag.limit))) { writer, lag in
            writer.writeRecord { fields in
                fields.writeVarint(lag.median.wholeMicroseconds)
                fields.writeVarint(lag.percentile99.wholeMicroseconds)
                switch lag.origin {
                case .host(let actor):
                    fields.write(UInt8(0))
                    fields.write(actor)
                case .region(let name):
                    fields.write(UInt8(1))
                    fields.writePlain(name, limit: MemberAttributes.byteLimit)
                }
            }
        }
    }
}

extension ByteReader {
    /// Skips origin kinds from newer releases.
    mutating func readLags() throws(MalformedInput) -> [ArrivalLag] {
        var lags: [ArrivalLag] = []
        for _ in 0..<(try readCount(limit: ArrivalLag.limit, of: "lags")) {
            var fields = try readRecord()
            let (median, high) = (Int64(try fields.readClampedNumber()), Int64(try fields.readClampedNumber()))
            let origin: ArrivalLag.Origin
            switch try fields.readByte() {
            case 0: origin = .host(try fields.readActor())
            case 1: origin = .region(try fields.readPlain(limit: MemberAttributes.byteLimit))
            default: continue
            }
            lags.append(ArrivalLag(origin, median: .microseconds(median), percentile99: .microseconds(high)))
        }
        return lags
    }
}
