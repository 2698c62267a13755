import PatinaHost

/// The configuration keys for the thresholds of health problems.
extension Settings {
    static let health: [Setting] = [
        Setting(
            "troubles.certificate_days", ours: true, "14", "report a certificate that expires within this many days, 0 to 3650"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let days = try reader.duration(key, in: 0...3_650, unit: .days) { new.certificateDays = Int(days) }
        },
        Setting(
            "troubles.disk_free_mb", ours: true, "256", "report a disk with less free space than this, 0 to 16777216"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 0...16_777_216) { new.healthSettings.freeBytes = UInt64(megabytes) << 20 }
        },
        Setting(
            "troubles.disk_full_hours", ours: true, "6",
            "report a disk that will be full within this many hours at the last hour's rate, 0 to 8760; 0 disables the check"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let hours = try reader.duration(key, in: 0...8_760, unit: .hours) { new.healthSettings.diskNotice = .seconds(hours * 3_600) }
        },
        time("clock_secs", 2, "that a clock may jump, or be ahead of this host's clock") { $0.clock = $1 },
        time("behind_secs", 60, "that this host may lag behind the writes that it knows of") { $0.behind = $1 },
        time("subscriber_secs", 60, "that a subscriber may read nothing, or keep falling behind") { $0.subscriber = $1 },
        time("table_growth_secs", 86_400, "that a large table may grow continuously") { $0.tableGrowth = $1 },
        Setting(
            "troubles.table_rows", ours: true, "1000000", "the number of rows from which a table counts as large"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let rows = try reader.integer(key, in: 1...Int64.max) { new.healthSettings.tableRows = UInt64(rows) }
        },
        Setting(
            "troubles.growing_tables", ours: true, "[]", "tables that are expected to grow, and are never reported"
        ) { (reader, key, new) throws(ConfigurationError) in new.healthSettings.growingTables = try reader.strings(key) ?? [] },
        time("remember_secs", 600, "for which a clock jump, a write from the future or a repaired row stays reported") { $0.memory = $1 },
    ]

    private static func time(
        _ name: String, _ usual: Int, _ meaning: String, _ set: @escaping @Sendable (inout HealthSettings, Duration) -> Void
    ) -> Setting {
        Setting(
            "troubles.\(name)", ours: true, "\(usual)", "seconds \(meaning), 1 to 31536000"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 1...31_536_000) { set(&new.healthSettings, .seconds(seconds)) }
        }
    }
}
