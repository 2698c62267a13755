import PatinaHost
import PatinaPostgresTypes
import Synchronization

/// The sequences as one session sees them: it remembers the values for `currval` and `lastval`.
package final class SessionSequences: Sendable {
    package let allocator: IdentityAllocator
    private let values = Mutex<(current: [String: Int64], last: String?)>(([:], nil))

    package init(_ allocator: IdentityAllocator) { self.allocator = allocator }

    /// DISCARD SEQUENCES.
    package func reset() { values.withLock { $0 = ([:], nil) } }

    func next(_ sequence: CatalogSequence) throws -> Int64 {
        let value = try Self.explaining(sequence) { try allocator.next(sequence) }
        remember(value, of: sequence)
        values.withLock { $0.last = sequence.key }
        return value
    }

    func set(_ sequence: CatalogSequence, to value: Int64, isCalled: Bool) throws {
        guard (1...sequence.width.maximum).contains(value) else {
            throw PostgresError(
                "22003", "setval: value \(value) is out of bounds for sequence \"\(sequence.name)\" (1..\(sequence.width.maximum))")
        }
        try Self.explaining(sequence) { try allocator.set(sequence, to: value, isCalled: isCalled) }
        if isCalled { remember(value, of: sequence) }
    }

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
