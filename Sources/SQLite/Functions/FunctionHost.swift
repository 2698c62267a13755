import PatinaCore
import Synchronization

/// Implements the functions that one client's statements call through `patina_call`, `patina_aggregate` and `patina_rows`.
///
/// A front end with an SQL dialect of its own uses this to run Swift code, with the state of its session, on any connection. The methods
/// are called on the thread that runs the statement. Long work must check `Interrupter.endsStatementOfThread`.
package protocol FunctionHost: AnyObject, Sendable {
    /// `patina_call(handle, function, arguments…)`. SQLite evaluates it for every row, even with constant arguments.
    func call(_ function: Int, _ arguments: [Value]) throws -> Value

    /// `patina_aggregate(handle, function, arguments…)`, which is also a window function. SQLite passes no arguments for an empty group or
    /// frame, so its result is NULL without a call.
    func aggregate(_ function: Int) throws -> any HostedAggregate

    /// `FROM patina_rows(handle, function, arguments…)`, with up to `FunctionBinding.rowArgumentLimit` arguments. Its columns are `c0`,
    /// `c1` and so on, and `rowid` counts its rows from 1. A call whose last arguments are NULL still receives them.
    func rows(_ function: Int, _ arguments: [Value]) throws -> any HostedRows

    /// The result of `call`, if the host can compute it from borrowed arguments. Otherwise it returns nil, and `call` follows.
    func shortcut(_ function: Int, _ arguments: UnsafeBufferPointer<Cell>) -> Value?
}

extension FunctionHost {
    package func shortcut(_ function: Int, _ arguments: UnsafeBufferPointer<Cell>) -> Value? { nil }
}

/// The state of an aggregate function for one group or window frame.
package protocol HostedAggregate: AnyObject {
    func step(_ arguments: [Value]) throws

    /// The result for the rows so far. A window function calls it repeatedly, with further steps in between.
    func value() throws -> Value
}

/// The rows of a table-valued function.
package protocol HostedRows: AnyObject {
    /// The next row, with at most `FunctionBinding.rowColumnLimit` values; nil after the last.
    func next() throws -> [Value]?
}

/// Makes a host callable for as long as the binding lives. A statement gets `handle` as a parameter.
///
/// The handle is a random 63-bit number, so other clients' SQL cannot reach the host.
package final class FunctionBinding: Sendable {
    package static let (rowArgumentLimit, rowColumnLimit) = (8, 64)

    /// The part that running statements retain.
    package final class Target: Sendable {
        package let host: any FunctionHost
        fileprivate let failure = Mutex<(any Error)?>(nil)

        fileprivate init(_ host: any FunctionHost) { self.host = host }

        /// Runs `body`, and keeps its error for the front end, because SQLite passes on only a text.
        package func recordingFailure<Result>(_ body: () throws -> Result) throws(StoreError) -> Result {
            do { return try body() } catch let error as StoreError { throw error } catch {
                failure.withLock { $0 = error }
                throw .sqlite(code: 1, message: "\(error)", sql: nil)
            }
        }
    }

    /// The target that one connection used last, so that its calls do not take the lock that all connections share.
    package final class RecentTarget {
        @exclusivity(unchecked) private var handle: Int64 = -1
        @exclusivity(unchecked) private weak var target: Target?

        package init() {}

        package func target(of handle: Int64) throws(StoreError) -> Target {
            if handle == self.handle, let target { return target }
            let found = try FunctionBinding.target(of: handle)
            (self.handle, target) = (handle, found)
            return found
        }
    }

    private static let targets = Mutex<[Int64: Target]>([:])

    private let number: Int64
    private let target: Target

    package init(_ host: any FunctionHost) {
        let target = Target(host)
        self.target = target
        number = Self.targets.withLock { targets in
            var generator = SystemRandomNumberGenerator()
            while true {
                let number = Int64(generator.next() >> 1)
                guard targets[number] == nil else { continue }
                targets[number] = target
                return number
            }
        }
    }

    deinit { Self.targets.withLock { $0[number] = nil } }

    package var handle: Value { .integer(number) }

    /// The last error that the host threw, unless it was a `StoreError`, which the statement reports itself.
    package var failure: (any Error)? { target.failure.withLock { $0 } }

    /// Returns `failure` and clears it, so that one binding can serve many statements. Drawing a handle costs a system call.
    package func takeFailure() -> (any Error)? { target.failure.withLock { $0.take() } }

    package static func target(of handle: Int64) throws(StoreError) -> Target {
        guard let target = targets.withLock({ $0[handle] }) else {
            throw .sqlite(code: 1, message: "this function is internal to the PostgreSQL port", sql: nil)
        }
        return target
    }
}
