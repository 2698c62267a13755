/// The offered chunks that this node is pulling, and the ranges that it has requested from each source.
///
/// Each chunk comes from one source: the first of those that offered it to have space in its `DelayWindow`. A slow source therefore delays
/// only the chunks that it has begun. A chunk that its source fails to deliver is left to sync.
struct ChunkPulls: Sendable {
    /// A chunk whose ranges have all arrived.
    struct Pulled: Sendable {
        var payload: Payload
        var deliveries: [ChunkOffer.Delivery]
    }

    private struct Wanted: Sendable {
        let item: ChunkOffer.Item
        var deliveries: [ChunkOffer.Delivery] = []
        /// The sources that have offered the chunk, until one of them is chosen.
        var candidates: [Address] = []
        var source: Address?
        var parts: [(offset: Int, bytes: ArraySlice<UInt8>)] = []
        var received = 0
    }

    private struct Source: Sendable {
        let address: Address
        /// The chunks that it has offered. Another source may have taken some of them.
        var offered = Queue<ChunkID>()
        /// The part of the current chunk that has not been requested yet.
        var rest: ChunkRange?
        /// The unanswered requests, oldest first.
        var requests: [(range: ChunkRange, at: Instant)] = []
        var inFlight = 0
        var window = DelayWindow()

        var isIdle: Bool { offered.isEmpty && rest == nil && requests.isEmpty }
    }

    /// A source is dropped if it leaves a request unanswered for this long.
    static let timeout = Duration.seconds(5)
    /// The maximum number of sources, of sources and deliveries per chunk, and of chunks.
    static let sourceLimit = 64
    static let offerLimit = 4
    static let chunkLimit = 8_192
    /// The maximum total size of the chunks.
    static let byteLimit = 64 << 20

    private var wanted: [ChunkID: Wanted] = [:]
    private var bytes = 0
    /// Idle sources are kept for their windows.
    private var sources: [Source] = []
    /// The chunks that have arrived and may still be in the apply queue.
    private var landing = Queue<ChunkID>()
    /// The number of wanted and landing chunks of each version.
    private var counts: [ActorVersion: Int] = [:]
    /// The versions that have such chunks. Sync must not fetch them a second time.
    private(set) var versions: [ActorID: IntervalSet] = [:]
    /// True from the first offer until `settle` finds nothing left.
    private(set) var isActive = false

    var nextDeadline: Instant? { isActive ? sources.lazy.compactMap { $0.requests.first?.at }.min().map { $0 + Self.timeout } : nil }

    func contains(_ id: ChunkID) -> Bool { isActive && wanted[id] != nil }

    // MARK: Offers

    /// Returns false if a limit has been reached, which leaves the chunk to sync.
    mutating func offered(_ item: ChunkOffer.Item, as delivery: ChunkOffer.Delivery, by address: Address) -> Bool {
        guard let index = place(of: address), sources[index].offered.count < Self.chunkLimit else { return contains(item.id) }
        if wanted[item.id] == nil {
            guard wanted.count < Self.chunkLimit, bytes + item.size <= Self.byteLimit else { return false }
            bytes += item.size
            counts[ActorVersion(item.id.actor, item.id.version), default: 0] += 1
            versions[item.id.actor, default: IntervalSet()].insert(item.id.version)
            isActive = true
        }
        var chunk = wanted[item.id] ?? Wanted(item: item)
        if chunk.deliveries.count < Self.offerLimit, !chunk.deliveries.contains(delivery) { chunk.deliveries.append(delivery) }
        if chunk.source == nil, chunk.item.size == item.size, chunk.candidates.count < Self.offerLimit, !chunk.candidates.contains(address)
        {
            chunk.candidates.append(address)
            sources[index].offered.append(item.id)
        }
        wanted[item.id] = chunk
        return true
    }

    private mutating func place(of address: Address) -> Int? {
        if let known = sources.firstIndex(where: { $0.address == address }) { return known }
        if sources.count == Self.sourceLimit {
            guard let idle = sources.firstIndex(where: \.isIdle) else { return nil }
            sources.remove(at: idle)
        }
        sources.append(Source(address: address))
        return sources.count - 1
    }

    // MARK: Requests

    /// Fills the windows, and returns the ranges for each request message.
    ///
    /// - Parameter isCovered: whether a chunk has arrived in another way, or is about to.
    mutating func request(now: Instant, isCovered: (ChunkOffer.Item) -> Bool) -> [(source: Address, ranges: [ChunkRange])] {
        var messages: [(source: Address, ranges: [ChunkRange])] = []
        for index in sources.indices where !sources[index].isIdle {
            // Several messages per window keep the path busy while a response is being handled.
            let size = min(max(sources[index].window.bytes / 4, DelayWindow.minimum / 2), ChunkRange.lengthLimit)
            while sources[index].inFlight + size <= sources[index].window.bytes {
                var ranges: [ChunkRange] = []
                var space = size
                while space > 0, let range = nextRange(of: index, atMost: space, isCovered: isCovered) {
                    ranges.append(range)
                    space -= range.length
                    sources[index].requests.append((range, now))
                    sources[index].inFlight += range.length
                }
                guard !ranges.isEmpty else { break }
                messages.append((sources[index].address, ranges))
            }
        }
        return messages
    }

