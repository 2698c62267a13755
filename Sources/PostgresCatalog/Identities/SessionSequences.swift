import PatinaCore
import PatinaHost
import PatinaPostgresTypes
import Synchronization

/// The sequences as one session sees them, with its transaction's changes and the values for `currval` and `lastval`.
package final class SessionSequences: Sendable {
    package let allocator: IdentityAllocator
    private let values = Mutex<(current: [String: Int64], last: String?)>(([:], nil))
    let changes = Mutex(SequenceChanges())
    /// The SQLSTATEs of the probes that failed before the running statement, by the sequences' keys.
    let failedProbes = Mutex<[String: String]>([:])

    package init(_ allocator: IdentityAllocator) { self.allocator = allocator }

    /// DISCARD SEQUENCES.
    package func reset() { values.withLock { $0 = ([:], nil) } }

    func next(_ sequence: CatalogSequence) throws -> Int64 {
        if let code = failedProbes.withLock({ $0[sequence.key] }) {
            throw PostgresError(code, "could not find the highest value of sequence \"\(sequence.name)\"", hint: "Retry the statement.")
        }
        let value = try Self.explaining(sequence) {
            try changes.withLock { try $0.update(sequence.key) { try allocator.next(sequence, from: &$0) } } ?? allocator.next(sequence)
        }
        remember(value, of: sequence)
        values.withLock { $0.last = sequence.key }
        return value
    }

    func set(_ sequence: CatalogSequence, to value: Int64, isCalled: Bool) throws {
        guard (1...sequence.width.maximum).contains(value) else {
            throw PostgresError(
                "22003", "setval: value \(value) is out of bounds for sequence \"\(sequence.name)\" (1..\(sequence.width.maximum))")
        }
        if changes.withLock({ $0[sequence.key] }) == nil {
            try Self.explaining(sequence) { try allocator.set(sequence, to: value, isCalled: isCalled) }
        } else if allocator.canContinue(sequence, from: value) {
            updatePending(sequence.key) { $0 = PendingCounter(sequence, at: value, isCalled: isCalled) }
        } else {
            updatePending(sequence.key) { $0.needsProbe = true }
        }
        if isCalled { remember(value, of: sequence) }
    }

    /// Gives a new sequence its own counter. Its key may be that of a sequence that was dropped or rolled back.
    func create(_ sequence: CatalogSequence) throws {
        values.withLock { $0.current[sequence.key] = nil }
        try changes.withLock { try $0.add(PendingCounter(sequence)) }
    }

    /// The last value that any session has taken.
    func last(_ sequence: CatalogSequence) -> Int64? {
        if let pending = changes.withLock({ $0[sequence.key] }) { pending.last } else { allocator.last(sequence) }
    }

    /// Takes the result of a probe.
    package func seed(_ probe: IdentityProbe, highest: Value) {
        guard changes.withLock({ $0[probe.key] }) != nil else { return allocator.seed(probe, highest: highest) }
        updatePending(probe.key) { $0.seed(probe, highest: highest) }
    }

    private func updatePending(_ key: String, _ change: (inout PendingCounter) -> Void) { changes.withLock { _ = $0.update(key, change) } }

    /// Makes `nextval` fail until the next probe. Only the code is kept, because the message may name a table that the client may not know.
    package func noteFailure(of probe: IdentityProbe, code: String) { failedProbes.withLock { $0[probe.key] = code } }

    /// The number of creations and restarts in the transaction so far.
    package var changeCount: Int { changes.withLock { $0.count } }

    /// Whether the transaction has created or restarted the sequence with this key.
    package func hasChanged(_ key: String) -> Bool { changes.withLock { $0[key] != nil } }

    package func discardChanges(after count: Int) { changes.withLock { $0.rollBack(to: count) } }

    func current(_ sequence: CatalogSequence) throws -> Int64 {
        guard let value = values.withLock({ $0.current[sequence.key] }) else {
            throw PostgresError("55000", "currval of sequence \"\(sequence.name)\" is not yet defined in this session")
        }
        return value
    }

    func last() throws -> Int64 {
        guard let value = values.withLock({ values in values.last.flatMap { values.current[$0] } }) else {
            throw PostgresError("55000", "lastval is not yet defined in this session")
        }
        return value
    }

    private static func explaining<Result>(_ sequence: CatalogSequence, _ body: () throws -> Result) throws -> Result {
        do { return try body() } catch IdentityError.exhausted {
            throw PostgresError(
                "2200H", "nextval: reached maximum value of sequence \"\(sequence.name)\" (\(sequence.width.maximum))",
                hint: "This node has no range of values left. Use a bigint or a uuid column.")
        } catch IdentityError.unsaved(let error) {
            throw PostgresError("58030", "could not save the counter of sequence \"\(sequence.name)\": \(error)")
        }
    }

    private func remember(_ value: Int64, of sequence: CatalogSequence) {
        values.withLock { values in
            if values.current.count >= IdentityAllocator.counterLimit, values.current[sequence.key] == nil { values.current = [:] }
            values.current[sequence.key] = value
        }
    }
}
