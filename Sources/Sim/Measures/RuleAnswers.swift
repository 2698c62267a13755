import PatinaProtocol

/// The result of an SQL check's query on each node at the moment of a violation, for the report page. Values are formatted as SQL literals.
package struct RuleAnswers: Hashable, Sendable {
    /// The maximum number of distinct results, and of rows in each.
    package static let groupsMaximum = 24
    package static let rowsMaximum = 12

    package struct Table: Hashable, Sendable {
        package var columns: [String]
        /// The first rows.
        package var rows: [[String]]
        /// The total number of rows. If `isCut` is true, there were more.
        package var count: Int
        package var isCut: Bool

        package init(columns: [String], rows: [[String]], count: Int, isCut: Bool) {
            (self.columns, self.rows, self.count, self.isCut) = (columns, rows, count, isCut)
        }
    }

    package enum Reply: Hashable, Sendable {
        case rows(Table)
        case failure(String)
        case silence
    }

    /// The nodes, in ascending order, that returned the same result.
    package struct Group: Hashable, Sendable {
        package var nodes: [Int]
        package var reply: Reply

        package init(nodes: [Int], reply: Reply) { (self.nodes, self.reply) = (nodes, reply) }
    }

    package var moment: Instant
    /// Groups with rows or an error come first.
    package var groups: [Group] = []
    /// The number of nodes whose groups were omitted.
    package var nodesLeftOut = 0
    /// For a cluster-wide check, the result of its query over the nodes' results.
    package var whole: Table?

    package init(moment: Instant) { self.moment = moment }
}
