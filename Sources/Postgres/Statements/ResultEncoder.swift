import PatinaCore
import PatinaStore

/// Encodes the rows of a write before its group commit, so that a row that cannot be sent rolls the write back.
///
/// `Sendable` is unchecked because the writer's thread uses it only while the session waits.
final class ResultEncoder: @unchecked Sendable {
    private let memory: SessionMemory
    private let encode: ([Value]) throws -> [Value]
    /// Nil until the check has succeeded.
    private(set) var rows: ResultRows?
    private(set) var failure: (any Error)?

    init(memory: SessionMemory, _ encode: @escaping ([Value]) throws -> [Value]) { (self.memory, self.encode) = (memory, encode) }

    var check: ResultCheck {
        { [self] results throws(StoreError) in
            rows = nil
            do { rows = try encoded(results.last?.rows?.rows ?? []) } catch {
                failure = error
                throw .statementRefused(message: "its result cannot be encoded", sql: "")
            }
        }
    }

    /// The store limits the size of the working forms, but their text can be many times larger.
    private func encoded(_ returned: [[Value]]) throws -> ResultRows {
        let charge = SessionCharge(memory, allowance: SessionCharge.allowance)
        var (encoded, bytes) = ([[Value]](), 0)
        for row in returned {
            let fields = try encode(row)
            bytes += fields.memoryBytes
            try charge.set(bytes, for: "the result of a write")
            encoded.append(fields)
        }
        return ResultRows(encoded: encoded, charge: charge)
    }
}
