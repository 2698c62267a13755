import PatinaProtocol

/// The contexts of the commit spans of recent sampled writes, by version.
struct WriteContexts {
    struct Entry {
        let context: SpanContext
        /// When this host learned of the write.
        let since: Instant
        var wasRefused = false
    }

    var entries = BoundedMap<ActorVersion, Entry>(limit: TraceLimits.writes)
    /// Once all contexts have expired, messages need not be decoded.
    private var lastExpiry = Instant.zero

    /// Returns false if the context is already known.
    mutating func insert(_ context: SpanContext, for version: ActorVersion, now: Instant) -> Bool {
        guard entries[version]?.context != context else { return false }
        entries[version] = Entry(context: context, since: now)
        lastExpiry = now + TraceLimits.contextLifetime
        return true
    }

    /// Encodes the contexts of the versions in a broadcast message, as far as they fit.
    func encoded(for message: [UInt8], now: Instant) -> [UInt8] {
        guard now < lastExpiry else { return [] }
        var writer = ByteWriter()
        var previous: ActorVersion?
        try? TraceCarrier.forEachChunk(in: message) { id in
            let version = ActorVersion(id.actor, id.version)
            guard version != previous, let entry = entries[version], now - entry.since < TraceLimits.contextLifetime else { return }
            previous = version
            let size = writer.count
            writer.writeRecord { record in
                record.write(id.actor)
                record.writeVarint(id.version)
                entry.context.write(to: &record)
            }
            if writer.count > TraceLimits.messageBytes { writer.truncate(to: size) }
        }
        return writer.bytes
    }

    /// Stores what a peer has encoded, up to the first malformed context. Returns the versions whose contexts are new.
    mutating func insert(encoded: ByteReader, now: Instant) -> [ActorVersion] {
        var reader = ByteReader(encoded.rest.prefix(TraceLimits.messageBytes))
        var inserted: [ActorVersion] = []
        while !reader.isAtEnd, var record = try? reader.readRecord(),
            let version = try? ActorVersion(record.readActor(), record.readVarint()), let context = try? SpanContext(from: &record)
        {
            if insert(context, for: version, now: now) { inserted.append(version) }
        }
        return inserted
    }
}
