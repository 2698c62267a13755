import CSQLite
import PatinaCore

/// Ends statements that take too many of SQLite's instructions, with `StoreError.interrupted`. It reads no clock, so that a simulation
/// ends the same statement in every run. For the thread of the connection, which has to be open.
package final class StepBound {
    /// Instructions between two looks; the bound is as exact as this.
    private static let period = 1_000

    private let maximum: Int
    private var left = 0
    /// A statement was ended. Later ones get until the next look only: what never ends is likely to come again and again.
    private var wasReached = false

    package init(maximum: Int) { self.maximum = maximum }

    /// Counts from nothing. `end` has to follow while this lives.
    package func begin(on interrupter: Interrupter) {
        left = wasReached ? 0 : maximum
        sqlite3_progress_handler(
            interrupter.handle, Int32(Self.period),
            { context in
                guard let context else { return 0 }
                return Unmanaged<StepBound>.fromOpaque(context).takeUnretainedValue().look() ? 1 : 0
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    package func end(on interrupter: Interrupter) { sqlite3_progress_handler(interrupter.handle, 0, nil, nil) }

    private func look() -> Bool {
        left -= Self.period
        if left < 0 { wasReached = true }
        return left < 0
    }

    /// Bounds all that `body` runs on the connection, together.
    package func run<Result>(on connection: Connection, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        begin(on: connection.interrupter)
        defer { end(on: connection.interrupter) }
        return try body()
    }
}
