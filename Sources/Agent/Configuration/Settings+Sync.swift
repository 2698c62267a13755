extension Settings {
    /// Of `[perf]`.
    static let syncPauses: [Setting] = [
        Setting(
            "perf.min_sync_backoff", "1", "seconds from one comparison with another node to the next while they differ, 1 to 86400"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.integer(key, nearestIn: 1...86_400, &new.warnings) else { return }
            new.gossip.sync.minimumInterval = .seconds(seconds)
        },
        Setting(
            "perf.max_sync_backoff", "12", fallback: "`12` (Corrosion: 15)",
            "what that pause grows to while they agree, no less than `min_sync_backoff`. Each pause is longer by up to a quarter, by chance"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.integer(key, nearestIn: 1...86_400, &new.warnings) else { return }
            new.gossip.sync.maximumInterval = .seconds(seconds)
        },
        Setting(
            "perf.partial_retry_backoff", "60", fallback: "`60` (Corrosion: never)",
            "seconds after which versions that have waited here are merged again when that failed; 0 and more than 60 work as 60"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.integer(key, in: 0...Int64.max), seconds > 0 else { return }
            new.database.maintenance.retryInterval = .seconds(seconds)
        },
    ]
}
