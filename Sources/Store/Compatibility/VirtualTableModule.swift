import CSQLite
import PatinaCore

/// The `sqlite3_module` that bridges SQLite's C callbacks to any `VirtualTable`.
enum VirtualTableModule {
    /// Registers the table with a connection, which retains it until it closes or the name is reused.
    static func add(_ table: any VirtualTable, to connection: OpaquePointer) throws(StoreError) {
        let context = Unmanaged.passRetained(TableBox(table)).toOpaque()
        // SQLite releases the context even if registration fails.
        let code = sqlite3_create_module_v2(connection, table.name, module, context) { context in
            if let context { Unmanaged<TableBox>.fromOpaque(context).release() }
        }
        guard code == SQLITE_OK else {
            throw .sqlite(code: code, message: "the virtual table \(table.name) cannot be registered", sql: nil)
        }
    }

    /// Unregisters a table. No statement may be using it.
    static func remove(_ name: String, from connection: OpaquePointer) {
        sqlite3_create_module_v2(connection, name, nil, nil, nil)
    }

    // MARK: Objects that SQLite retains

    private final class TableBox {
        let table: any VirtualTable

        init(_ table: any VirtualTable) { self.table = table }
    }

    private final class RowsBox {
        private let rows: any VirtualTableCursor
        private(set) var row: [Value]?
        private(set) var number: Int64 = 0
        /// The memory for the values of the search terms.
        private var memory = QueryMemory.Lease()

        let omittedColumns: Int
        /// Every search reads the whole table.
        let isReadInFull: Bool

        init(_ table: any VirtualTable) {
            (rows, omittedColumns, isReadInFull) = (table.makeRows(), table.omittedColumns, table.searchable.allSatisfy(\.isParameter))
        }

        func search(_ plan: UnsafePointer<CChar>?, _ values: SQLArguments) throws(StoreError) {
            number = 0
            memory = QueryMemory.Lease()
            let terms = try VirtualTableModule.terms(plan, values, &memory)
            try rows.search(terms)
            try advance()
        }

        func advance() throws(StoreError) {
            row = try rows.next()
            number += 1
        }
    }

    private typealias Cursor = UnsafeMutablePointer<sqlite3_vtab_cursor>

    private static func table(_ table: UnsafeMutablePointer<sqlite3_vtab>?) -> any VirtualTable {
        guard let table, let context = UnsafeMutableRawPointer(table).assumingMemoryBound(to: patina_computed_table.self).pointee.table
        else { preconditionFailure("SQLite calls with a table that it has connected") }
        return Unmanaged<TableBox>.fromOpaque(context).takeUnretainedValue().table
    }

    private static func rows(_ cursor: Cursor?) -> RowsBox {
        guard let cursor, let rows = UnsafeMutableRawPointer(cursor).assumingMemoryBound(to: patina_computed_cursor.self).pointee.rows
        else { preconditionFailure("SQLite calls with a cursor that it has opened") }
        return Unmanaged<RowsBox>.fromOpaque(rows).takeUnretainedValue()
    }

    /// SQLite combines several searches for OR and RIGHT JOIN by rowid, so a row needs the same one in every search that finds it. Only a
    /// table that is always read in full can number its rows.
    private static func rowID(_ cursor: Cursor?) -> Int64 {
        let current = rows(cursor)
        guard !current.isReadInFull, let row = current.row else { return current.number }
        var bytes: [UInt8] = []
        for value in row { ValueCodec.append(value, to: &bytes) }
        return Int64(bytes.withUnsafeBytes { keyHash($0) } >> 1)
    }

    // MARK: Callbacks

    /// It is created once, because SQLite keeps a pointer to it.
    nonisolated(unsafe) private static let module: UnsafeMutablePointer<sqlite3_module> = {
        let module = UnsafeMutablePointer<sqlite3_module>.allocate(capacity: 1)
        module.initialize(to: sqlite3_module())
        // Without xCreate the table is eponymous, and without xUpdate it is read-only.
        module.pointee.xConnect = { connection, context, _, _, table, _ in connect(connection, context, table) }
        module.pointee.xDisconnect = { table in
            sqlite3_free(table)
            return SQLITE_OK
        }
        module.pointee.xBestIndex = { table, info in plan(table, info) }
        module.pointee.xOpen = { table, cursor in open(table, cursor) }
        module.pointee.xClose = { cursor in
            Unmanaged.passUnretained(rows(cursor)).release()
            sqlite3_free(cursor)
            return SQLITE_OK
        }
        module.pointee.xFilter = { cursor, _, plan, count, values in
            report(cursor) { (rows) throws(StoreError) in try rows.search(plan, SQLArguments(start: values, count: Int(count))) }
        }
        module.pointee.xNext = { cursor in report(cursor) { (rows) throws(StoreError) in try rows.advance() } }
        module.pointee.xEof = { cursor in rows(cursor).row == nil ? 1 : 0 }
        module.pointee.xColumn = { cursor, call, column in
            let current = rows(cursor)
            let place = Int(column) - current.omittedColumns
            if let row = current.row, row.indices.contains(place) {
                row[place].giveResult(to: call)
            } else if let message = table(cursor?.pointee.pVtab).unsetParameterError {
                sqlite3_result_error(call, message, -1)
            }
            return SQLITE_OK
        }
        module.pointee.xRowid = { cursor, number in
            number?.pointee = rowID(cursor)
            return SQLITE_OK
        }
        return module
    }()

