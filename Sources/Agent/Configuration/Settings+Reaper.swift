import PatinaStore

extension Settings {
    static let reaper: [Setting] = [
        Setting(
            "reaper.tables", "{ sessions = { retention = \"7d\", match_filter = \"id LIKE 'tmp-%'\" } }", fallback: "none",
            "the tables whose [tombstones](../internals/merging.md#tombstones) are garbage-collected; must be the same on all nodes. "
                + "`retention` is the minimum age, as a number with `s`, `m`, `h`, `d`, `w` or `y`; no node may be partitioned for "
                + "more than half of it. `match_filter` is an SQL condition on the primary key; tombstones of other keys are kept "
                + "forever"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.database.store.tombstoneRules = try ReaperTables(reader, key).rules(warnings: &new.warnings)
        },
        Setting(
            "reaper.check_interval", "3600", "the interval between garbage collection passes, in seconds"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.duration(key, nearestIn: 1...31_536_000, &new.warnings) else { return }
            new.database.maintenance.tombstoneInterval = .seconds(seconds)
        },
        Setting(
            "reaper.row_limit", "500", fallback: "all (Corrosion: 500)",
            "the maximum number of tombstones that one pass removes from each table"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.database.store.tombstonesPerPass = try reader.integer(key, in: 0...Int64.max).map { Int($0) }
        },
        Setting(
            "reaper.check_orphaned_pks", "false",
            "has no effect: Patina stores a key and its tombstone in one record, so no key is orphaned"
        ) { (reader, key, _) throws(ConfigurationError) in _ = try reader.boolean(key) },
    ]
}

/// Parses the `[reaper.tables.NAME]` sections of the configuration into tombstone retention rules.
struct ReaperTables {
    private static let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800, "y": 31_536_000]
    /// In seconds. Anything longer than a century is treated as a century.
    private static let retentions: ClosedRange<Int64> = 1...3_153_600_000
    /// Below this many seconds, even a short outage exceeds the retention.
    private static let advisedRetention: Int64 = 3_600

    private let key: String
    private(set) var tables: [(name: String, retention: String?, filter: String?)] = []

    init(_ reader: ConfigurationReader, _ key: String) throws(ConfigurationError) {
        self.key = key
        guard let value = reader.tree[KnownKeys.parts(key)] else { return }
        let allowed = "a table, such as [\(key).sessions] with retention = \"7d\""
        guard case .table(let all) = value else { throw reader.invalid(key, value, allowed) }
        for entry in all.entries {
            guard case .table(let table) = entry.value else { throw reader.invalid("\(key).\(entry.key)", entry.value, allowed) }
            func text(_ name: String) throws(ConfigurationError) -> String? {
                guard let value = table[name] else { return nil }
                guard let text = value.asText else { throw reader.invalid("\(key).\(entry.key).\(name)", value, "a quoted string") }
                return text
            }
            // Environment overrides arrive in lower case, and must not drop the filter that the file sets.
            let previous = tables.firstIndex { $0.name.lowercased() == entry.key.lowercased() }.map { tables.remove(at: $0) }
            tables.append(
                (previous?.name ?? entry.key, try text("retention") ?? previous?.retention, try text("match_filter") ?? previous?.filter))
        }
    }

    /// Returns no rules at all if any retention is invalid. Corrosion does the same, so a migration does not start removing tombstones.
    func rules(warnings: inout [String]) -> [TombstoneRule] {
        var rules: [TombstoneRule] = []
        var advice: [String] = []
        for (name, retention, filter) in tables {
            guard let retention, let seconds = Self.seconds(retention) else {
                warnings.append(
                    "[reaper] removes no tombstones: \(key).\(name).retention is "
                        + "\(retention.map { "\"\($0)\"" } ?? "missing"), but must be an integer followed by s, m, h, d, w or y, "
                        + "such as \"7d\"")
                return []
            }
            if seconds < Self.advisedRetention {
                advice.append(
                    "\(key).\(name).retention is \"\(retention)\": a node that is partitioned for more than half of that may "
                        + "keep deleted rows and have its writes rejected; use an hour or more")
            }
            rules.append(TombstoneRule(table: name, retention: .seconds(seconds), filter: filter))
        }
        warnings += advice
        return rules
    }

    private static func seconds(_ text: String) -> Int64? {
        guard let unit = text.last.flatMap({ units[$0] }), let count = UInt64(text.dropLast()) else { return nil }
        return max(retentions.lowerBound, Int64(min(count, UInt64(retentions.upperBound / unit))) * unit)
    }
}
