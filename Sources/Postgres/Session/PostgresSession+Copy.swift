import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaStore

/// COPY FROM STDIN and COPY TO STDOUT.
extension PostgresSession {
    func copy(_ node: ParseNode) throws -> StatementOutcome {
        guard !node.has("filename") else {
            throw PostgresError.unsupported("COPY with a file or a program on the server", hint: "Use STDIN or STDOUT, or psql's \\copy.")
        }
        try node.allow("relation", "query", "attlist", "is_from", "options")
        let options = node.nodes("options")
        if let query = node.node("query") { return try copyOut(try translate(query), options: options) }
        let table = try relation(try node.child("relation"))
        let columns = try copiedColumns(node.strings("attlist"), of: table)
        let (name, list) = ("\(quoted(table.schema)).\(quoted(table.name))", columns.map { quoted($0.name) }.joined(separator: ", "))
        guard node.flag("is_from") else { return try copyOut(try translate("SELECT \(list) FROM \(name)"), options: options) }
        try requireWritable("COPY FROM")
        guard case .table = table.source else { throw PostgresError("42809", "cannot copy to \"\(table.name)\", which is not a table") }
        guard control.principal.rights?.write.covers(table: table.name) ?? true else {
            throw PostgresError("42501", "permission denied for table \(table.name)")
        }
        let format = try CopyOptions.format(options, columns: columns.map(\.name), isInput: true)
        let values = columns.indices.map { columns[$0].isGenerated ? "DEFAULT" : "$\($0 + 1)" }.joined(separator: ", ")
        let insert = "INSERT INTO \(name) (\(list)) OVERRIDING SYSTEM VALUE VALUES (\(values))"
        return try copyIn(try translate(insert, parameterTypes: columns.map(\.type.base)), into: table, columns, format) {
            try copiedColumns(columns.map(\.name), of: try relation(try node.child("relation"))).map(\.type) == columns.map(\.type)
        }
    }

    private func copiedColumns(_ names: [String], of table: Relation) throws -> [RelationColumn] {
        guard !names.isEmpty else { return table.columns.filter { $0.number > 0 && !$0.isGenerated } }
        return try names.map { name in
            guard let column = table.columns.first(where: { $0.name === name && $0.number > 0 }) else {
                throw PostgresError("42703", "column \"\(name)\" of relation \"\(table.name)\" does not exist")
            }
            // A dump has the values of a column whose expression only SQLite can evaluate.
            guard !column.isGenerated || currentScope().isDumping else {
                throw PostgresError("42P10", "column \"\(name)\" is a generated column")
            }
            return column
        }
    }

    private func copyOut(_ plan: StatementPlan, options: [ParseNode]) throws -> StatementOutcome {
        guard let columns = plan.columns else { throw PostgresError("0A000", "COPY query must have a RETURNING clause") }
        let format = try CopyOptions.format(options, columns: columns.map(\.name), isInput: false)
        let isBinary = format.kind == .binary
        let rows = try run(plan, [], formats: isBinary ? .binary : .text).rows
        let isEncoded = rows?.isEncoded == true
        output.copyResponse(isInput: false, isBinary: isBinary, columns: columns.count)
        let names: [[UInt8]?] = columns.map { output.isLatin1 ? Latin1.approximate($0.name) : Array($0.name.utf8) }
        if format.hasHeader { output.copyData { format.appendLine(names, isHeader: true, to: &$0) } }
        // Clients expect the binary header in the same message as the first row.
        var header = isBinary ? CopyFormat.binaryHeader : []
        var count = 0
        while let row = try rows?.next() {
            if !isEncoded { try control.checkInterruption() }
            let fields = try zip(row, columns).map {
                isEncoded ? $0.encodedField : try context.encode($0, as: $1.type, isBinary: isBinary, isLatin1: output.isLatin1)
            }
            output.copyData { bytes in
                bytes += header
                if isBinary { CopyFormat.appendBinaryRow(fields, to: &bytes) } else { format.appendLine(fields, to: &bytes) }
            }
            (header, count) = ([], count + 1)
            try connection.flushIfFull()
        }
        if isBinary { output.copyData { $0 += header + CopyFormat.binaryTrailer } }
        output.send(.copyDone)
        return StatementOutcome(tag: .counted("COPY"), changes: count)
    }

