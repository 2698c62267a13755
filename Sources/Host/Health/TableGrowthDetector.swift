import PatinaProtocol

/// Detects large tables that grow continuously.
struct TableGrowthDetector {
    /// The percentage by which a table must grow within the window to be reported. Half of it keeps the problem open.
    static let percent: Int128 = 10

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
                let isPurged = 100 * Int128(rows) < trend.ends.last * (100 - Self.percent / 2)
                trend.add(rows, now: now)
                let ((first, last), changes) = (trend.ends, trend.steps?.map(\.change) ?? [0])
                if isGrowing {
                    isGrowing = 100 * last >= first * (100 + Self.percent / 2) && changes.suffix(2).contains { $0 > 0 } && !isPurged
                } else {
                    isGrowing = rows >= settings.tableRows && 100 * last >= first * (100 + Self.percent) && changes.allSatisfy { $0 > 0 }
                    // The table may have been purged since the last sample.
                    isGrowing = isGrowing && Int128(rows) >= last
                }
            }
            tables[table.name] = (trend, isGrowing)
            guard isGrowing else { continue }
            let text =
                "the table \(table.name) has grown continuously for \(Symptom.words(settings.tableGrowth)), from "
                + "\(trend.ends.first) to \(trend.ends.last) rows: find its writer and delete obsolete rows, or "
                + "list it in troubles.growing_tables"
            symptoms.append(Symptom(.growingTable, text, about: table.name))
        }
        return Symptom.limited(symptoms, more: "more tables are growing")
    }
}
