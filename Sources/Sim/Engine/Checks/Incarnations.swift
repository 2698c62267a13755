import PatinaProtocol

/// The check `incarnation-ascends`: within one generation, each refutation by a process uses a higher incarnation than the last.
///
/// How other nodes react to a refutation is covered by `declared-down`.
package struct Incarnations {
    private struct Last {
        let processID: Int
        let generation: UInt64
        let incarnation: UInt64
    }

    private var last: [Int: Last] = [:]

    package init() {}

    /// Records a refutation. Returns a description if its incarnation did not increase.
    package mutating func refuted(_ incarnation: UInt64, at host: Int, processID: Int, generation: UInt64) -> String? {
        defer { last[host] = Last(processID: processID, generation: generation, incarnation: incarnation) }
        guard let before = last[host], before.processID == processID, before.generation == generation else { return nil }
        guard incarnation <= before.incarnation else { return nil }
        return "refuted with incarnation \(incarnation) after \(before.incarnation)"
    }
}