    private static func connect(
        _ connection: OpaquePointer?, _ context: UnsafeMutableRawPointer?,
        _ result: UnsafeMutablePointer<UnsafeMutablePointer<sqlite3_vtab>?>?
    ) -> Int32 {
        guard let context else { return SQLITE_MISUSE }
        let table = Unmanaged<TableBox>.fromOpaque(context).takeUnretainedValue().table
        let code = sqlite3_declare_vtab(connection, "CREATE TABLE x (\(table.columns))")
        guard code == SQLITE_OK else { return code }
        guard let memory = sqlite3_malloc64(UInt64(MemoryLayout<patina_computed_table>.size)) else { return SQLITE_NOMEM }
        memory.bindMemory(to: patina_computed_table.self, capacity: 1)
            .initialize(to: patina_computed_table(base: sqlite3_vtab(), table: context))
        result?.pointee = memory.assumingMemoryBound(to: sqlite3_vtab.self)
        return SQLITE_OK
    }

    private static func open(
        _ table: UnsafeMutablePointer<sqlite3_vtab>?, _ result: UnsafeMutablePointer<Cursor?>?
    ) -> Int32 {
        guard let memory = sqlite3_malloc64(UInt64(MemoryLayout<patina_computed_cursor>.size)) else { return SQLITE_NOMEM }
        let rows = Unmanaged.passRetained(RowsBox(self.table(table))).toOpaque()
        memory.bindMemory(to: patina_computed_cursor.self, capacity: 1)
            .initialize(to: patina_computed_cursor(base: sqlite3_vtab_cursor(), rows: rows))
        result?.pointee = memory.assumingMemoryBound(to: sqlite3_vtab_cursor.self)
        return SQLITE_OK
    }

    /// Runs a cursor operation and converts its outcome to a result code.
    private static func report(_ cursor: Cursor?, _ body: (RowsBox) throws(StoreError) -> Void) -> Int32 {
        do throws(StoreError) {
            try body(rows(cursor))
            return SQLITE_OK
        } catch {
            if let table = cursor?.pointee.pVtab {
                sqlite3_free(table.pointee.zErrMsg)
                table.pointee.zErrMsg = copy(error.description)
            }
            switch error {
            case .interrupted: return SQLITE_INTERRUPT
            case .sqlite(let code, _, _): return code
            case .corrupt: return SQLITE_CORRUPT
            default: return SQLITE_ERROR
            }
        }
    }

    /// Copies a string into memory that SQLite will free.
    private static func copy(_ text: String) -> UnsafeMutablePointer<CChar>? {
        let bytes = text.utf8CString
        guard let memory = sqlite3_malloc64(UInt64(bytes.count)) else { return nil }
        let copy = memory.bindMemory(to: CChar.self, capacity: bytes.count)
        for (offset, byte) in bytes.enumerated() { copy[offset] = byte }
        return copy
    }

    // MARK: Plans

    private static let comparisons: [(code: Int32, comparison: SearchTerm.Comparison)] = [
        (SQLITE_INDEX_CONSTRAINT_EQ, .equal), (SQLITE_INDEX_CONSTRAINT_LT, .less), (SQLITE_INDEX_CONSTRAINT_LE, .atMost),
        (SQLITE_INDEX_CONSTRAINT_GT, .greater), (SQLITE_INDEX_CONSTRAINT_GE, .atLeast),
    ]

    /// `xBestIndex`: selects the conditions that narrow the search. The plan string has two characters per condition, the column and the
    /// comparison, each offset by `planBase`.
    private static func plan(_ table: UnsafeMutablePointer<sqlite3_vtab>?, _ info: UnsafeMutablePointer<sqlite3_index_info>?) -> Int32 {
        guard let info else { return SQLITE_MISUSE }
        let searchable = self.table(table).searchable
        var plan: [UInt8] = []
        var cost = fullCost
        for index in 0..<Int(info.pointee.nConstraint) {
            let constraint = info.pointee.aConstraint[index]
            guard let column = searchable.first(where: { $0.index == Int(constraint.iColumn) }),
                let comparison = comparisons.first(where: { $0.code == Int32(constraint.op) })?.comparison,
                comparison == .equal || column.isOrdered
            else { continue }
            guard constraint.usable != 0 else {
                // A function needs its parameters, so SQLite has to try another join order.
                if column.isParameter { return SQLITE_CONSTRAINT }
                continue
            }
            plan += [planBase + UInt8(column.index), planBase + comparison.rawValue]
            info.pointee.aConstraintUsage[index].argvIndex = Int32(plan.count / 2)
            info.pointee.aConstraintUsage[index].omit = column.isParameter ? 1 : 0
            cost /= comparison == .equal ? 100 : 4
        }
        info.pointee.estimatedCost = max(cost, 1)
        info.pointee.estimatedRows = Int64(max(cost, 1))
        info.pointee.idxStr = copy(String(decoding: plan, as: UTF8.self))
        info.pointee.needToFreeIdxStr = 1
        return SQLITE_OK
    }

    private static let planBase = UInt8(ascii: "0")
    /// The assumed cost of a full scan.
    private static let fullCost = 1_000_000.0

    private static func terms(
        _ plan: UnsafePointer<CChar>?, _ values: SQLArguments, _ memory: inout QueryMemory.Lease
    ) throws(StoreError) -> [SearchTerm] {
        guard let plan else { return [] }
        var terms: [SearchTerm] = []
        for (offset, value) in values.enumerated() {
            let comparison = SearchTerm.Comparison(rawValue: UInt8(bitPattern: plan[2 * offset + 1]) - planBase)
            guard let comparison, let value else { continue }
            let column = Int(UInt8(bitPattern: plan[2 * offset]) - planBase)
            terms.append(SearchTerm(column: column, comparison: comparison, value: try memory.copy(value)))
        }
        return terms
    }
}
