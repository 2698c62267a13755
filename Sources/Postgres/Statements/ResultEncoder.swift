import PatinaCore
import PatinaStore

/// Encodes the rows of a write before its group commit, so that a row that cannot be sent rolls the write back.
///
/// `Sendable` is unchecked because the writer's thread uses it only while the session waits.
final class ResultEncoder: @unchecked Sendable {
    private let encode: ([Value]) throws -> [Value]
    /// Nil until the check has succeeded.
    private(set) var rows: [[Value]]?
    private(set) var failure: (any Error)?

    init(_ encode: @escaping ([Value]) throws -> [Value]) { self.encode = encode }

    var check: ResultCheck {
        { [self] results throws(StoreError) in
            do { rows = try (results.last?.rows?.rows ?? []).map(encode) } catch {
                failure = error
                throw .statementRefused(message: "its result cannot be encoded", sql: "")
            }
        }
    }
}
