import PatinaProtocol
import PatinaSimEngine
import PatinaSimReport
import PatinaSimScenario
import PatinaStore

/// For `patina sim why`, finds the concurrent writes behind a violated SQL rule, and says why one beat the other. `Merge` itself decides
/// the winner.
struct MergeConflicts {
    /// What one commit did to one cell, or the deletion of the cell's row.
    struct Write {
        let step: Int
        let node: Int
        let at: Instant
        let actor: ActorID
        let version: UInt64
        /// The versions that the node had when it wrote.
        let known: VersionLedger
        /// Has one cell, in column 0, or none for a deletion.
        let change: RowChange

        var cell: CellChange? { change.cells.first }

        func isConcurrent(with other: Write) -> Bool {
            actor != other.actor && !known.isComplete(other.actor, other.version) && !other.known.isComplete(actor, version)
        }

        func beats(_ other: Write) -> Bool {
            var clock = RowClock()
            let (sites, value) = ([other.actor, actor], other.cell?.value ?? .null)
            _ = Merge.merge(into: &clock, other.change, site: 0, version: other.version, sites: sites) { _ in Value.null }
            return Merge.merge(into: &clock, change, site: 1, version: version, sites: sites) { _ in value }.changesClock
        }
    }

    private struct RowName: Hashable {
        let table: String
        let key: [UInt8]
    }

    private struct Row {
        let name: RowName
        var deletions: [Write] = []
        var columns: [(name: String, writes: [Write])] = []
    }

    /// The maximum number of conflicts in an explanation.
    static let shownMaximum = 3
    /// A greater column version is a timestamp of a table in which the latest write wins.
    private static let stampMinimum: UInt64 = 1 << 40

    private let scenario: Scenario
    /// With a shared schema, changes name their tables and columns by ID.
    private var schema: DeclaredSchema?
    /// In the order of their first write.
    private var rows: [Row] = []
    private var places: [RowName: Int] = [:]

    /// Replays the run up to its failure, and records every write.
    init(_ run: FailingRun, _ journal: RunJournal) {
        scenario = run.scenario
        let simulation = run.begin()
        var done = 0
        for commit in journal.commits where !commit.versions.isEmpty {
            simulation.advance(steps: commit.step - 1 - done)
            done = commit.step
            let (known, log) = (simulation.hosts[commit.node].ledger ?? VersionLedger(), NodeIOLog())
            simulation.ioLog = log
            simulation.advance(steps: 1)
            simulation.ioLog = nil
            for case (_, .transactionCommitted(let chunks)) in log.events {
                for chunk in chunks { record(chunk, of: commit, at: simulation.now, known: known) }
            }
        }
        if scenario.sharesSchema { schema = simulation.hosts.lazy.compactMap { try? $0.process?.store?.declaredSchema() }.first }
    }

    private mutating func record(_ chunk: Chunk, of commit: RunJournal.Commit, at time: Instant, known: VersionLedger) {
        guard let changeset = try? ChangesetCodec.decode(chunk.body) else { return }
        for change in changeset.rows {
            let table = changeset.tables[change.table]
            let name = RowName(table: table.name, key: change.key)
            let place = places[name] ?? rows.count
            if place == rows.count {
                places[name] = place
                rows.append(Row(name: name))
            }
            func write(_ cells: [CellChange]) -> Write {
                var part = change
                part.cells = cells
                // Rival insertions are decided by their cells.
                if !cells.isEmpty { part.sentinel = nil }
                return Write(
                    step: commit.step, node: commit.node, at: time, actor: chunk.id.actor, version: chunk.id.version, known: known,
                    change: part)
            }
            if change.causalLength & 1 == 0, change.sentinel != nil { rows[place].deletions.append(write([])) }
            for var cell in change.cells {
                let column = table.columns[cell.column]
                let index = rows[place].columns.firstIndex { $0.name == column } ?? rows[place].columns.count
                if index == rows[place].columns.count { rows[place].columns.append((column, [])) }
                cell.column = 0
                rows[place].columns[index].writes.append(write([cell]))
            }
        }
    }

