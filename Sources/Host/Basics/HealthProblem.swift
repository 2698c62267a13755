/// A condition on a host that needs an operator's attention, such as a full disk or an expiring certificate.
package struct HealthProblem: Hashable, Sendable {
    /// The raw values appear in metric labels and JSON and must not change.
    package enum Kind: String, CaseIterable, Sendable {
        case certificate
        case disk
        case clock
        /// This host cannot reach any member, or a member is down.
        case cutOff = "cut_off"
        case behind
        case growingTable = "growing_table"
        case slowSubscriber = "slow_subscriber"
        /// Replicated changes that the local schema does not accept.
        case unapplied
        case differingRows = "differing_rows"
        case other
    }

    package var kind: Kind
    /// What is wrong and how to fix it.
    package var text: String
    /// When the problem began, in milliseconds since 1970; nil if unknown.
    package var since: Int64?

    package init(_ kind: Kind, _ text: String, since: Int64? = nil) {
        self.kind = kind
        self.text = text
        self.since = since
    }
}
