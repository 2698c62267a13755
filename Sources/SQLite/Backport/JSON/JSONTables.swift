import CSQLite

/// Makes `json_each` and `json_tree` reject `UnsafeJSON`, however the document reaches them. This is needed only before SQLite 3.53.4.
///
/// The built-in modules are registered again, with a check in front of `xFilter`, which receives the document.
enum JSONTables {
    private struct Table {
        let name: String
        let module: UnsafeMutablePointer<sqlite3_module>
    }

    /// The modules do not depend on a connection, and all share one `xFilter`.
    nonisolated(unsafe) private static let found: (tables: [Table], own: sqlite3_module) = QueryMemory.uncharged {
        guard let scratch = try? Connection.unguarded() else { return ([], sqlite3_module()) }
        defer { scratch.close() }
        var result = (tables: [Table](), own: sqlite3_module())
        for name in ["json_each", "json_tree", "jsonb_each", "jsonb_tree"] {
            guard var module = module(of: name, scratch.handle) else { continue }
            result.own = module
            module.xFilter = { cursor, plan, label, count, arguments in
                guard count > 0, case .message(let message)? = UnsafeJSON.fault(in: arguments?[0]) else {
                    return JSONTables.found.own.xFilter(cursor, plan, label, count, arguments)
                }
                return JSONTables.refuse(cursor?.pointee.pVtab, message)
            }
            let kept = UnsafeMutablePointer<sqlite3_module>.allocate(capacity: 1)
            kept.initialize(to: module)
            result.tables.append(Table(name: name, module: kept))
        }
        return result
    }

    /// False when there is no memory.
    static func install(on database: OpaquePointer) -> Bool {
        found.tables.allSatisfy { sqlite3_create_module(database, $0.name, $0.module, nil) == SQLITE_OK }
    }

    /// Finds a built-in module, for which SQLite has no API. EXPLAIN prints the address of the virtual table (`vtab:55D0C0A8`), and the
    /// first field there points to the module.
    private static func module(of name: String, _ database: OpaquePointer) -> sqlite3_module? {
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        guard sqlite3_prepare_v2(database, "EXPLAIN SELECT key FROM \(name)('[]')", -1, &statement, nil) == SQLITE_OK else { return nil }
        while sqlite3_step(statement) == SQLITE_ROW {
            guard let operand = sqlite3_column_text(statement, 5).map({ String(cString: $0) }), operand.hasPrefix("vtab:"),
                let address = UInt(operand.dropFirst(5), radix: 16),
                let own = UnsafePointer<sqlite3_vtab>(bitPattern: address)?.pointee.pModule
            else { continue }
            // The headers may declare more fields than the library has, so only those of version 1 are copied.
            var module = sqlite3_module()
            let length = MemoryLayout<sqlite3_module>.offset(of: \.xSavepoint) ?? 0
            withUnsafeMutableBytes(of: &module) { $0.copyMemory(from: UnsafeRawBufferPointer(start: own, count: length)) }
            return module.iVersion <= 1 ? module : nil
        }
        return nil
    }

    private static func refuse(_ table: UnsafeMutablePointer<sqlite3_vtab>?, _ reason: String) -> Int32 {
        let message = reason.utf8CString
        guard let table, let memory = sqlite3_malloc(Int32(message.count)) else { return SQLITE_NOMEM }
        message.withUnsafeBytes { UnsafeMutableRawBufferPointer(start: memory, count: $0.count).copyMemory(from: $0) }
        sqlite3_free(table.pointee.zErrMsg)
        table.pointee.zErrMsg = memory.assumingMemoryBound(to: CChar.self)
        return SQLITE_ERROR
    }
}
