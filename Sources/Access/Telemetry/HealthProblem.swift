/// Something that an operator should look at.
package struct HealthProblem: Hashable, Sendable {
    /// The raw values are labels of metrics and words of JSON: they stay.
    package enum Kind: String, CaseIterable, Sendable {
        case certificate
        case disk
        case clock
        /// This host hears nobody, or a member is down.
        case cutOff = "cut_off"
        case behind
        case growingTable = "growing_table"
        case slowSubscriber = "slow_subscriber"
        /// Rows that no table takes.
        case unapplied
        case differingRows = "differing_rows"
        case other
    }

    package var kind: Kind
    /// What is wrong and what to do, as `problems` of the status has it.
    package var text: String
    /// Milliseconds since 1970; nil where nobody knows.
    package var since: Int64?

    package init(_ kind: Kind, _ text: String, since: Int64? = nil) {
        self.kind = kind
        self.text = text
        self.since = since
    }
}