    private mutating func nextRange(of index: Int, atMost limit: Int, isCovered: (ChunkOffer.Item) -> Bool) -> ChunkRange? {
        let address = sources[index].address
        while sources[index].rest == nil, let id = sources[index].offered.popFirst() {
            guard let chunk = wanted[id], chunk.source == nil, chunk.candidates.contains(address) else { continue }
            if isCovered(chunk.item) {
                abandon(id)
            } else {
                wanted[id]?.source = address
                sources[index].rest = ChunkRange(id: id, offset: 0, length: chunk.item.size)
            }
        }
        guard let rest = sources[index].rest else { return nil }
        let length = min(rest.length, limit)
        sources[index].rest =
            length < rest.length ? ChunkRange(id: rest.id, offset: rest.offset + length, length: rest.length - length) : nil
        return ChunkRange(id: rest.id, offset: rest.offset, length: length)
    }

    /// The requests that a lost connection may have dropped. Repeating them does not extend their timeout.
    func unanswered(by address: Address) -> [ChunkRange] { sources.first { $0.address == address }?.requests.map(\.range) ?? [] }

    // MARK: Responses

    enum Arrival {
        case incomplete
        case complete(Pulled)
        /// The source no longer has the chunk.
        case failed
    }

    /// Handles a response. One that was not requested, or is a duplicate, has no effect.
    mutating func received(_ part: ArraySlice<UInt8>, of id: ChunkID, at offset: Int, now: Instant) -> Arrival {
        guard let address = wanted[id]?.source, let index = sources.firstIndex(where: { $0.address == address }),
            let place = sources[index].requests.firstIndex(where: { $0.range.offset == offset && $0.range.id == id })
        else { return .incomplete }
        guard sources[index].requests[place].range.length == part.count else {
            sources[index].requests.removeAll { $0.range.id == id }
            sources[index].inFlight = sources[index].requests.reduce(0) { $0 + $1.range.length }
            if sources[index].rest?.id == id { sources[index].rest = nil }
            abandon(id)
            return .failed
        }
        let (request, inFlight) = (sources[index].requests.remove(at: place), sources[index].inFlight)
        sources[index].window.delivered(part.count, of: inFlight, after: now - request.at)
        sources[index].inFlight -= part.count
        wanted[id]?.parts.append((offset, part))
        wanted[id]?.received += part.count
        guard let chunk = wanted[id], chunk.received == chunk.item.size else { return .incomplete }
        wanted[id] = nil
        bytes -= chunk.item.size
        landing.append(id)
        var whole: [UInt8] = []
        whole.reserveCapacity(chunk.item.size)
        for part in chunk.parts.sorted(by: { $0.offset < $1.offset }) { whole += part.bytes }
        return .complete(Pulled(payload: Payload(id: id, bytes: whole[...], hops: chunk.item.hops), deliveries: chunk.deliveries))
    }

    /// Drops the sources that have timed out, and returns the number of chunks that this leaves to sync.
    mutating func expire(now: Instant) -> Int {
        let before = wanted.count
        while let index = sources.firstIndex(where: { source in source.requests.first.map { $0.at + Self.timeout <= now } ?? false }) {
            let source = sources.remove(at: index)
            for request in source.requests { abandon(request.range.id) }
            if let rest = source.rest { abandon(rest.id) }
            for id in source.offered where wanted[id]?.source == nil {
                wanted[id]?.candidates.removeAll { $0 == source.address }
                if wanted[id]?.candidates.isEmpty == true { abandon(id) }
            }
        }
        return before - wanted.count
    }

    /// Releases the versions of the chunks that have left the apply queue.
    mutating func settle(_ applyQueue: ApplyQueue) {
        while let id = landing.first, !applyQueue.contains(id) {
            landing.popFirst()
            release(id)
        }
        isActive = !counts.isEmpty
    }

    private mutating func abandon(_ id: ChunkID) {
        guard let chunk = wanted.removeValue(forKey: id) else { return }
        bytes -= chunk.item.size
        release(id)
    }

    private mutating func release(_ id: ChunkID) {
        let version = ActorVersion(id.actor, id.version)
        let count = (counts[version] ?? 0) - 1
        counts[version] = count > 0 ? count : nil
        guard count == 0 else { return }
        versions[id.actor]?.remove(id.version...id.version)
        if versions[id.actor]?.isEmpty == true { versions[id.actor] = nil }
    }

    func checkInvariants() {
        precondition(wanted.count <= Self.chunkLimit && bytes <= Self.byteLimit, "the pulled chunks exceed their limits")
        precondition(wanted.isEmpty || sources.contains { !$0.isIdle }, "a wanted chunk must have a source")
    }
}
