/// The chunks that this node has offered and serves ranges of. They are kept apart from the other cached chunks, so that neither kind
/// evicts the other. Serving needs no state per receiver, so a slow receiver costs the others nothing.
struct OfferedChunks: Sendable {
    /// A transaction or a chunk of more bytes than this is offered. For a smaller one, the extra round trip would cost more than it saves.
    static let threshold = 128 << 10

    /// Its chunks do not expire one by one, because a slow receiver needs the oldest last.
    var cache: PayloadCache
    /// When all chunks are dropped, unless one is added or served before.
    var expiry: Instant?
    /// When a peer last pulled from one of this node's own chunks.
    var ownServedAt = Instant.zero

    init(_ limits: Limits) {
        cache = PayloadCache(chunkLimit: ChunkPulls.chunkLimit, byteLimit: limits.offeredBytes, lifetime: .seconds(86_400))
    }
}

/// Large transactions (`docs/internals/broadcast.md`). Wherever their chunks would be pushed to a member that has the feature *offers*,
/// the member gets a `ChunkOffer` instead, and pulls them at the pace of its link (`ChunkPulls`). It then handles them as if they had been
/// pushed.
extension Broadcast {
    // MARK: Offering

    /// Keeps the chunks of a large transaction, so that they are offered. Returns the number of chunks that fit; sync delivers the rest.
    mutating func keepForOffers(_ payloads: [Payload], now: Instant, into outputs: inout [Output]) -> Int {
        guard usesOffers else { return payloads.count }
        var (count, bytes) = (0, 0)
        for payload in payloads.prefix(ChunkPulls.chunkLimit) {
            bytes += payload.bytes.count
            guard bytes <= limits.offeredBytes else { break }
            _ = offered.cache.insert(payload.id, bytes: payload.bytes, hops: payload.hops, isPushed: false, now: now)
            count += 1
        }
        if count < payloads.count { outputs.append(.measure(.leftToSync(chunks: payloads.count - count))) }
        offered.expiry = now + configuration.cacheLifetime
        wake(at: now + configuration.cacheLifetime, into: &outputs)
        return count
    }

    /// The message that offers these chunks; nil if they must be pushed.
    func offer(_ ids: [ChunkID], as delivery: ChunkOffer.Delivery, ticket: Ticket? = nil) -> [UInt8]? {
        let payloads = ids.compactMap { offered.cache.payload($0) }
        guard payloads.count == ids.count else { return nil }
        let items = payloads.filter { $0.hops < configuration.hopLimit }.map {
            ChunkOffer.Item(id: $0.id, hops: $0.hops + 1, size: $0.bytes.count)
        }
        var writer = envelope.writer()
        for start in stride(from: 0, to: items.count, by: ChunkOffer.limit) {
            writer.write(offer: ChunkOffer(sender: address, delivery: delivery, items: Array(items[start...].prefix(ChunkOffer.limit))))
        }
        // The relay acknowledges the offer at once, because the transfer may take any time.
        if let ticket, case .routed(let route) = delivery { writer.write(RoutedHead(route: route, ticket: ticket, count: 0), chunks: []) }
        return writer.bytes
    }

    /// Offers the chunks to the targets that pull. Returns the other targets, or all if the chunks must be pushed.
    func offer(
        _ ids: [ChunkID], as delivery: ChunkOffer.Delivery, to targets: [Address], context: NodeContext, into outputs: inout [Output]
    ) -> [Address] {
        guard let message = offer(ids, as: delivery) else { return targets }
        var others: [Address] = []
        for target in targets {
            if let member = context.members.first(where: { $0.address == target }), context.features(of: member.actor).contains(.offers) {
                send(message, to: target, into: &outputs)
            } else {
                others.append(target)
            }
        }
        return others
    }

    /// Responds to the range requests of one message.
    mutating func serve(_ ranges: [ChunkRange], to receiver: Address, now: Instant, into outputs: inout [Output]) {
        var writer = envelope.writer()
        var space = ChunkRange.lengthLimit
        for range in ranges where range.length <= space {
            space -= range.length
            let bytes = offered.cache[range.id]?.bytes.dropFirst(range.offset).prefix(range.length) ?? []
            writer.write(range: range, bytes: bytes)
            guard !bytes.isEmpty else { continue }
            offered.expiry = now + configuration.cacheLifetime
            if range.id.actor == actor { offered.ownServedAt = now }
        }
        send(writer.bytes, to: receiver, into: &outputs)
    }

    // MARK: Pulling

