/// Records which fault occurrences had an effect in a run, by their index in the `FaultPlan`. The report uses it to flag faults that did
/// nothing.
package struct StrikeMarks {
    /// The number of datagrams that each occurrence dropped, changed or delayed; nil if it has had no effect yet.
    private var datagrams: [UInt64?] = []

    package init() {}

    package mutating func mark(_ strike: Int, datagrams count: UInt64 = 0) {
        while datagrams.count <= strike { datagrams.append(nil) }
        datagrams[strike] = (datagrams[strike] ?? 0) + count
    }

    package func isMarked(_ strike: Int) -> Bool { strike < datagrams.count && datagrams[strike] != nil }

    package func datagrams(of strike: Int) -> UInt64 { strike < datagrams.count ? datagrams[strike] ?? 0 : 0 }

    package mutating func add(_ other: StrikeMarks) {
        for (strike, count) in other.datagrams.enumerated() { if let count { mark(strike, datagrams: count) } }
    }
}
