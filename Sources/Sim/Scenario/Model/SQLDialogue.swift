import CSQLite
import PatinaProtocol
import PatinaStore

/// A client's progress through the statements of one transaction, each of which may use the results of the earlier ones.
package struct SQLDialogue: Sendable {
    package let client: SQLWorkloadTransaction
    /// The latest value of each result column; nil if that result had no row.
    private var columns: [String: Value?] = [:]
    private var position = 0

    /// - Parameter answer: the result of the workload's `read`.
    package init(_ client: SQLWorkloadTransaction, after answer: QueryAnswer? = nil) {
        self.client = client
        if let answer { remember(answer) }
    }

    private var rest: ArraySlice<SQLTemplate> { client.workload.statements[position...] }

    /// The next statement needs a row that was not found, so the client rolls back.
    package var isAbandoned: Bool { rest.first?.names.contains { columns[$0] == .some(nil) } ?? false }
    package var isFinished: Bool { rest.isEmpty || isAbandoned }

    /// False while the statements can run on committed data, as they do at READ COMMITTED until one writes or locks.
    package var needsWriter: Bool { position >= client.workload.unlockedReads }

    /// The time for which the client pauses between the remaining statements.
    package var remainingThink: Duration { client.workload.begin == nil ? .zero : client.think * max(0, rest.count - 1) }

    /// Throws if what the client sends next names a column that no result had. A dry run cannot always tell, and a schema can change.
    package func demandColumns() throws(StoreError) {
        for template in client.workload.begin == nil ? rest : rest.prefix(1) {
            guard let name = template.names.first(where: { $0.hasPrefix(SQLTemplate.readPrefix) && columns[$0] == nil }) else { continue }
            throw .sqlite(code: SQLITE_ERROR, message: "no such column: {\(name)} is in none of the earlier results", sql: template.text)
        }
    }

    /// Nil once the client has finished.
    package mutating func next(at moment: SQLWorkloadTransaction.Moment) throws(StoreError) -> Statement? {
        guard !isFinished, let template = rest.first else { return nil }
        try demandColumns()
        position += 1
        return bound(template, at: moment)
    }

    /// All statements, with the values that are known so far.
    package func statements(at moment: SQLWorkloadTransaction.Moment) -> [Statement] {
        client.workload.statements.map { bound($0, at: moment) }
    }

    /// Takes the result of the last statement. A client that sends all statements at once cannot use it.
    package mutating func record(_ answer: QueryAnswer) { if client.workload.begin != nil { remember(answer) } }

    private func bound(_ template: SQLTemplate, at moment: SQLWorkloadTransaction.Moment) -> Statement {
        template.bound { columns[$0].flatMap(\.self) ?? client.value(of: $0, moment, nil) }
    }

    private mutating func remember(_ answer: QueryAnswer) {
        for place in answer.columns.indices.reversed() {
            columns.updateValue(answer.rows.first?[place], forKey: SQLTemplate.readPrefix + answer.columns[place])
        }
    }
}
