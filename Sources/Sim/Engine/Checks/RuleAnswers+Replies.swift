import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// Groups the nodes' results of an SQL check for the report.
extension RuleAnswers {
    /// - Parameters:
    ///   - replies: the latest reply of each node in the cluster.
    ///   - shown: formats a value.
    ///   - ofWhole: runs the query of a cluster-wide check.
    init(
        to rule: SQLCheck, of nodes: [Int], replies: [SQLCheckTracker.Reply], at now: Instant, shown: (Value) -> String,
        ofWhole: ([(node: Int, answer: QueryAnswer)]) -> QueryAnswer?
    ) {
        self.init(moment: now)
        func table(_ answer: QueryAnswer) -> Table {
            let rows = answer.rows.prefix(Self.rowsMaximum).map { $0.map(shown) }
            return Table(columns: answer.columns, rows: rows, count: answer.rows.count, isCut: answer.isCut)
        }
        // Group by the complete result, not only by the rows that are shown. Their order depends on when a node received them.
        struct ReplyKey: Hashable {
            var columns: [String]?
            var rowCounts: [[Value]: Int] = [:]
            var isCut = false
            var failure: String?
        }
        var places: [ReplyKey: Int] = [:]
        var all: [Group] = []
        var answers: [(node: Int, answer: QueryAnswer)] = []
        for node in nodes {
            var key = ReplyKey()
            var result: QueryAnswer?
            switch replies[node] {
            case .rows(let answer): result = answer
            case .failure(let reason), .unable(let reason), .mismatch(let reason), .unresponsive(let reason): key.failure = reason
            case .silence: break
            }
            if let result {
                answers.append((node, result))
                (key.columns, key.isCut) = (result.columns, result.isCut)
                for row in result.rows { key.rowCounts[row, default: 0] += 1 }
            }
            if let place = places[key] {
                all[place].nodes.append(node)
            } else {
                places[key] = all.count
                all.append(Group(nodes: [node], reply: result.map { .rows(table($0)) } ?? key.failure.map { .failure($0) } ?? .silence))
            }
        }
        all = all.filter(\.hasContent) + all.filter { !$0.hasContent }
        groups = Array(all.prefix(Self.groupsMaximum))
        nodesLeftOut = all.dropFirst(Self.groupsMaximum).reduce(0) { $0 + $1.nodes.count }
        // If the query fails, the check's detail reports the error.
        if rule.isClusterWide, !answers.isEmpty, !answers.contains(where: \.answer.isCut), let result = ofWhole(answers) {
            whole = table(result)
        }
    }
}

extension RuleAnswers.Group {
    fileprivate var hasContent: Bool {
        switch reply {
        case .rows(let table): table.count > 0
        case .failure: true
        case .silence: false
        }
    }
}
