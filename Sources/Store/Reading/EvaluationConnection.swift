import CSQLite
import PatinaCore

/// The connection on which subscribed queries are evaluated. It reads committed data in snapshots, and keeps temporary tables of its own.
///
/// One thread at a time may use it.
package final class EvaluationConnection {
    package let connection: Connection
    private let authorizer = QueryAuthorizer()
    private let begin: PreparedStatement
    private let touch: PreparedStatement
    private let end: PreparedStatement
    private let limit = WorkLimit()
    private let sortsOnDisk: Bool
    private var visibleSchemas: VisibleSchemas
    /// The last result of `tables`, by the CREATE TABLE statements, from which alone it follows.
    private var tablesByText: BytewiseDictionary<QueryTable> = [:]
    /// The number of SQLite VM steps between two checks of the limit. It is small, because one step may copy a large value.
    private static let workStep: Int32 = 250

    /// Interrupts a statement that exceeds its budget of steps or time.
    private final class WorkLimit {
        var stepsLeft = Int.max
        var isOver: (() -> Bool)?

        func pass() -> Bool {
            stepsLeft -= Int(workStep)
            return stepsLeft > 0 && !(isOver?() ?? false)
        }
    }

    /// - Parameter sortsOnDisk: large sorts use temporary files, for queries that may take long.
    init(_ location: StoreLocation, _ options: StoreOptions, sortsOnDisk: Bool, notes: LedgerNotes = LedgerNotes()) throws(StoreError) {
        self.sortsOnDisk = sortsOnDisk
        visibleSchemas = VisibleSchemas(for: .following, byteLimit: options.scale.visibleSchemaBytes)
        let connection = try Connection(
            location, readOnly: true, userStatementLimit: 0, watchesClock: true, hasLookaside: options.scale.hasLookaside)
        do throws(StoreError) {
            sqlite3_busy_timeout(connection.handle, options.scale.busyMilliseconds)
            try connection.execute("PRAGMA temp_store = \(sortsOnDisk ? "FILE" : "MEMORY")")
            // Another connection's commit clears the cache. With memory mapping it would also unmap the file, which costs more.
            try connection.execute("PRAGMA cache_size = -\(options.scale.readerCacheKiB)")
            AllowedSQL.dropModules(of: connection)
            try QueryFunctions.install(on: connection)
            // The catalog loads through the subscription thread, so only the threads of long queries may wait for it.
            try VirtualTableModule.add(ServiceInstanceTable(notes, mayWait: sortsOnDisk), to: connection.handle)
            begin = try connection.prepareUncached("BEGIN")
            touch = try connection.prepareUncached("SELECT 1 FROM sqlite_schema LIMIT 1")
            end = try connection.prepareUncached("COMMIT")
        } catch {
            connection.close()
            throw error
        }
        self.connection = connection
        authorizer.install(connection.handle)
        sqlite3_progress_handler(
            connection.handle, Self.workStep,
            { context in
                guard let context else { return 0 }
                return Unmanaged<WorkLimit>.fromOpaque(context).takeUnretainedValue().pass() ? 0 : 1
            }, Unmanaged.passUnretained(limit).toOpaque())
    }

    /// Starts a read transaction that lasts until `closeSnapshot`.
    package func openSnapshot() throws(StoreError) {
        // An earlier snapshot may have failed midway.
        closeSnapshot()
        try begin.run()
        try touch.run()
    }

    /// False once the snapshot is gone. SQLite rolls back everything, including temporary tables, when a query runs out of memory or cannot
    /// read.
    package var hasSnapshot: Bool { connection.isInTransaction }

    package func closeSnapshot() {
        if connection.isInTransaction { try? end.run() }
        connection.rollBack()
    }

    package func close() { connection.close() }

    // MARK: The schema

    /// A number that changes with every schema change.
    package func schemaVersion() throws(StoreError) -> Int64 { try connection.integer("PRAGMA schema_version") }

    /// The tables whose changes a `CommitFeed` reports: the replicated ones, `__patina_members` and `__patina_services`.
    package func tables() throws(StoreError) -> [QueryTable] {
        visibleSchemas.forget()
        let names = try connection.prepareUncached("SELECT name FROM __patina_tables WHERE name IS NOT NULL ORDER BY name")
        var known: [String] = []
        while try names.step() { known.append(names.text(0)) }
        let all = try connection.prepareUncached(
            "SELECT lower(name), sql FROM sqlite_schema WHERE type = 'table' UNION ALL SELECT lower(name), NULL FROM pragma_module_list")
        var (uncapturedTables, texts) = (BytewiseSet(), BytewiseDictionary<String>())
        while try all.step() {
            uncapturedTables.insert(all.text(0))
            if !all.isNull(1) { texts[all.text(0)] = all.text(1) }
        }
        let wanted = (known + ["__patina_members"]).filter { !Table.isInternal($0) }
            .compactMap { name in texts[folded(name)].map { (name: name, known: tablesByText[$0], text: $0) } }
        let changed = wanted.filter { $0.known == nil }
        let listing = changed.isEmpty ? nil : try SchemaListing(connection, only: changed.count > 1 ? nil : changed[0].name)
        var subscribed: [QueryTable] = []
        tablesByText = [:]
        for (name, known, text) in wanted {
            if let known {
                subscribed.append(known)
                tablesByText[text] = known
            } else if let shape = try listing?.shape(of: name) {
                subscribed.append(table(shape))
                // Outside a snapshot, the table may have changed since its text was read.
                if connection.isInTransaction { tablesByText[text] = subscribed.last }
            }
        }
        subscribed.append(Self.services)
        for name in subscribed.map({ folded($0.name) }) + QueryAuthorizer.tableFunctions.sorted() { uncapturedTables.remove(name) }
        authorizer.uncapturedTables = uncapturedTables
        return subscribed
    }

    private static let services = QueryTable(
        name: ServiceInstanceSchema.name,
        columns: ServiceInstanceSchema.columns.map {
            QueryTable.Column(
                name: $0.name, definition: "\($0.name) \($0.type)", isGenerated: false,
                comparison: $0.type == "INTEGER" ? .asNumber : .asText)
        }, key: [0, 1], isStrict: false)

    private func table(_ shape: TableShape) -> QueryTable {
        let text = Array(shape.sql.utf8)
        let definitions = SQLScanner.definitions(of: text)
        let columns = shape.columns.map { column -> QueryTable.Column in
            let isGenerated = column.kind != .ordinary
            var definition = "\(quoted(column.name)) \(column.type) COLLATE \(collation(of: column.name, shape.name))"
            if isGenerated, let written = definitions.first(where: { folded($0.name) === folded(column.name) }),
                let expression = Self.expression(of: text, in: written.range)
            {
                // Constraints are omitted, because deleted rows and placeholder rows need not satisfy them.
                definition += " AS \(expression)"
            }
            let comparison: QueryTable.Comparison =
                switch shape.affinity(of: column) {
                case .integer, .real, .numeric: .asNumber
                case .text: .asText
                case .blob: .asItIs
                }
            return QueryTable.Column(name: column.name, definition: definition, isGenerated: isGenerated, comparison: comparison)
        }
        let key = shape.keyColumns.map { column in shape.columns.firstIndex { $0.number == column.number } ?? 0 }
        return QueryTable(name: shape.name, columns: columns, key: key, isStrict: shape.isStrict)
    }

    /// The parenthesised expression after AS in a column definition, including the parentheses.
    private static func expression(of text: [UInt8], in definition: Range<Int>) -> String? {
        var scanner = SQLScanner(text, from: definition.lowerBound)
        var (depth, start, followsAs) = (0, Int?.none, false)
        // The first word is the name.
        _ = scanner.next()
        while let token = scanner.next(), token.range.upperBound <= definition.upperBound {
            switch token.kind {
            case .symbol(UInt8(ascii: "(")):
                if depth == 0, followsAs { start = token.range.lowerBound }
                depth += 1
            case .symbol(UInt8(ascii: ")")):
                depth -= 1
                if depth == 0, let start { return String(decoding: text[start..<token.range.upperBound], as: UTF8.self) }
            default: break
            }
            followsAs = depth == 0 && token.kind == .word && scanner.text(of: token) == "AS"
        }
        return nil
    }

    private func collation(of column: String, _ table: String) -> String {
        var name: UnsafePointer<CChar>?
        let code = sqlite3_table_column_metadata(connection.handle, "main", table, column, nil, &name, nil, nil, nil)
        guard code == SQLITE_OK, let name else { return "BINARY" }
        return String(cString: name)
    }

    /// The SQL of every view, by lower-case name.
    package func views() throws(StoreError) -> [String: String] {
        let statement = try connection.prepareUncached("SELECT name, sql FROM sqlite_schema WHERE type = 'view' ORDER BY name")
        var result: [String: String] = [:]
        // Names that differ only in Unicode normalization are one key. Its text then mentions the tables of both views.
        while try statement.step() { result.merge([folded(statement.text(0)): statement.text(1)]) { $0 + "\n" + $1 } }
        return result
    }

    /// The names of the aggregate functions, in lower case.
    package func aggregates() throws(StoreError) -> Set<String> {
        let statement = try connection.prepareUncached("SELECT lower(name) FROM pragma_function_list WHERE type <> 's'")
        var result: Set<String> = Set(["min", "max"] + BackportedFunctions.aggregates)
        while try statement.step() { result.insert(statement.text(0)) }
        return result
    }

    // MARK: Queries

    /// A client's query, normalised for subscriptions.
    package struct Query {
        /// The SQL with numbered parameters. Queries that differ only in their values share it.
        package var text: String
        package var parameters: [Value]
        /// The SQL with the values substituted.
        package var expanded: String
        package var columns: [String]
    }

    /// Throws unless a token may subscribe to the query.
    package func admit(_ sql: String, _ rights: Rights) throws(StoreError) {
        let hold = try SchemaPin(connection)
        defer { withExtendedLifetime(hold) {} }
        let visible = try visibleSchemas.schema(for: rights, of: connection, version: hold.version)
        _ = try QueryMemory.countedForSubscription { () throws(StoreError) in try visible.admit(sql) }
    }

    /// Compiles a client's query. Throws SQLite's error if it is invalid, and `.statementRefused` if it cannot be subscribed to.
    package func examine(_ statement: Statement) throws(StoreError) -> Query {
        authorizer.begin()
        defer { authorizer.isWatching = false }
        let prepared: PreparedStatement
        do throws(StoreError) {
            // A few hundred bytes of SQL can compile to gigabytes.
            prepared = try QueryMemory.countedForSubscription { () throws(StoreError) in try connection.userStatement(statement.sql) }
        } catch {
            if let refusal = authorizer.refusal { throw .statementRefused(message: refusal, sql: statement.sql) }
            throw error
        }
        guard sqlite3_stmt_readonly(prepared.handle) != 0, prepared.columnCount > 0, sqlite3_stmt_isexplain(prepared.handle) == 0 else {
            throw .statementRefused(message: "only a SELECT can be subscribed to", sql: statement.sql)
        }
        let parameters = try values(of: statement, for: prepared)
        for (offset, value) in parameters.enumerated() { try prepared.bind(Int32(offset + 1), value) }
        let expanded = sqlite3_expanded_sql(prepared.handle)
        defer { sqlite3_free(expanded) }
        guard let expanded else {
            throw .tooLarge(message: "the query is too large with its parameters written out")
        }
        return Query(
            text: numbered(statement.sql, prepared), parameters: parameters,
            expanded: RewrittenCall.restore(String(cString: expanded), prepared.rewrittenCalls), columns: prepared.columnNames)
    }

    /// Compiles a subscribed query, or a part of it, as `examine` does.
    package func compile(_ sql: String) throws(StoreError) -> PreparedStatement {
        guard DateRewriter.mayBe(in: sql), let calls = try SQLRewriter.fit(Array(sql.utf8)),
            let statement = try? connection.prepareUncached(String(decoding: calls.text, as: UTF8.self))
        else { return try connection.prepareUncached(sql) }
        return statement
    }

    /// The values of the parameters. Unknown names are ignored, and missing values are NULL.
    private func values(of statement: Statement, for prepared: PreparedStatement) throws(StoreError) -> [Value] {
        let count = Int(sqlite3_bind_parameter_count(prepared.handle))
        switch statement.parameters {
        case .none: return Array(repeating: .null, count: count)
        case .positional(let values):
            guard values.count == count else {
                throw .parameter(
                    message: "Wrong number of parameters passed to query. Got \(values.count), needed \(count)", sql: statement.sql)
            }
            return values
        case .named(let named):
            var values = [Value](repeating: .null, count: count)
            for parameter in named {
                let index = Int(sqlite3_bind_parameter_index(prepared.handle, parameter.name))
                if index > 0 { values[index - 1] = parameter.value }
            }
            return values
        }
    }

    /// The text with `?7` in place of `?`, `:name` and so on.
    private func numbered(_ sql: String, _ prepared: PreparedStatement) -> String {
        let text = Array(sql.utf8)
        let tokens = SQLScanner.tokens(of: text)
        var numbering = ParameterNumbering(prepared, text, tokens)
        var result: [UInt8] = []
        var copied = 0
        while !numbering.isAtEnd {
            let first = numbering.position
            guard let parameter = numbering.next() else { continue }
            result += text[copied..<tokens[first].range.lowerBound]
            result += Array("?\(parameter.index)".utf8)
            copied = tokens[numbering.position - 1].range.upperBound
        }
        return String(decoding: result + text[copied...], as: UTF8.self)
    }

    /// Runs a part of a client's query under the limits on memory and value size. It fails with `StoreError.interrupted` after about
    /// `steps` SQLite VM steps.
    ///
    /// - Parameters:
    ///   - isOver: polled while it runs; true also interrupts it.
    ///   - text: the query's SQL, so that LIKE and GLOB get their usual limits.
    package func limitWork<Result>(
        to steps: Int, until isOver: (() -> Bool)? = nil, for text: String, _ body: () throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        connection.interrupter.boundPatterns(for: text)
        (limit.stepsLeft, limit.isOver) = (steps, isOver)
        connection.boundValues(true)
        defer {
            (limit.stepsLeft, limit.isOver) = (.max, nil)
            connection.boundValues(false)
        }
        // A long-running query may need much memory, and must not use up the reserve of the others.
        return try connection.interrupter.watching(until: isOver) { () throws(StoreError) in
            try sortsOnDisk ? QueryMemory.counted(body) : QueryMemory.countedForSubscription(body)
        }
    }

    /// Runs a statement whose parameters are bound, and returns whether it read the clock.
    package func readsClock(_ body: () throws(StoreError) -> Void) throws(StoreError) -> Bool {
        let before = connection.clockWatch?.readings ?? 0
        try body()
        return connection.clockWatch?.readings != before
    }
}

extension ReaderSource {
    /// Opens a connection for evaluating subscribed queries.
    ///
    /// - Parameter sortsOnDisk: for queries that may take long.
    package func makeEvaluation(sortsOnDisk: Bool = false) throws(StoreError) -> EvaluationConnection {
        let made = try EvaluationConnection(location, options, sortsOnDisk: sortsOnDisk, notes: notes)
        made.connection.corruptionDiagnoser = indexAlarm
        return made
    }
}

extension PreparedStatement {
    /// The SQLite VM steps since the last call, a measure of work that is the same on every machine.
    package func takeWork() -> Int { Int(sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_VM_STEP, 1)) }
}
