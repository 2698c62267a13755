import PatinaProtocol
import PatinaStore

/// The keys of the rows that the workloads have inserted into a table and not deleted. It follows the plan, not the cluster, so a row may
/// not have reached the node that is about to update it.
struct RowPool {
    var random: Random
    private var keys: [UInt64] = []
    private var next: UInt64 = 0

    init(random: Random) { self.random = random }

    mutating func insert() -> UInt64 {
        keys.append(next)
        next += 1
        return next - 1
    }

    /// Nil if the table is empty.
    mutating func pick() -> UInt64? { keys.isEmpty ? nil : keys[random.below(keys.count)] }

    /// An empty table yields a key that has never been used.
    mutating func remove() -> UInt64 {
        if keys.isEmpty { _ = insert() }
        let place = random.below(keys.count)
        keys.swapAt(place, keys.count - 1)
        return keys.removeLast()
    }
}

/// The statements of a workload whose keys are `new` or `existing`.
struct PooledWrites {
    enum Operation { case insert, update, delete }

    let writer: TableWriter
    let operation: Operation
    let rows: Int
    var columns = Workload.Columns.all

    func add(to transaction: inout PlannedTransaction, from pool: inout RowPool, _ number: inout UInt64) {
        for _ in 0..<rows {
            number += 1
            if operation == .delete {
                transaction.append(writer.delete(pool.remove(), number: number))
                continue
            }
            let column = columns == .one ? pool.random.below(writer.shape.values.count) : nil
            let existing = operation == .update ? pool.pick() : nil
            if let existing, let column {
                let value = WriteMark.value(number, as: writer.shape.values[column].content, bytes: writer.rowBytes)
                transaction.append(writer.update(existing, column: column, value: value, number: number))
            } else {
                transaction.append(writer.upsert(existing ?? pool.insert(), number: number, column: column))
            }
        }
    }
}

extension PooledWrites {
    init(_ workload: Workload, _ writer: TableWriter) {
        let operation: Operation = workload.kind == .delete ? .delete : workload.pool == .new ? .insert : .update
        self.init(writer: writer, operation: operation, rows: workload.rows, columns: workload.columns)
    }
}

/// Node 0 writes the initial rows, because it starts first.
struct InitialRowsScript: WorkloadScript {
    mutating func next(number: inout UInt64, using random: inout Random) -> PlannedTransaction { PlannedTransaction(node: 0) }
}

extension SchemaProbe {
    /// Whether workloads can write a table: it has a suitable number of columns, and its constraints, generated columns and indexes accept
    /// a sample of generated rows.
    package func acceptsWorkloads(on table: String) -> Bool {
        guard let shape = shape(of: table)?.keyed, (1...WorkloadTable.valueColumnsMaximum).contains(shape.values.count),
            !shape.keys.isEmpty,
            let connection = try? Connection.scratch()
        else { return false }
        defer { connection.close() }
        connection.addBackportedFunctions()
        let writer = TableWriter(table: 0, shape: shape, rowBytes: 64)
        do throws(StoreError) {
            try Self.create(SchemaSeed(schema)?.plainFiles ?? schema, in: connection)
            // A partial index or a generated column may reject only some numbers.
            for number in Array(UInt64(1)...128) + [1_000, 100_000, 10_000_000] {
                let (statement, _) = writer.upsert(number - 1, number: number)
                guard case .positional(let values) = statement.parameters else { return false }
                let prepared = try connection.prepareUncached(statement.sql)
                for (index, value) in values.enumerated() { try prepared.bind(Int32(index + 1), value) }
                try prepared.run()
            }
            return true
        } catch {
            return false
        }
    }
}
