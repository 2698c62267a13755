import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaRuntime

/// Divides the agent's memory among its caches and queues. Configured values win; the rest are fractions of the available memory.
struct MemoryBudget: Hashable, Sendable {
    let available: AvailableMemory
    /// `db.cache_size_kib`.
    let cacheKiB: Int
    /// `perf.memory_mb`, in bytes.
    let requestBytes: Int
    /// SQLite's share, for all statements together.
    var queryBytes: Int { requestBytes / 2 }
    /// The limit for the keys and values that one transaction changes.
    var changeBytes: Int { requestBytes }
    /// The limit for all request bodies in memory. An explicitly raised `api.max_body_bytes` raises it too.
    let bodiesBytes: Int
    /// The page cache of each read connection.
    let readerCacheKiB: Int
    /// The limit for subscription results.
    let resultBytes: Int
    /// The limit for changes queued for subscriptions, and for remote changes queued for the store.
    let waitingBytes: Int
    /// The limit for values of the key-value store in memory.
    var keyValueBytes: Int { min(64 << 20, available.bytes / 16) }
    /// The limit for response bytes queued for one slow client.
    let answerBytes: Int
    /// Set if the configured values exceed the available memory.
    let warning: String?

    init(_ configuration: AgentConfiguration, _ found: AvailableMemory = .find()) {
        var available = found
        if let given = configuration.availableBytes, given < found.bytes {
            available = AvailableMemory(bytes: given, source: "perf.available_mb")
        }
        self.available = available
        let all = available.bytes
        cacheKiB = configuration.database.cacheKiB ?? min(1 << 20, (all / 8) >> 10)
        requestBytes = configuration.requestBytes ?? min(256 << 20, max(16 << 20, all / 4))
        let isRaised = configuration.api.maximumBodyBytes > AgentConfiguration.API.defaultBodyBytes
        bodiesBytes = max(requestBytes / 4, isRaised ? configuration.api.maximumBodyBytes : 0)
        // 64 read connections together get an eighth of the memory, and so do 1,024 slow clients.
        readerCacheKiB = min(16 << 10, max(256, (all / 512) >> 10))
        answerBytes = min(256 << 10, max(16 << 10, all / 8_192))
        resultBytes = min(1 << 30, all / 16)
        waitingBytes = min(64 << 20, all / 16)
        let given = (configuration.database.cacheKiB ?? 0) << 10 + (configuration.requestBytes ?? 0)
        warning =
            given > all / 4 * 3
            ? "db.cache_size_kib and perf.memory_mb allow \(given >> 20) MiB, but \(available.source) has only \(all >> 20) MiB: "
                + "the agent may be killed for lack of memory once the database grows. Lower these keys, or remove them" : nil
    }

    func bounding(_ limits: Limits) -> Limits {
        var limits = limits
        limits.pendingBytes = min(limits.pendingBytes, waitingBytes)
        limits.cachedBytes = min(limits.cachedBytes, waitingBytes / 2)
        limits.offeredBytes = min(limits.offeredBytes, waitingBytes)
        limits.heldBytes = min(limits.heldBytes, waitingBytes)
        return limits
    }
}

extension RuntimeConfiguration {
    mutating func apply(_ memory: MemoryBudget) {
        store.cacheKiB = memory.cacheKiB
        store.readerCacheKiB = memory.readerCacheKiB
        subscriptions.resultBytes = memory.resultBytes
        pendingChangeBytes = memory.waitingBytes
        limits = memory.bounding(limits)
        // The largest valid message must always fit.
        quic.queuedBytes = min(quic.queuedBytes, max(memory.waitingBytes, limits.messageBytes + 1 << 20))
        quic.allQueuedBytes = min(quic.allQueuedBytes, max(2 * memory.waitingBytes, quic.queuedBytes))
        quic.assemblyBytes = min(quic.assemblyBytes, max(memory.waitingBytes, limits.messageBytes))
        quic.allAssemblyBytes = min(quic.allAssemblyBytes, max(2 * memory.waitingBytes, quic.assemblyBytes))
    }
}
