import PatinaAccess
import PatinaProtocol

/// Detects large tables that grow continuously.
struct TableGrowthDetector {
    /// The fraction by which a table must grow within the window to be reported. Half of it keeps the problem open.
    static let share = 0.1

    /// One for each replicated table.
    private var tables: [String: (trend: Trend, isGrowing: Bool)] = [:]

    /// - Parameter hasCaughtUp: if false, rows arrive because the node is catching up, which says nothing about the table.
    mutating func update(with present: [DatabaseStatistics.Table], hasCaughtUp: Bool, _ settings: HealthSettings, now: Instant) -> [Symptom]
    {
        let known = tables
        tables = [:]
        guard hasCaughtUp else { return [] }
        var symptoms: [Symptom] = []
        for table in present where !settings.growingTables.contains(where: { $0.lowercased() == table.name.lowercased() }) {
            var (trend, isGrowing) = known[table.name] ?? (Trend(window: settings.tableGrowth), false)
            if let rows = table.rows {
                let isPurged = Double(rows) < trend.ends.last * (1 - Self.share / 2)
                trend.add(rows, now: now)
                let ((first, last), rates) = (trend.ends, trend.rates ?? [0])
                if isGrowing {
                    isGrowing = last >= first * (1 + Self.share / 2) && rates.suffix(2).contains { $0 > 0 } && !isPurged
                } else {
                    isGrowing = rows >= settings.tableRows && last >= first * (1 + Self.share) && rates.allSatisfy { $0 > 0 }
                    // The table may have been purged since the last sample.
                    isGrowing = isGrowing && Double(rows) >= last
                }
            }
            tables[table.name] = (trend, isGrowing)
            guard isGrowing else { continue }
            let text =
                "the table \(table.name) has grown continuously for \(Symptom.words(settings.tableGrowth)), from "
                + "\(UInt64(trend.ends.first)) to \(UInt64(trend.ends.last)) rows: find its writer and delete obsolete rows, or "
                + "list it in troubles.growing_tables"
            symptoms.append(Symptom(.growingTable, text, about: table.name))
        }
        return Symptom.limited(symptoms, more: "more tables are growing")
    }
}
