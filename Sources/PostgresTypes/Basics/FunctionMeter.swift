import CSQLite
import Glibc
import PatinaCore
import PatinaSQLite

/// Counts the memory and the work of the port's functions, and stops them when their statement is cancelled.
///
/// Each call opens a scope on its thread, and the scope's memory is released when the call returns. A call is charged one copy of its
/// arguments. Code that needs more, such as a decoder, charges that before it allocates. Outside of a scope nothing is counted.
///
/// The counts are estimates that depend only on the values. A client's statement takes them from `QueryMemory`, as SQLite does.
package struct FunctionMeter {
    /// Limits that hold however much of `QueryMemory` is free. A step is a charged byte, or a step of a match.
    package struct Limits: Sendable {
        var bytes: Int
        var steps: Int

        /// All nodes have to reject the same rows, so a change to these limits or to a charge raises `DerivedStamp.functionRevision`.
        static let stored = Limits(bytes: 128 << 20, steps: 1_000_000_000)

        package init(bytes: Int = .max, steps: Int = .max) { (self.bytes, self.steps) = (bytes, steps) }
    }

    /// A scope has exceeded its `Limits`.
    package struct LimitExceeded: Error {}

    /// The bytes that a thread uses without asking `QueryMemory`, so that small calls are fast and work while the budget is exhausted.
    private static let allowance = 16 << 10
    private static let stepsBetweenChecks = 1 << 16
    private static let ofThread: pthread_key_t = makeThreadKey { pthread_key_create($0, nil) }

    private var context: FunctionContext?
    private var limits = Limits()
    private var isInterruptible = true
    /// The totals, which include the enclosing scopes.
    private var (bytes, steps) = (0, 0)
    /// The part of `bytes` that is set aside for the value that this scope builds.
    private var reserved = 0
    private var memory: HeldMemory?
    /// Receives the charges for an aggregate's state.
    private var state: HeldMemory?

    private static var current: UnsafeMutablePointer<FunctionMeter>? { pthread_getspecific(ofThread)?.assumingMemoryBound(to: Self.self) }

    // MARK: Scopes

    /// Runs `body`, and then releases what it has charged. The context and the limits default to those of the enclosing scope.
    ///
    /// - Parameters:
    ///   - state: receives what `body` charges with `keep`.
    ///   - isInterruptible: false for work that must finish even if the statement was cancelled.
    package static func scope<Result>(
        _ context: FunctionContext? = nil, limits: Limits? = nil, state: HeldMemory? = nil, isInterruptible: Bool = true,
        _ body: () throws -> Result
    ) throws -> Result {
        let outer = current
        var meter = FunctionMeter()
        (meter.context, meter.state) = (context ?? outer?.pointee.context, state)
        meter.isInterruptible = isInterruptible && outer?.pointee.isInterruptible != false
        if let limits {
            meter.limits = limits
        } else if let outer {
            (meter.limits, meter.bytes, meter.steps) = (outer.pointee.limits, outer.pointee.bytes, outer.pointee.steps)
        }
        return try withUnsafeMutablePointer(to: &meter) { meter in
            pthread_setspecific(ofThread, meter)
            defer {
                pthread_setspecific(ofThread, outer)
                if limits == nil { outer?.pointee.steps = meter.pointee.steps }
            }
            return try body()
        }
    }

    /// Evaluates a check, an index expression or a generated column for one row, within limits that are the same on every node.
    ///
    /// A merge is not charged to `QueryMemory`, so its outcome does not depend on the node's load.
    /// - Throws: a `PostgresError` if the row causes the failure, and a `StoreError` if a client's statement lacks memory or time.
    package static func stored<Result>(_ body: () throws -> Result) throws -> Result {
        do {
            return try scope(limits: .stored, body)
        } catch is LimitExceeded {
            throw PostgresError(
                "54000",
                "a check, index or generated column needs more than \(Limits.stored.bytes >> 20) MiB or \(Limits.stored.steps) steps "
                    + "for one row", hint: "Use a smaller value or a simpler expression.")
        } catch let error as PostgresError where error.code == HeldMemory.exhausted.code {
            throw StoreError.sqlite(code: SQLITE_NOMEM, message: "out of memory", sql: nil)
        }
    }

    /// Whether the error comes from the meter, and therefore says nothing about the validity of a value.
    package static func raised(_ error: any Error) -> Bool {
        guard let error = error as? PostgresError else { return true }
        return error.code == HeldMemory.exhausted.code || error.code.hasPrefix("57")
    }

    // MARK: Charges

    /// Charges memory until the scope ends.
    package static func charge(_ bytes: Int) throws { if bytes > 0 { try current?.pointee.add(bytes) } }

    /// Sets memory aside for the value that the scope builds. Only the largest request of a scope counts.
    static func reserve(_ bytes: Int) throws {
        guard let meter = current, bytes > meter.pointee.reserved else { return }
        try meter.pointee.add(bytes - meter.pointee.reserved)
        meter.pointee.reserved = bytes
    }

    /// Charges memory that an aggregate keeps from one row to the next.
    package static func keep(_ bytes: Int) throws {
        if let state = current?.pointee.state { try state.add(bytes) } else { try charge(bytes) }
    }

    /// Returns the scope's memory to `QueryMemory` early, so that a `HeldMemory` can take it over.
    static func releaseScope() { current?.pointee.memory = nil }

    static func spend(steps: Int) throws { try current?.pointee.advance(steps) }

    private mutating func add(_ count: Int) throws {
        bytes += count
        guard bytes <= limits.bytes else { throw LimitExceeded() }
        try advance(count)
        guard bytes > Self.allowance else { return }
        if memory == nil { memory = HeldMemory.make(for: context) }
        try memory?.add(count)
    }

    private mutating func advance(_ count: Int) throws {
        let period = steps / Self.stepsBetweenChecks
        steps += count
        guard steps <= limits.steps else { throw LimitExceeded() }
        guard isInterruptible, steps / Self.stepsBetweenChecks != period else { return }
        try context?.checkInterrupt()
        if Interrupter.endsStatementOfThread { throw StoreError.interrupted }
    }
}

/// A share of `QueryMemory` that lasts as long as this object, for what outlives a call: the state of an aggregate, or a function's rows.
package final class HeldMemory {
    static let exhausted = PostgresError(
        "53200", "out of memory for the values of a statement: all statements together may use half of perf.memory_mb",
        hint: "Use fewer or smaller values, try again later, or raise perf.memory_mb.")

    private var lease = QueryMemory.Lease()

    private init() {}

    /// A session also computes values outside of SQLite, where its thread has no account. They count as a query.
    package static func make(for context: FunctionContext?) -> HeldMemory {
        context?.session == nil || QueryMemory.isInTransaction ? HeldMemory() : QueryMemory.counted { HeldMemory() }
    }

    package func add(_ bytes: Int) throws {
        do throws(StoreError) { try lease.add(bytes) } catch { throw error.isOutOfMemory ? Self.exhausted : error }
    }
}

extension [UInt8] {
    /// Roughly the memory of these bytes as an element of a list.
    var heldBytes: Int { isEmpty ? 8 : 48 + count }
}

extension Value {
    /// Roughly the memory of the value as an element of a list.
    package var heldBytes: Int {
        switch self {
        case .text(let bytes), .blob(let bytes): 8 + bytes.heldBytes
        case .null, .integer, .real: 16
        }
    }
}

extension [Value] {
    /// Roughly the memory of the values as a row in a list.
    package var heldBytes: Int { reduce(48) { $0 + $1.heldBytes } }
}
