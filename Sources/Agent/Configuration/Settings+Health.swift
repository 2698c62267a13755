import PatinaRuntime

extension Settings {
    static let health: [Setting] = [
        Setting(
            "troubles.certificate_days", ours: true, "14", "a certificate that ends within so many days is named, 0 to 3650"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let days = try reader.integer(key, in: 0...3_650) { new.certificateDays = Int(days) }
        },
        Setting(
            "troubles.disk_free_mb", ours: true, "256", "a disk with less room is nearly full, 0 to 16777216"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let megabytes = try reader.integer(key, in: 0...16_777_216) { new.healthSettings.freeBytes = UInt64(megabytes) << 20 }
        },
        Setting(
            "troubles.disk_full_hours", ours: true, "6",
            "a disk that will be full so soon, at the pace of the last hour, is named, 0 to 8760; 0: none is"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let hours = try reader.integer(key, in: 0...8_760) { new.healthSettings.diskNotice = .seconds(hours * 3_600) }
        },
        time("clock_secs", 2, "by which a clock may jump, or be ahead of this host's") { $0.clock = $1 },
        time("behind_secs", 60, "for which this host may lack writes that it knows of") { $0.behind = $1 },
        time("subscriber_secs", 60, "for which a listener may take no change, or fall further back") { $0.subscriber = $1 },
        time("table_growth_secs", 86_400, "for which a large table may grow without a break") { $0.tableGrowth = $1 },
        Setting(
            "troubles.table_rows", ours: true, "1000000", "a table with so many rows is large"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let rows = try reader.integer(key, in: 1...Int64.max) { new.healthSettings.tableRows = UInt64(rows) }
        },
        Setting(
            "troubles.growing_tables", ours: true, "[]", "tables that are meant to grow"
        ) { (reader, key, new) throws(ConfigurationError) in new.healthSettings.growingTables = try reader.strings(key) ?? [] },
        time("remember_secs", 600, "for which a jump of the clock, a write from the future and a mended row are named") { $0.memory = $1 },
    ]

    private static func time(
        _ name: String, _ usual: Int, _ meaning: String, _ set: @escaping @Sendable (inout HealthSettings, Duration) -> Void
    ) -> Setting {
        Setting(
            "troubles.\(name)", ours: true, "\(usual)", "seconds \(meaning), 1 to 31536000"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.integer(key, in: 1...31_536_000) { set(&new.healthSettings, .seconds(seconds)) }
        }
    }
}
