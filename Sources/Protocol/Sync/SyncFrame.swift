/// What the two sides of a session say to each other; `docs/reference/wire-format.md`, "Sync".
enum SyncFrame {
    enum Kind: UInt8 {
        case greeting = 1
        case equal = 2
        case refusal = 3
        case state = 4
        case request = 5
        case chunk = 6
        case empties = 7
        case end = 8
        case rows = 9
        case sample = 10
        case sketch = 11
        case copy = 12
        case wider = 13
    }

    /// Client: who asks, and the digest of what it knows.
    case greeting(Greeting)
    /// Server: we know the same.
    case equal
    /// Server: not now.
    case refusal(Refusal)
    /// Server: a part of what it knows.
    case state(StateFrame)
    /// Client: send these.
    case request(ReadRequest)
    /// Client: send your rows in these key ranges, for an audit. On the wire this is a request for no versions, followed by the question.
    case examine(AuditQuestion)
    /// Server: a chunk that was asked for.
    case chunk(Chunk)
    /// Server: of these, which were asked for, nothing is left.
    case empties([EmptyVersions])
    /// Server: this is all for this request, but for what is listed. When something that was overwritten was left out of the answer, `news`
    /// is what the server has come to know since it told its state, or since the last such answer.
    case end(remaining: [ReadRequest.Want], news: StateFrame? = nil)

    /// Server: its rows, where they differ from what an audit has found at the client. The end of the answer follows.
    case rows(AuditAnswer)
    /// Server: we know of so many actors, and too much to tell it all; send a sketch.
    case sample(BucketSample, actors: Int)
    /// Client: what it knows, in as many cells as the sample made it think necessary; and whether it may be asked for a wider one.
    case sketch(Sketch, canWiden: Bool = false)
    /// Server: that sketch was too narrow by far; send one that is `Sketch.widening` times as wide.
    case wider
    /// Either side: about a copy of the database.
    case copy(CopyFrame)

    struct Greeting: Hashable, Sendable {
        var actor: ActorID
        var fingerprint: Fingerprint
        /// Digests of `1 << n` buckets of actors, n from 0 to 8.
        var buckets: [UInt64]
        /// A coarse one, from a client that would send a sketch.
        var sample: BucketSample?
    }

    struct Refusal: Hashable, Sendable {
        enum Reason: UInt8, Hashable, Sendable {
            case busy = 1
            case storeFailed = 2
        }
        /// Nil for a reason of a later build.
        var reason: Reason?
        var retryAfter: Duration
    }

    struct StateFrame: Hashable, Sendable {
        /// Of the server's whole ledger.
        var fingerprint: Fingerprint
        /// No further state frame follows.
        var isLast: Bool
        var state: PeerState
    }

    /// Stands before what an audit asks, behind the wanted versions of a request, of which there are none then.
    private static let auditMark: UInt8 = 0xA7
    /// Stands before the sample in a greeting.
    fileprivate static let sampleMark: UInt8 = 0x5C
    /// Stands behind a sketch whose sender may be asked for a wider one.
    private static let widenMark: UInt8 = 0x57
    /// Stands before the news in the last frame of an answer.
    private static let newsMark: UInt8 = 1

