import CSQLite
import PatinaCore

/// Aborts statements that exceed a number of VDBE instructions, with `StoreError.interrupted`.
///
/// It reads no clock, so a simulation aborts the same statement in every run. Use it on the thread of an open connection.
package final class InstructionLimit {
    /// The instructions between two checks, which is the precision of the limit.
    private static let period = 1_000

    private let maximum: Int
    private var left = 0
    /// A statement was aborted. Later ones run only until the next check, because a runaway statement is likely to recur.
    private var wasReached = false

    package init(maximum: Int) { self.maximum = maximum }

    /// Starts counting from zero. `end` has to be called before this object is released.
    package func begin(on interrupter: Interrupter) {
        left = wasReached ? 0 : maximum
        sqlite3_progress_handler(
            interrupter.handle, Int32(Self.period),
            { context in
                guard let context else { return 0 }
                return Unmanaged<InstructionLimit>.fromOpaque(context).takeUnretainedValue().check() ? 1 : 0
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    package func end(on interrupter: Interrupter) { sqlite3_progress_handler(interrupter.handle, 0, nil, nil) }

    private func check() -> Bool {
        left -= Self.period
        if left < 0 { wasReached = true }
        return left < 0
    }

    /// Applies one shared limit to everything that `body` runs on the connection.
    package func run<Result>(on connection: Connection, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        begin(on: connection.interrupter)
        defer { end(on: connection.interrupter) }
        return try body()
    }
}
