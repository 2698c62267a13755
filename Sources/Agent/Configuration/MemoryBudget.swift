import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaRuntime

/// What an agent takes of the memory that it may use: as configured, and for the rest as much as fits beside each other.
struct MemoryBudget: Hashable, Sendable {
    let available: AvailableMemory
    /// `db.cache_size_kib`.
    let cacheKiB: Int
    /// `perf.memory_mb`, in bytes.
    let requestBytes: Int
    /// What SQLite may take of it for all statements together.
    var queryBytes: Int { requestBytes / 2 }
    /// What one transaction may change of it, in keys and values.
    var changeBytes: Int { requestBytes }
    /// Bytes of request bodies that may be there at once. Whoever raises `api.max_body_bytes` means it.
    let bodiesBytes: Int
    /// Pages that one reading connection keeps.
    let readerCacheKiB: Int
    /// Results of followed queries.
    let resultBytes: Int
    /// Changes that wait for followed queries, and those of other nodes that wait for the store.
    let waitingBytes: Int
    /// Answers that wait for one slow client.
    let answerBytes: Int
    /// The configured values that do not fit.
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
        let isRaised = configuration.api.maximumBodyBytes > AgentConfiguration.API.usualBodyBytes
        bodiesBytes = max(requestBytes / 4, isRaised ? configuration.api.maximumBodyBytes : 0)
        // 64 connections together an eighth, 1,024 slow clients as much.
        readerCacheKiB = min(16 << 10, max(256, (all / 512) >> 10))
        answerBytes = min(256 << 10, max(16 << 10, all / 8_192))
        resultBytes = min(1 << 30, all / 16)
        waitingBytes = min(64 << 20, all / 16)
        let given = (configuration.database.cacheKiB ?? 0) << 10 + (configuration.requestBytes ?? 0)
        warning =
            given > all / 4 * 3
            ? "db.cache_size_kib and perf.memory_mb allow \(given >> 20) MiB, of \(all >> 20) MiB that \(available.source) has: the system "
                + "may end the agent once the database is large enough. Leave them out, or make them smaller" : nil
    }

    func bounding(_ limits: Limits) -> Limits {
        var limits = limits
        limits.pendingBytes = min(limits.pendingBytes, waitingBytes)
        limits.cachedBytes = min(limits.cachedBytes, waitingBytes / 2)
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
        // There is always room for the longest message that there may be.
        quic.queuedBytes = min(quic.queuedBytes, max(memory.waitingBytes, limits.messageBytes + 1 << 20))
        quic.allQueuedBytes = min(quic.allQueuedBytes, max(2 * memory.waitingBytes, quic.queuedBytes))
        quic.assemblyBytes = min(quic.assemblyBytes, max(memory.waitingBytes, limits.messageBytes))
        quic.allAssemblyBytes = min(quic.allAssemblyBytes, max(2 * memory.waitingBytes, quic.assemblyBytes))
    }
}
