import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The definition of an observed table, changed as little as necessary for workloads to write generated rows to it.
struct CapturedTable {
    enum Change { case checksDisabled, simplified }

    private(set) var sql: String
    private(set) var change: Change?
    /// Nil unless workloads write the table.
    private(set) var shape: WorkloadTable?

    /// Returns nil if no form of the table is valid in a scenario.
    ///
    /// - Parameter hasLargeValues: true if the observed writes had long texts or blobs.
    /// - Parameter isShared: true if the scenario has a shared schema, which accepts every table of the cluster.
    init?(_ table: ClusterObservation.Table, isWritten: Bool, hasLargeValues: Bool = false, isShared: Bool = false) {
        /// Nil unless workloads can write the table.
        func writable(_ sql: String) -> WorkloadTable? {
            let probe = try? SchemaProbe([SchemaFile(path: table.name, text: sql)], acceptsSeed: isShared)
            return probe?.acceptsWorkloads(on: table.name) == true ? probe?.shape(of: table.name)?.keyed : nil
        }
        sql = Self.script([table.sql] + table.indexes)
        guard isWritten else {
            if !isShared, (try? SchemaProbe([SchemaFile(path: table.name, text: sql)])) == nil { return nil }
            return
        }
        let unchecked = Self.disablingChecks(in: table.sql)
        sql = Self.script([unchecked] + table.indexes)
        change = unchecked == table.sql ? nil : .checksDisabled
        shape = writable(sql)
        // Workloads fill a column of a type such as JSON, STRING or ANY with numbers, which would make the rows too small.
        let bytes = Array(table.sql.utf8)
        let hasJSON = SQLScanner.definitions(of: bytes).contains { definition in
            SQLScanner.words(of: Array(bytes[definition.range])).dropFirst().first?.hasPrefix("JSON") == true
        }
        if let shape, isShared || !(hasJSON || hasLargeValues) || shape.paddedColumns > 0 { return }

        guard let plain = Self.plain(table) else { return nil }
        sql = Self.script([plain] + table.indexes.filter { writable(Self.script([plain, $0])) != nil })
        change = .simplified
        shape = writable(sql)
        if shape == nil { return nil }
    }

    private static func script(_ statements: [String]) -> String { statements.map { withoutComments($0) + ";\n" }.joined() }

    /// Comments may quote example rows or secrets. The lines and their indentation stay.
    private static func withoutComments(_ statement: String) -> String {
        let (bytes, space, newline) = (Array(statement.utf8), UInt8(ascii: " "), UInt8(ascii: "\n"))
        var kept: [UInt8] = []
        var end = 0
        for token in SQLScanner.tokens(of: bytes) {
            let gap = bytes[end..<token.range.lowerBound]
            if let last = gap.lastIndex(of: newline) {
                kept.append(newline)
                kept += gap[(last + 1)...].prefix { $0 == space || $0 == UInt8(ascii: "\t") }
            } else if !gap.isEmpty {
                kept.append(space)
            }
            kept += bytes[token.range]
            end = token.range.upperBound
        }
        return String(decoding: kept, as: UTF8.self)
    }

    /// Rewrites `CHECK (x)` as `CHECK (1 OR (x))`, which is easy to undo. No trial could show that all generated rows pass.
    private static func disablingChecks(in sql: String) -> String {
        var bytes = Array(sql.utf8)
        let (scanner, tokens) = (SQLScanner(bytes), SQLScanner.tokens(of: bytes))
        let (open, close) = (SQLScanner.Kind.symbol(UInt8(ascii: "(")), SQLScanner.Kind.symbol(UInt8(ascii: ")")))
        for index in tokens.indices.dropLast().reversed() where tokens[index].kind == .word && tokens[index + 1].kind == open {
            guard scanner.text(of: tokens[index]) == "CHECK" else { continue }
            var depth = 0
            for token in tokens[(index + 1)...] {
                depth += token.kind == open ? 1 : token.kind == close ? -1 : 0
                guard depth == 0 else { continue }
                bytes.insert(UInt8(ascii: ")"), at: token.range.lowerBound)
                bytes.insert(contentsOf: "1 OR (".utf8, at: tokens[index + 1].range.upperBound)
                break
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The table with only its key and as many stored columns as workloads support, and at least one.
    private static func plain(_ table: ClusterObservation.Table) -> String? {
        let files = [SchemaFile(path: table.name, text: table.sql)]
        guard let shape = (try? SchemaProbe.examine(SchemaSeed(files)?.plainFiles ?? files, [table.name]))?.first?.keyed else { return nil }
        func definition(_ column: WorkloadTable.Column, asText: Bool = false) -> String {
            "    \(WorkloadTable.quote(column.name)) \(asText ? "TEXT" : "\(column.content)".uppercased())"
        }
        let values = shape.values.prefix(WorkloadTable.valueColumnsMaximum)
        let needsText = !values.contains { $0.content == .text || $0.content == .blob }
        var lines = shape.keys.map { definition($0) + " NOT NULL" }
        lines += values.enumerated().map { definition($1, asText: needsText && $0 == values.count - 1) }
        if values.isEmpty {
            var name = "simulated"
            while shape.keys.contains(where: { $0.name.lowercased() == name }) { name += "_" }
            lines.append("    \(name) INTEGER")
        }
        lines.append("    PRIMARY KEY (\(shape.keys.map { WorkloadTable.quote($0.name) }.joined(separator: ", ")))")
        return "CREATE TABLE \(WorkloadTable.quote(table.name)) (\n\(lines.joined(separator: ",\n"))\n)"
    }
}

extension ClusterObservation.Table {
    /// Takes the definition that `patina schema show` prints, without PostgreSQL's comments.
    ///
    /// - Parameter hasForeignKeys: if false, they are left out.
    mutating func define(as declared: DeclaredTable, in schema: DeclaredSchema, hasForeignKeys: Bool) {
        var table = declared
        let comment = "pg.comment"
        table.annotations[key: comment] = nil
        for index in table.columns.indices { table.columns[index].annotations[key: comment] = nil }
        for index in table.indexes.indices { table.indexes[index].annotations[key: comment] = nil }
        for index in table.constraints.indices { table.constraints[index].annotations[key: comment] = nil }
        if !hasForeignKeys { table.constraints.removeAll { $0.foreignKey != nil } }
        let statements = table.readableStatements(in: schema)
        (sql, indexes) = (statements[0], Array(statements.dropFirst()))
    }
}

extension WorkloadTable {
    /// The columns that take a workload's `row` bytes.
    var paddedColumns: Int { values.count { $0.content == .text || $0.content == .blob } }
}
