/// A part of a chunk that is larger than a response. The whole body is identified by its digest.
struct ChunkPart: Hashable, Sendable {
    /// The chunk's header, with the bytes of this part as its body.
    var chunk: Chunk
    var digest: Fingerprint
    /// The size of the whole body, and the position of this part in it.
    var size: Int
    var offset: Int

    static func digest(of body: [UInt8]) -> Fingerprint {
        var hasher = Fingerprint.Hasher(seed: 0x70_6172_7473)
        hasher.combine(body)
        return hasher.finish()
    }
}

/// How much of a chunk body a client already has.
struct ResumePoint: Hashable, Sendable {
    var digest: Fingerprint
    var offset: Int
}

/// The large chunks of which only the beginning has arrived. They outlive their sessions, so that a transfer resumes inside a value.
///
/// An entry is identified by the digest of the whole body. Any server that has exactly that body can continue it, and a body that has
/// changed starts a new entry, so parts of different values are never joined.
struct PartialValues: Sendable {
    private struct Entry: Sendable {
        var id: ChunkID
        let digest: Fingerprint
        let size: Int
        var bytes: [UInt8] = []
        var extendedAt: Instant
    }

    static let countLimit = 8
    /// The limit on the total size, as a multiple of `Limits.messageBytes`: one value for each of two sessions, and the postponed ones.
    static let sizeFactor = 3
    /// An entry that has not grown for this long is dropped.
    static let expiry = Duration.seconds(600)

    private let messageBytes: Int
    /// The least recently extended comes first.
    private var entries: [Entry] = []

    init(limits: Limits) { messageBytes = limits.messageBytes }

    var bytes: Int { entries.reduce(0) { $0 + $1.bytes.count } }
    var resumePoints: [ResumePoint] { entries.map { ResumePoint(digest: $0.digest, offset: $0.bytes.count) } }

    /// True if a session may leave a value unfinished to fetch others. Beyond this, values could evict each other and none would finish.
    var allowsPostponing: Bool { entries.count <= Self.countLimit / 2 && reservedBytes <= messageBytes }

    private var reservedBytes: Int { entries.reduce(0) { $0 + $1.size } }

    /// The chunks of more than `size` bytes that have grown recently.
    func growing(within time: Duration, above size: Int, now: Instant) -> [ChunkID] {
        entries.filter { now - $0.extendedAt < time && $0.size > size }.map(\.id)
    }

    /// Adds a part, and returns the chunk if it is now complete. A part that does not continue an entry is ignored.
    mutating func add(_ part: ChunkPart, now: Instant) throws(MalformedInput) -> Chunk? {
        guard part.size <= messageBytes else { throw MalformedInput("a chunk of more than \(messageBytes) bytes") }
        var entry = Entry(id: part.chunk.id, digest: part.digest, size: part.size, extendedAt: now)
        if let index = entries.firstIndex(where: { $0.digest == part.digest && $0.size == part.size }) {
            guard part.offset <= entries[index].bytes.count else { return nil }
            entry = entries.remove(at: index)
        } else {
            guard part.offset == 0 else { return nil }
            entry.bytes.reserveCapacity(part.size)
        }
        entry.bytes += part.chunk.body.dropFirst(entry.bytes.count - part.offset)
        (entry.id, entry.extendedAt) = (part.chunk.id, now)
        guard entry.bytes.count < entry.size else {
            guard ChunkPart.digest(of: entry.bytes) == entry.digest else {
                throw MalformedInput("chunk \(entry.id) does not match its digest")
            }
            return part.chunk.with(body: entry.bytes)
        }
        entries.append(entry)
        while entries.count > Self.countLimit || reservedBytes > Self.sizeFactor * messageBytes { entries.removeFirst() }
        return nil
    }

    /// Drops the entries that have expired, or whose chunks have arrived in another way.
    mutating func prune(_ ledger: VersionLedger, now: Instant) {
        if !entries.isEmpty { entries.removeAll { ledger.contains($0.id) || now - $0.extendedAt >= Self.expiry } }
    }
}
