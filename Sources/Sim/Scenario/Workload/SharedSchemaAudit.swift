import PatinaProtocol
import PatinaStore

/// Checks that stores with a shared schema, at rest, have one schema and all rows.
package enum SharedSchemaAudit {
    /// What one store shows.
    private struct View {
        let schema: DeclaredSchema
        let lost: [SharedSchemaStatus.LostChange]
        /// The sorted rows of each table, with the types of their values.
        var rows: [[String]] = []
    }

    private struct Problem: Error { let text: String }

    /// Describes the first problem; nil if there is none.
    ///
    /// - Parameter differing: the tables whose rows may differ between the stores.
    package static func problem(in stores: [(name: String, store: Store)], marked: [MarkedRow], differing: [String] = []) -> String? {
        var first: (name: String, view: View)?
        for (name, store) in stores {
            do {
                let view = try view(of: store, marked: marked)
                if let first, let difference = difference(view, from: first.view, except: differing) {
                    return "\(name) and \(first.name) differ in \(difference)"
                }
                first = first ?? (name, view)
            } catch {
                return "\(name) \((error as? Problem)?.text ?? "cannot be read: \(error)")"
            }
        }
        return nil
    }

    private static func view(of store: Store, marked: [MarkedRow]) throws -> View {
        let status = try store.sharedSchemaStatus()
        if let table = status.pending.first { throw Problem(text: "has not finished table '\(table.name)': \(table.state)") }
        // This includes PRAGMA integrity_check.
        if let problem = try store.verify().first { throw Problem(text: "fails verification: \(problem)") }
        let reader = try store.makeReader()
        defer { reader.close() }
        // Dropped tables are included, because a revert brings them back.
        let tables = try store.declaredSchema().tables.filter { ReservedNames.reservedPart(of: $0.name) == nil }
        var view = View(schema: DeclaredSchema(tables: tables), lost: status.lost)
        for table in tables {
            guard !table.columns.isEmpty else {
                view.rows.append([])
                continue
            }
            let (columns, rows) = try read("SELECT * FROM \(quoted(table.physicalName))", reader)
            guard columns == table.columns.map(\.name) else {
                throw Problem(text: "shows the columns \(columns) of table '\(table.name)', which declares \(table.columns.map(\.name))")
            }
            view.rows.append(rows.map { $0.map(text).joined(separator: ", ") }.sorted())
            for row in marked where row.table.id == table.id {
                guard let query = row.query(in: table), try read(query, reader).rows != [[.integer(1)]] else { continue }
                throw Problem(text: "lacks an acknowledged row: \(query) is not 1")
            }
        }
        return view
    }

    private static func difference(_ view: View, from other: View, except differing: [String]) -> String? {
        func statements(_ schema: DeclaredSchema) -> [String] { schema.tables.flatMap { $0.createStatements(in: schema) } }
        func only(_ own: [String], _ others: [String]) -> String {
            let known = Set(others)
            return "["
                + own.filter { !known.contains($0) }.prefix(3).joined(separator: "; ").split(whereSeparator: \.isWhitespace).joined(
                    separator: " ") + "]"
        }
        if view.schema != other.schema {
            let (own, others) = (statements(view.schema), statements(other.schema))
            return "their schemas: \(only(own, others)) and \(only(others, own))"
        }
        for (table, (own, others)) in zip(view.schema.tables, zip(view.rows, other.rows))
        where own != others && !differing.contains(table.name) {
            let columns = table.nameList(table.columns.map(\.id))
            return "the rows of table '\(table.name)' (\(columns)): \(only(own, others)) and \(only(others, own))"
        }
        return view.lost == other.lost ? nil : "the changes that they report as lost"
    }

    private static func read(_ sql: String, _ reader: StoreReader) throws -> (columns: [String], rows: [[Value]]) {
        let cursor = try reader.prepare(Statement(sql))
        defer { cursor.finish() }
        var rows: [[Value]] = []
        while let row = try cursor.next() { rows.append(row) }
        return (cursor.columns, rows)
    }

    private static func text(_ value: Value) -> String {
        guard case .text(let bytes) = value, bytes.allSatisfy({ (32..<127).contains($0) }) else { return value.literal }
        return quotedText(String(decoding: bytes, as: UTF8.self))
    }
}