    /// Reads a frame; nil for a kind of a later build, which is skipped.
    static func read(from frame: ByteReader) throws(MalformedInput) -> SyncFrame? {
        var reader = frame
        switch Kind(rawValue: try reader.readByte()) {
        case .greeting: return .greeting(try Greeting(from: &reader))
        case .equal: return .equal
        case .refusal:
            let reason = Refusal.Reason(rawValue: try reader.readByte())
            let milliseconds = min(try reader.readVarint(), 3_600_000)
            return .refusal(Refusal(reason: reason, retryAfter: .milliseconds(Int64(milliseconds))))
        case .state: return .state(try StateFrame(from: &reader))
        case .request:
            let byteLimit = try reader.readVarint()
            let request = ReadRequest(wants: try reader.readWants(), byteLimit: Int(min(byteLimit, UInt64(Int32.max))))
            if !reader.isAtEnd, try reader.readByte() == auditMark { return .examine(try reader.readAuditQuestion()) }
            return .request(request)
        case .chunk: return .chunk(try reader.readChunk())
        case .empties:
            let count = try reader.readListCount(of: "empty ranges", least: 18)
            var empties: [EmptyVersions] = []
            empties.reserveCapacity(count)
            for _ in 0..<count {
                let actor = try reader.readActor()
                empties.append(EmptyVersions(actor: actor, versions: try reader.readVersionRange()))
            }
            return .empties(empties)
        case .end:
            let remaining = try reader.readWants()
            guard !reader.isAtEnd, try reader.readByte() == newsMark else { return .end(remaining: remaining) }
            return .end(remaining: remaining, news: try StateFrame(from: &reader))
        case .rows: return .rows(try reader.readAuditAnswer())
        case .sample:
            let actors = try reader.readCount(limit: Int(Int32.max), of: "actors of a ledger")
            return .sample(try BucketSample(fineFrom: &reader), actors: actors)
        case .sketch:
            let sketch = try Sketch(from: &reader)
            return .sketch(sketch, canWiden: (try? reader.readByte()) == widenMark)
        case .wider: return .wider
        case .copy: return try CopyFrame.read(from: &reader).map { .copy($0) }
        case nil: return nil
        }
    }

    /// Appends the frame with its length.
    func write(to writer: inout ByteWriter) {
        var body = ByteWriter()
        switch self {
        case .greeting(let greeting):
            body.write(Kind.greeting.rawValue)
            greeting.write(to: &body)
        case .equal:
            body.write(Kind.equal.rawValue)
        case .refusal(let refusal):
            body.write(Kind.refusal.rawValue)
            body.write(refusal.reason?.rawValue ?? 0)
            body.writeVarint(UInt64(max(0, refusal.retryAfter.milliseconds)))
        case .state(let frame):
            body.write(Kind.state.rawValue)
            frame.write(to: &body)
        case .request(let request):
            body.write(Kind.request.rawValue)
            body.writeVarint(UInt64(max(0, request.byteLimit)))
            body.writeWants(request.wants)
        case .examine(let question):
            body.write(Kind.request.rawValue)
            body.writeVarint(UInt64(AuditTask.answerBytes))
            body.writeWants([])
            body.write(Self.auditMark)
            body.write(question)
        case .chunk(let chunk):
            body.write(Kind.chunk.rawValue)
            body.write(chunk)
        case .empties(let empties):
            body.write(Kind.empties.rawValue)
            body.writeVarint(UInt64(empties.count))
            for versions in empties {
                body.write(versions.actor)
                body.writeVersionRange(versions.versions)
            }
        case .end(let remaining, let news):
            body.write(Kind.end.rawValue)
            body.writeWants(remaining)
            body.write(news == nil ? 0 : Self.newsMark)
            news?.write(to: &body)
        case .rows(let answer):
            body.write(Kind.rows.rawValue)
            body.write(answer)
        case .sample(let sample, let actors):
            body.write(Kind.sample.rawValue)
            body.writeVarint(UInt64(actors))
            sample.write(to: &body)
        case .sketch(let sketch, let canWiden):
            body.write(Kind.sketch.rawValue)
            sketch.write(to: &body)
            if canWiden { body.write(Self.widenMark) }
        case .wider:
            body.write(Kind.wider.rawValue)
        case .copy(let frame):
            body.write(Kind.copy.rawValue)
            frame.write(to: &body)
        }
        writer.writeBytes(body.bytes)
    }
}

extension SyncFrame.Greeting {
    fileprivate init(from reader: inout ByteReader) throws(MalformedInput) {
        actor = try reader.readActor()
        fingerprint = try reader.readFingerprint()
        let bits = try reader.readByte()
        guard bits <= VersionLedger.bucketBits else { throw MalformedInput("\(bits) bits of buckets, at most \(VersionLedger.bucketBits)") }
        buckets = []
        for _ in 0..<(1 << bits) { buckets.append(try reader.readUInt64()) }
        if !reader.isAtEnd, try reader.readByte() == SyncFrame.sampleMark { sample = try BucketSample(coarseFrom: &reader) }
    }

    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(actor)
        writer.write(fingerprint)
        writer.write(UInt8(buckets.count.trailingZeroBitCount))
        for digest in buckets { writer.write(digest) }
        guard let sample else { return }
        writer.write(SyncFrame.sampleMark)
        sample.write(to: &writer)
    }
}