    mutating func heard(offer: ChunkOffer, now: Instant, context: NodeContext, into outputs: inout [Output]) {
        var cached: [ChunkPulls.Pulled] = []
        var dropped = 0
        // The members of a small cluster all get the origin's offer. Each starts at another chunk, so that they can supply each other.
        let start = offer.delivery == .eager ? Int(mixed(actor.high ^ actor.low) >> 32) : 0
        for step in offer.items.indices {
            let item = offer.items[(start + step) % offer.items.count]
            if let payload = offered.cache.payload(item.id) ?? cache.payload(item.id) {
                guard !context.isKnown(item.id) || forwards(item.id, as: offer.delivery) else { continue }
                cached.append(ChunkPulls.Pulled(payload: payload, deliveries: [offer.delivery]))
            } else if !context.isKnown(item.id) {
                let isValid = item.size > 0 && item.size <= limits.messageBytes
                if !isValid || !pulls.offered(item, as: offer.delivery, by: offer.sender) { dropped += 1 }
            }
        }
        if dropped > 0 { outputs.append(.measure(.leftToSync(chunks: dropped))) }
        take(pulled: cached, from: offer.sender, now: now, context: context, into: &outputs)
    }

    /// Whether a chunk that is already here must be forwarded because of this delivery.
    private func forwards(_ id: ChunkID, as delivery: ChunkOffer.Delivery) -> Bool {
        switch delivery {
        case .eager: cache[id]?.isPushed == false
        case .grafted: false
        case .routed(let route): route.assignment != .none
        }
    }

    /// Requests as many ranges as the windows allow.
    ///
    /// - Parameter isSyncing: whether a chunk is left to sync.
    mutating func pull(now: Instant, context: NodeContext, isSyncing: (ChunkOffer.Item) -> Bool, into outputs: inout [Output]) {
        let messages = pulls.request(now: now) { context.isKnown($0.id) || isSyncing($0) }
        for (source, ranges) in messages { request(ranges, from: source, into: &outputs) }
        if !messages.isEmpty { wake(at: now + ChunkPulls.timeout, into: &outputs) }
    }

    /// Resumes the transfers from a peer whose connection was lost.
    func repeatRequests(to peer: Address, into outputs: inout [Output]) {
        for range in pulls.unanswered(by: peer) { request([range], from: peer, into: &outputs) }
    }

    private func request(_ ranges: [ChunkRange], from source: Address, into outputs: inout [Output]) {
        var writer = envelope.writer(capacity: 48 * ranges.count)
        for range in ranges { writer.write(pull: range, by: address) }
        send(writer.bytes, to: source, into: &outputs)
    }

    /// Delivers and forwards chunks that were offered.
    mutating func take(pulled: [ChunkPulls.Pulled], from sender: Address, now: Instant, context: NodeContext, into outputs: inout [Output])
    {
        var pushing: [Payload] = []
        var passing: [(route: ChunkRoute, payloads: [Payload])] = []
        for chunk in pulled {
            var reader = ByteReader(chunk.payload.bytes)
            guard let encoded = try? EncodedChunk(from: &reader), encoded.id == chunk.payload.id, reader.isAtEnd else {
                outputs.append(.notify(.malformed(from: sender, reason: "the pulled bytes are not the offered chunk \(chunk.payload.id)")))
                continue
            }
            _ = keepForOffers([chunk.payload], now: now, into: &outputs)
            for delivery in chunk.deliveries {
                guard case .routed(let route) = delivery else {
                    if take(encoded, hops: chunk.payload.hops, isGraft: delivery == .grafted, now: now, context: context, into: &outputs) {
                        pushing.append(chunk.payload)
                    }
                    continue
                }
                refreshMap(context)
                guard
                    take(encoded, chunk.payload, on: route, mark: route.mark, pushing: &pushing, now: now, context: context, into: &outputs)
                else { continue }
                if passing.last?.route != route { passing.append((route, [])) }
                passing[passing.count - 1].payloads.append(chunk.payload)
            }
        }
        for (route, payloads) in passing { take(route, for: payloads, now: now, context: context, into: &outputs) }
        push(pushing, from: sender, context: context, into: &outputs)
    }

    mutating func expireOffers(now: Instant, into outputs: inout [Output]) {
        if let expiry = offered.expiry, expiry <= now { offered = OfferedChunks(limits) }
        guard pulls.isActive else { return }
        let abandoned = pulls.expire(now: now)
        if abandoned > 0 { outputs.append(.measure(.leftToSync(chunks: abandoned))) }
    }
}
