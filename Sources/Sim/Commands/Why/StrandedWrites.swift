import PatinaProtocol
import PatinaSimEngine
import PatinaSimReport
import PatinaSimScenario
import PatinaStore

/// For `patina sim why`, describes the writes that `patina schema unseen` would list when the check fails.
enum StrandedWrites {
    private static let shownMaximum = 3

    static func sentences(_ run: FailingRun, _ journal: RunJournal) -> [String] {
        guard run.scenario.sharesSchema else { return [] }
        let simulation = run.begin()
        simulation.advance(steps: journal.last)
        var groups: [[UnseenWrite]] = []
        for write in simulation.hosts.flatMap(\.unseenWrites) {
            if let known = groups.firstIndex(where: { $0[0].summary == write.summary }) {
                groups[known].append(write)
            } else {
                groups.append([write])
            }
        }
        return groups.prefix(shownMaximum).map { writes in
            let (summary, count) = (writes[0].summary, Set(writes.map(\.version)).count)
            let nodes = Set(writes.compactMap { simulation.hostOf[$0.version.actor] }).sorted().map { "node:\($0)" }
            let object = summary.column.map { "the column \(summary.table).\($0)" } ?? "the table \(summary.table)"
            return "A migration \(summary.isConversion ? "converted" : "dropped") \(object) without seeing \(count) "
                + "\(count == 1 ? "transaction" : "transactions") of \(nodes.joined(separator: " and ")) that wrote to it. "
                + example(among: writes, journal) + "Run it while all hosts can be reached, or after they have stopped writing there."
        }
    }

    private static func example(among writes: [UnseenWrite], _ journal: RunJournal) -> String {
        guard let first = writes.min(by: { $0.writtenAt < $1.writtenAt }), let row = first.row,
            let commit = journal.commits.first(where: { $0.writer == first.version.actor && $0.versions.contains(first.version.version) })
        else { return "" }
        let cells = zip(row.columns, row.values).map { "\($0) = \(StepDescriber.words($1))" }.joined(separator: ", ")
        let key = row.key.map(StepDescriber.words).joined(separator: ", ")
        let time = Explanation.seconds(journal.steps[commit.step].at)
        return "The first, at \(time), \(row.isDeleted ? "deleted" : "set \(cells) in") row (\(key)). "
    }
}
