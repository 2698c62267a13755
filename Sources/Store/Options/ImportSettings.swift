/// The options of a Corrosion import, and the callback for its progress messages.
package final class ImportSettings: Sendable {
    /// The schema that will be applied afterwards. A database that it does not fit is not imported.
    let schema: [SchemaFile]
    let allowsDestruction: Bool
    /// Receives messages for the operator: first the plan, then progress every few seconds.
    let log: @Sendable (String) -> Void

    package init(schema: [SchemaFile] = [], allowsDestruction: Bool = false, log: @escaping @Sendable (String) -> Void = { _ in }) {
        (self.schema, self.allowsDestruction, self.log) = (schema, allowsDestruction, log)
    }
}

/// Reports the progress of an import at most every five seconds, so that a short import reports none.
final class ImportProgress {
    private static let pauseNanoseconds: Int64 = 5_000_000_000
    /// The rows between two readings of the clock.
    private static let stride = 4_096

    private let log: (String) -> Void
    private let wallClock: () -> Int64
    private var last: Int64
    private var work = ""
    private var rows = 0

    init(_ log: @escaping (String) -> Void, wallClock: @escaping () -> Int64 = systemWallClock) {
        (self.log, self.wallClock, last) = (log, wallClock, wallClock())
    }

    func begin(_ work: String) {
        (self.work, rows) = (work, 0)
        report(work)
    }

    /// One more row is done.
    func advance() {
        rows += 1
        if rows % Self.stride == 0 { report("\(work): \(rows) done") }
    }

    func report(_ sentence: @autoclosure () -> String) {
        let now = wallClock()
        guard abs(now - last) >= Self.pauseNanoseconds else { return }
        last = now
        log(sentence())
    }
}
