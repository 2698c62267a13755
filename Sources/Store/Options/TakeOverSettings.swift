/// What whoever takes a database of Corrosion over has to say, and wants to hear.
package final class TakeOverSettings: Sendable {
    /// What is going to be applied afterwards: a database that it does not fit is left as it is.
    let schema: [SchemaFile]
    let allowsDestruction: Bool
    /// Gets sentences for people: first what will happen, then every few seconds how far it is.
    let tell: @Sendable (String) -> Void

    package init(schema: [SchemaFile] = [], allowsDestruction: Bool = false, tell: @escaping @Sendable (String) -> Void = { _ in }) {
        (self.schema, self.allowsDestruction, self.tell) = (schema, allowsDestruction, tell)
    }
}

/// Tells how far long work is, and nothing of work that is soon done.
final class TakeOverPace {
    private static let pauseNanoseconds: Int64 = 5_000_000_000
    /// Rows between two looks at the clock.
    private static let stride = 4_096

    private let tell: (String) -> Void
    private let wallClock: () -> Int64
    private var last: Int64
    private var work = ""
    private var rows = 0

    init(_ tell: @escaping (String) -> Void, wallClock: @escaping () -> Int64 = systemWallClock) {
        (self.tell, self.wallClock, last) = (tell, wallClock, wallClock())
    }

    func begin(_ work: String) {
        (self.work, rows) = (work, 0)
        say(work)
    }

    /// One more row is done.
    func advance() {
        rows += 1
        if rows % Self.stride == 0 { say("\(work): \(rows) done") }
    }

    func say(_ sentence: @autoclosure () -> String) {
        let now = wallClock()
        guard abs(now - last) >= Self.pauseNanoseconds else { return }
        last = now
        tell(sentence())
    }
}
