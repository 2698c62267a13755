/// The configuration keys of sync, the anti-entropy protocol.
extension Settings {
    /// The sync keys of `[perf]`.
    static let syncPauses: [Setting] = [
        Setting(
            "perf.min_sync_backoff", "1", "the interval between anti-entropy rounds while nodes differ, in seconds, 1 to 86400"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.duration(key, nearestIn: 1...86_400, &new.warnings) else { return }
            new.gossip.sync.minimumInterval = .seconds(seconds)
        },
        Setting(
            "perf.max_sync_backoff", "12", fallback: "`12` (Corrosion: 15)",
            "the interval that this grows to while nodes agree; at least `min_sync_backoff`. Each interval gets up to 25 % of random jitter"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.duration(key, nearestIn: 1...86_400, &new.warnings) else { return }
            new.gossip.sync.maximumInterval = .seconds(seconds)
        },
        Setting(
            "perf.partial_retry_backoff", "60", fallback: "`60` (Corrosion: never)",
            "the delay before a failed merge of buffered versions is retried, in seconds; 0 and values above 60 are treated as 60"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.duration(key, in: 0...Int64.max), seconds > 0 else { return }
            new.database.maintenance.retryInterval = .seconds(seconds)
        },
    ]
}
