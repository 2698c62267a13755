/// A frame of a sync session (`Sources/Protocol/wire-format.md`, "Sync"). Each case's comment names the side that sends it.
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
        case snapshot = 12
        case wider = 13
        case keepAlive = 14
        case part = 15
        // `TraceCarrier` uses 16.
        case standing = 17
    }

    /// Client: its actor ID and the digest of its ledger.
    case greeting(Greeting)
    /// Server: the two ledgers are equal.
    case equal
    /// Server: retry later.
    case refusal(Refusal)
    /// Server: part of its state.
    case state(StateFrame)
    /// Client: requests versions.
    case request(ReadRequest)
    /// Client: send your rows in these key ranges, for an audit. On the wire this is a request for no versions, followed by the question.
    case examine(AuditQuestion)
    /// Server: a requested chunk.
    case chunk(Chunk)
    /// Server: these requested versions have no cells left.
    case empties([EmptyVersions])
    /// Server: the end of a response; `remaining` did not fit. If the response omitted overwritten cells, `updates` has the states that
    /// have changed since the server last sent them.
    case end(remaining: [ReadRequest.Want], updates: StateFrame? = nil)

    /// Server: its rows for an audit question. An `end` frame follows.
    case rows(AuditAnswer)
    /// Server: its ledger has this many actors, too many to send them all, so the client should send a sketch.
    case sample(BucketSample, actors: Int)
    /// Client: a sketch of its ledger, sized according to the sample, and whether the server may ask for a wider one.
    case sketch(Sketch, canWiden: Bool = false)
    /// Server: the sketch was far too narrow; send one that is `Sketch.widening` times as wide.
    case wider
    /// Either side: part of a snapshot transfer.
    case snapshot(SnapshotFrame)
    /// Client: a request whose response may have a chunk in parts, with the chunks that the client has begun.
    case resumingRequest(ReadRequest, [ResumePoint])
    /// Client: a response is still arriving. An older server skips this frame, and so restarts its idle timeout too.
    case keepAlive
    /// Server: a part of a chunk that is larger than the response.
    case part(ChunkPart)
    /// Server: its standing, before its first response.
    case standing(SyncStanding)

    struct Greeting: Hashable, Sendable {
        var actor: ActorID
        var fingerprint: Fingerprint
        /// Digests of `1 << n` buckets of actors, n from 0 to 8.
        var buckets: [UInt64]
        /// A coarse sample, from a client that supports sketches.
        var sample: BucketSample?
    }

    struct Refusal: Hashable, Sendable {
        enum Reason: UInt8, Hashable, Sendable {
            case busy = 1
            case storeFailed = 2
        }
        /// Nil for a reason from a newer release.
        var reason: Reason?
        var retryAfter: Duration
    }

    struct StateFrame: Hashable, Sendable {
        /// The fingerprint of the server's whole ledger.
        var fingerprint: Fingerprint
        /// No further state frame follows.
        var isLast: Bool
        var state: PeerState
    }

    /// Precedes an audit question, which follows the empty list of wants in a request.
    private static let auditMark: UInt8 = 0xA7
    /// Precedes the resume points, which follow the wants in a request.
    private static let resumeMark: UInt8 = 0x52
    /// Follows the wants of a request that selects the versions of built-in tables.
    private static let builtInMark: UInt8 = 0x42
    /// Precedes the sample in a greeting.
    fileprivate static let sampleMark: UInt8 = 0x5C
    /// Follows a sketch whose sender can provide a wider one.
    private static let widenMark: UInt8 = 0x57
    /// Precedes the updates in an `end` frame.
    private static let updatesMark: UInt8 = 1

    /// Reads a frame. Returns nil for a kind from a newer release, which is skipped.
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
            var request = ReadRequest(wants: try reader.readWants(), byteLimit: Int(min(byteLimit, UInt64(Int32.max))))
            let mark = try? reader.readByte()
            if mark == auditMark { return .examine(try reader.readAuditQuestion()) }
            request.selectsBuiltIns = mark == builtInMark
            guard mark == resumeMark else { return .request(request) }
            var points: [ResumePoint] = []
            for _ in 0..<(try reader.readListCount(of: "resume points", least: 17)) {
                let digest = try reader.readFingerprint()
                points.append(ResumePoint(digest: digest, offset: try reader.readCount(limit: Int(Int32.max), of: "resume offset")))
            }
            return .resumingRequest(request, points)
        case .keepAlive: return .keepAlive
        case .standing: return .standing(SyncStanding(rawValue: try reader.readByte()) ?? .unsynced)
        case .part:
            let (chunk, digest) = (try reader.readChunk(), try reader.readFingerprint())
            let size = try reader.readCount(limit: Int(Int32.max), of: "size of a chunk")
            let offset = try reader.readCount(limit: size, of: "offset in a chunk")
            guard !chunk.body.isEmpty, chunk.body.count <= size - offset else {
                throw MalformedInput("a part that is empty or extends beyond its chunk")
            }
            return .part(ChunkPart(chunk: chunk, digest: digest, size: size, offset: offset))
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
            guard !reader.isAtEnd, try reader.readByte() == updatesMark else { return .end(remaining: remaining) }
            return .end(remaining: remaining, updates: try StateFrame(from: &reader))
        case .rows: return .rows(try reader.readAuditAnswer())
        case .sample:
            let actors = try reader.readCount(limit: Int(Int32.max), of: "actors of a ledger")
            return .sample(try BucketSample(fineFrom: &reader), actors: actors)
        case .sketch:
            let sketch = try Sketch(from: &reader)
            return .sketch(sketch, canWiden: (try? reader.readByte()) == widenMark)
        case .wider: return .wider
        case .snapshot: return try SnapshotFrame.read(from: &reader).map { .snapshot($0) }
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
            if request.selectsBuiltIns { body.write(Self.builtInMark) }
        case .resumingRequest(let request, let points):
            body.write(Kind.request.rawValue)
            body.writeVarint(UInt64(max(0, request.byteLimit)))
            body.writeWants(request.wants)
            body.write(Self.resumeMark)
            body.writeList(points) { writer, point in
                writer.write(point.digest)
                writer.writeVarint(UInt64(point.offset))
            }
        case .keepAlive:
            body.write(Kind.keepAlive.rawValue)
        case .standing(let standing):
            body.write(Kind.standing.rawValue)
            body.write(standing.rawValue)
        case .part(let part):
            body.write(Kind.part.rawValue)
            body.write(part.chunk)
            body.write(part.digest)
            body.writeVarint(UInt64(part.size))
            body.writeVarint(UInt64(part.offset))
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
        case .end(let remaining, let updates):
            body.write(Kind.end.rawValue)
            body.writeWants(remaining)
            body.write(updates == nil ? 0 : Self.updatesMark)
            updates?.write(to: &body)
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
        case .snapshot(let frame):
            body.write(Kind.snapshot.rawValue)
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
