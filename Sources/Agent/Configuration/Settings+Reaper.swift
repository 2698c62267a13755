import PatinaStore

extension Settings {
    static let reaper: [Setting] = [
        Setting(
            "reaper.tables", "{ sessions = { retention = \"7d\", match_filter = \"id LIKE 'tmp-%'\" } }", fallback: "none",
            "the tables that forget deletions, the same on all nodes. `retention`: after how long, as a number with `s`, `m`, `h`, `d`, "
                + "`w` or `y`; no node may be cut off for more than half of it ([tombstones.md](tombstones.md)). `match_filter`: an SQL "
                + "condition over the primary key; deletions of other keys are remembered for ever"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.database.store.tombstoneRules = try ReaperTables(reader, key).rules(warnings: &new.warnings)
        },
        Setting(
            "reaper.check_interval", "3600", "seconds from one search for old deletions to the next"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let seconds = try reader.integer(key, nearestIn: 1...31_536_000, &new.warnings) else { return }
            new.database.maintenance.tombstoneInterval = .seconds(seconds)
        },
        Setting(
            "reaper.row_limit", "500", fallback: "all (Corrosion: 500)", "deletions that one search forgets of each table"
        ) { (reader, key, new) throws(ConfigurationError) in
            new.database.store.tombstonesPerPass = try reader.integer(key, in: 0...Int64.max).map { Int($0) }
        },
        Setting(
            "reaper.check_orphaned_pks", "false", "whatever it says, no key is left behind: key and deletion are one record here"
        ) { (reader, key, _) throws(ConfigurationError) in _ = try reader.boolean(key) },
    ]
}

/// `[reaper.tables.NAME]`, for all names.
struct ReaperTables {
    private static let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800, "y": 31_536_000]
    /// Seconds. A century is as good as any longer time.
    private static let retentions: ClosedRange<Int64> = 1...3_153_600_000
    /// Seconds below which a short outage is too long already.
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
                guard let text = value.asText else { throw reader.invalid("\(key).\(entry.key).\(name)", value, "a text in quotes") }
                return text
            }
            // The environment knows no capitals, and must not take the filter from the file's table.
            let former = tables.firstIndex { $0.name.lowercased() == entry.key.lowercased() }.map { tables.remove(at: $0) }
            tables.append(
                (former?.name ?? entry.key, try text("retention") ?? former?.retention, try text("match_filter") ?? former?.filter))
        }
    }

    /// None when one retention is not understood. So it is with Corrosion, and what was not forgotten there is not here.
    func rules(warnings: inout [String]) -> [TombstoneRule] {
        var rules: [TombstoneRule] = []
        var advice: [String] = []
        for (name, retention, filter) in tables {
            guard let retention, let seconds = Self.seconds(retention) else {
                warnings.append(
                    "[reaper] forgets nothing: \(key).\(name).retention is \(retention.map { "\"\($0)\"" } ?? "missing"), but must be a "
                        + "whole number with s, m, h, d, w or y, such as \"7d\"")
                return []
            }
            if seconds < Self.advisedRetention {
                advice.append(
                    "\(key).\(name).retention is \"\(retention)\": a node that is cut off for more than half of that may keep deleted "
                        + "rows, and have its writes refused; take an hour or more")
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
