import PatinaProtocol

/// The counter of a sequence that an open transaction has created or restarted. It replaces the allocator's counter at the commit.
package struct PendingCounter: Sendable {
    package let sequence: any IdentitySequence
    private(set) var next: Int64
    package let last: Int64?
    /// It was neither set nor used.
    let isProvisional: Bool
    package var needsProbe: Bool

    /// A counter that continues after the rows that the table has when it is probed.
    package init(_ sequence: some IdentitySequence) {
        (self.sequence, next, last, isProvisional, needsProbe) = (sequence, sequence.start, nil, true, true)
    }

    /// A counter as `setval` leaves it.
    package init(_ sequence: some IdentitySequence, at value: Int64, isCalled: Bool) {
        (self.sequence, isProvisional, needsProbe) = (sequence, false, false)
        (next, last) = (value, isCalled ? value : nil)
    }

    /// The lowest value that may follow.
    func value(increment: Int64) -> Int64 { max(next, last.map { $0 + increment } ?? 1) }

    var reserved: Int64 { value(increment: sequence.increment) }

    package mutating func seed(_ probe: IdentityProbe, highest: Value) {
        (next, needsProbe) = (max(next, probe.value(after: highest)), false)
    }
}
