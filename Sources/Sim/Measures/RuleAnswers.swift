import PatinaProtocol

/// What the nodes answered to a rule in SQL at the moment at which it was broken. Values are text, as SQL would write them.
package struct RuleAnswers: Hashable, Sendable {
    /// Different answers, and rows of each, that are kept.
    package static let groupsMaximum = 24
    package static let rowsMaximum = 12

    package struct Table: Hashable, Sendable {
        package var columns: [String]
        /// The first ones.
        package var rows: [[String]]
        /// How many there are; with `isCut`, more than so many.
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

    /// Nodes that answered the same, in ascending order.
    package struct Group: Hashable, Sendable {
        package var nodes: [Int]
        package var reply: Reply

        package init(nodes: [Int], reply: Reply) { (self.nodes, self.reply) = (nodes, reply) }
    }

    package var moment: Instant
    /// Those with rows or a failure first.
    package var groups: [Group] = []
    /// Nodes whose answer is in no group.
    package var nodesLeftOut = 0
    /// Of a rule about the whole: what its query made of the answers.
    package var whole: Table?

    package init(moment: Instant) { self.moment = moment }
}