    /// Collects rows before it takes the writer, so that a slow client delays nobody unless its input is large.
    ///
    /// - Parameter hasSameTypes: whether the columns still have the types with which the command began.
    private func copyIn(
        _ plan: StatementPlan, into table: Relation, _ columns: [RelationColumn], _ format: CopyFormat, hasSameTypes: () throws -> Bool
    ) throws -> StatementOutcome {
        transaction.hasQueried = true
        output.copyResponse(isInput: true, isBinary: format.kind == .binary, columns: columns.count)
        try connection.flush()
        connection.requests.beginCopyIn()
        var decoder = CopyDecoder(format, columns: columns.map(\.name))
        let inputCharge = SessionCharge(shared.memory, allowance: SessionCharge.allowance)
        let batchCharge = SessionCharge(shared.memory, allowance: SessionCharge.allowance)
        var (batch, batchBytes, count) = ([[Value]](), 0, 0)
        var isDone = false
        // Each row is a statement of its own, but its parent may be a later row.
        let checks = table.referencingTables.containsBytewise(table.name) ? ["SET CONSTRAINTS \(ReservedNames.parentChecks)"] : []
        func insertBatch(isLast: Bool) throws {
            let (opening, closing) = (checks.map { Statement($0 + " DEFERRED") }, isLast ? checks.map { Statement($0 + " IMMEDIATE") } : [])
            guard !batch.isEmpty || count > 0 && !closing.isEmpty else { return }
            try withCurrentPlan(plan) { current in
                // The rows were parsed and rounded for the columns as they were before the migration.
                guard try current.migrations == plan.migrations || hasSameTypes() else { throw PostgresError(StoreError.outdatedPlan) }
                try seedIdentities(for: current)
                _ = try write(opening + batch.map(current.statement) + closing, of: current, mayCommit: isLast)
            }
            (batch, batchBytes) = ([], 0)
        }
        while !isDone {
            if let data = try nextCopyData() { decoder.receive(data) } else { isDone = true }
            if isDone { decoder.finish() }
            try inputCharge.set(3 * decoder.bufferedBytes, for: "a row of COPY")
            while let values = try nextRow(from: &decoder, table: table.name, columns, isBinary: format.kind == .binary) {
                batch.append(values)
                (batchBytes, count) = (batchBytes + values.memoryBytes + 16 * values.count + 192, count + 1)
                if batchBytes < PostgresLimits.copyBatchBytes, (try? batchCharge.set(batchBytes, for: "COPY")) != nil { continue }
                try insertBatch(isLast: false)
            }
        }
        try insertBatch(isLast: true)
        return StatementOutcome(tag: .counted("COPY"), changes: count)
    }

    private func nextRow(from decoder: inout CopyDecoder, table: String, _ columns: [RelationColumn], isBinary: Bool) throws -> [Value]? {
        var column: String?
        do {
            return try decoder.next().map { fields in
                try FunctionMeter.scope(context) {
                    try zip(fields, columns).map { field, target in
                        column = target.name
                        let value = try context.decode(field, as: target.type.base, isBinary: isBinary, isLatin1: output.isLatin1)
                        let fitted = value == .null || target.type.typmod < 0 ? value : try target.type.fit(value)
                        try FunctionMeter.charge(fitted.heldBytes)
                        return fitted
                    }
                }
            }
        } catch var error as PostgresError {
            error.context = "COPY \(table), line \(decoder.line)" + (column.map { ", column \($0)" } ?? "")
            throw error
        }
    }

    /// Nil after CopyDone.
    private func nextCopyData() throws -> ArraySlice<UInt8>? {
        while true {
            try control.checkInterruption()
            switch connection.requests.next() {
            case .needsInput: _ = try connection.receive()
            case .message(.copyData(let data)): return data
            case .message(.copyDone): return nil
            case .message(.copyFail(let reason)): throw PostgresError("57014", "COPY from stdin failed: \(reason)")
            case .message: throw connection.end(.disconnected)
            case .invalid(let error): throw error
            case .fatal(let error): throw connection.end(error)
            }
        }
    }
}