    /// One sentence for each conflict in a row that violates the rule or that one of the steps wrote, the most relevant first.
    ///
    /// - Parameter offending: the rows that the rule returned, with each cell as `column = value`.
    func sentences(steps: [Int], rule: SQLCheck, offending: [[String]]) -> [String] {
        let query = (rule.query + " " + (rule.each ?? "")).lowercased()
        var found: [(rank: Int, text: String)] = []
        for row in rows {
            let values = ((try? PackedKey.decode(row.name.key)) ?? []).map(StepDescriber.words)
            let declared = schema?.table(id: row.name.table)
            let table = declared?.name ?? row.name.table
            let isOffending =
                query.contains(table.lowercased())
                && offending.contains { cells in values.allSatisfy { value in cells.contains { $0.hasSuffix(" = \(value)") } } }
            let keys = declared?.keyColumns.map(\.name) ?? scenario.writtenTables.first { $0.name == table }?.keys.map(\.name) ?? []
            let key = keys.count == values.count ? zip(keys, values).map { "\($0) = \($1)" } : values
            for (id, own) in row.columns {
                let column = declared?.column(id: id)?.name ?? id
                let writes = own + row.deletions
                let named = writes.filter { steps.contains($0.step) }
                guard isOffending || !named.isEmpty, let (winner, loser) = Self.conflict(among: writes, named: named) else { continue }
                let isOfRow = winner.change.causalLength != loser.change.causalLength
                let place = "\(table)\(isOfRow ? "" : ".\(column)") (\(key.joined(separator: ", ")))"
                let text = "\(place): \(Self.sentence(winner, beat: loser))"
                let rank = (isOffending ? 0 : 4) + (query.contains(column.lowercased()) ? 0 : 2) + (named.isEmpty ? 1 : 0)
                if !found.contains(where: { $0.text == text }) { found.append((rank, text)) }
            }
        }
        let best = found.map(\.rank).min()
        return found.filter { $0.rank == best }.prefix(Self.shownMaximum).map(\.text)
    }

    /// Two concurrent writes that the explanation names, or else the write that won in the end and the last one that it overrode unseen.
    private static func conflict(among writes: [Write], named: [Write]) -> (winner: Write, loser: Write)? {
        func ordered(_ one: Write, _ other: Write) -> (Write, Write)? {
            guard one.cell != nil || other.cell != nil, one.isConcurrent(with: other) else { return nil }
            return one.beats(other) ? (one, other) : (other, one)
        }
        for one in named { for other in named { if let pair = ordered(one, other) { return pair } } }
        let last = writes.dropFirst().reduce(writes[0]) { $1.beats($0) ? $1 : $0 }
        for other in writes.reversed() where other.cell?.value != last.cell?.value { if let pair = ordered(last, other) { return pair } }
        for one in named { for other in writes { if let pair = ordered(one, other) { return pair } } }
        return nil
    }

    static func sentence(_ winner: Write, beat loser: Write) -> String {
        let isOfRow = winner.change.causalLength != loser.change.causalLength
        func described(_ write: Write) -> String {
            let what = write.cell.map { isOfRow ? "write" : "value \(StepDescriber.words($0.value))" } ?? "deletion"
            return "node:\(write.node)'s \(what) (at \(Explanation.seconds(write.at)))"
        }
        let opening = "\(described(winner)) beat \(described(loser)), because "
        let lateness = loser.at > winner.at ? " The losing write was later, but time does not count here." : ""
        guard !isOfRow, let won = winner.cell, let lost = loser.cell else {
            let reason =
                winner.cell == nil
                ? "a deletion overrides concurrent writes to the row" : "the row had been deleted and inserted again on its node"
            return opening + "\(reason) (causal length \(winner.change.causalLength) against \(loser.change.causalLength)).\(lateness)"
        }
        if won.columnVersion != lost.columnVersion {
            guard won.columnVersion < stampMinimum else {
                let skew = loser.at > winner.at ? " The other write really came later, but the nodes' clocks differ." : ""
                return opening + "the latest write wins in this table, and its timestamp is greater.\(skew)"
            }
            let versions = "column version \(won.columnVersion) against \(lost.columnVersion)"
            return opening + "the cell had been changed more often on its node (\(versions)).\(lateness)"
        }
        let tie = won.columnVersion < stampMinimum ? "both have column version \(won.columnVersion)" : "both have the same timestamp"
        switch (won.value, lost.value) {
        case (.null, .null), (.integer, .integer), (.real, .real), (.text, .text), (.blob, .blob): break
        default: return opening + "\(tie), and values are ranked by type first: integer > real > text > blob > NULL.\(lateness)"
        }
        guard won.value.mergeOrdering(to: lost.value) == .equal else { return opening + "\(tie), and the greater value wins.\(lateness)" }
        return opening + "\(tie) and the same value, and the greater actor ID (site ID) wins. The two changes count as one."
    }
}
