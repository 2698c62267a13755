import PatinaStore
import Synchronization

/// Limits the memory that decoded statements take beyond their request bodies, across all clients of a server. A very short statement and
/// its result take many times the size of its text.
final class StatementMemory: Sendable {
    /// The memory of one statement, including its result and its part of the response but excluding its text and parameters.
    static let statementBytes = 80

    private let limit: Int
    private let used = Atomic<Int>(0)

    /// - Parameter limit: in bytes.
    init(limit: Int) { self.limit = limit }

    /// The maximum number of statements in a body of this size, if no other request uses the budget.
    func statements(in bodyBytes: Int) -> Int { (bodyBytes + limit) / Self.statementBytes }

    /// Nil if the budget is exhausted.
    func take(_ statements: Int, of bodyBytes: Int) -> Share? {
        let bytes = max(0, statements * Self.statementBytes - bodyBytes)
        guard used.add(bytes, ordering: .relaxed).newValue <= limit else {
            used.subtract(bytes, ordering: .relaxed)
            return nil
        }
        return Share(memory: self, bytes: bytes)
    }

    /// A reservation, which is released at the latest on deinit.
    final class Share: Sendable {
        private let memory: StatementMemory
        private let bytes: Atomic<Int>

        fileprivate init(memory: StatementMemory, bytes: Int) {
            self.memory = memory
            self.bytes = Atomic(bytes)
        }

        deinit { giveBack() }

        func giveBack() { memory.used.subtract(bytes.exchange(0, ordering: .relaxed), ordering: .relaxed) }
    }
}
