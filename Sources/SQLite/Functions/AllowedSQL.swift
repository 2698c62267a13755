import CSQLite
import Glibc

/// What statements of clients may call: one list for queries, transactions, followed queries and schema files.
///
/// Whatever is not in it is refused, and so is a function that a newer SQLite brings, until somebody has looked at it. Some that SQLite is
/// built with take addresses of the process, show what others ask, or write: no client has a use for them.
package enum AllowedSQL {
    package static let functions: Set<String> = [
        // Operators and conditions.
        "->", "->>", "coalesce", "glob", "if", "ifnull", "iif", "like", "likelihood", "likely", "match", "nullif", "unlikely",
        // Numbers.
        "abs", "acos", "acosh", "asin", "asinh", "atan", "atan2", "atanh", "ceil", "ceiling", "cos", "cosh", "degrees", "exp", "floor",
        "ln",
        "log", "log10", "log2", "mod", "pi", "pow", "power", "radians", "random", "round", "sign", "sin", "sinh", "sqrt", "tan", "tanh",
        "trunc",
        // Text and blobs.
        "char", "concat", "concat_ws", "format", "hex", "instr", "length", "lower", "ltrim", "octet_length", "printf", "quote",
        "randomblob",
        "replace", "rtrim", "soundex", "substr", "substring", "subtype", "trim", "typeof", "unhex", "unicode", "unistr", "unistr_quote",
        "upper", "zeroblob",
        // Time.
        "current_date", "current_time", "current_timestamp", "date", "datetime", "julianday", "strftime", "time", "timediff", "unixepoch",
        // Many rows.
        "avg", "count", "cume_dist", "dense_rank", "first_value", "group_concat", "lag", "last_value", "lead", "max", "median", "min",
        "nth_value", "ntile", "percent_rank", "percentile", "percentile_cont", "percentile_disc", "rank", "row_number", "string_agg", "sum",
        "total",
        // JSON.
        "json", "json_array", "json_array_insert", "json_array_length", "json_error_position", "json_extract", "json_group_array",
        "json_group_object", "json_insert", "json_object", "json_patch", "json_pretty", "json_quote", "json_remove", "json_replace",
        "json_set", "json_type", "json_valid", "jsonb", "jsonb_array", "jsonb_array_insert", "jsonb_extract", "jsonb_group_array",
        "jsonb_group_object", "jsonb_insert", "jsonb_object", "jsonb_patch", "jsonb_remove", "jsonb_replace", "jsonb_set",
        // The connection and the library.
        "changes", "last_insert_rowid", "sqlite_compileoption_get", "sqlite_compileoption_used", "sqlite_source_id", "sqlite_version",
        "total_changes",
        // Of tables for full-text search that were there before the database was ours.
        "bm25", "fts5_source_id", "highlight", "matchinfo", "offsets", "snippet",
        // Ours.
        "corro_json_contains", "crsql_db_version", "crsql_next_db_version", "crsql_peek_next_db_version", "crsql_site_id",
    ]

    /// Those that Debian's SQLite has and nobody may call, and why.
    package static let refusedFunctions: [String: String] = [
        "fts3_tokenizer": "it shows addresses of the agent's process and takes others, which SQLite then calls",
        "fts5": "it is for programs that are linked with SQLite", "load_extension": "it loads code into the agent",
        "fts5_get_locale": "it is for custom tokenizers", "fts5_locale": "it is for custom tokenizers",
        "fts5_insttoken": "it is for programs that are linked with SQLite", "optimize": "it writes",
        "rtreecheck": "it is for tests of SQLite", "rtreedepth": "it is for tests of SQLite", "rtreenode": "it is for tests of SQLite",
        "sqlite_log": "it writes into the log of the agent's process", "sqlite_offset": "it shows where the file has a row",
    ]

    /// Modules behind tables: what a connection for clients keeps of those that SQLite is built with. The tables `pragma_…` have modules
    /// that SQLite makes when somebody names them, and only for PRAGMAs that read.
    package static let modules: [String] = [
        "json_each", "json_tree", "jsonb_each", "jsonb_tree",
        // Nobody can make tables with these, but a database may have had some before it was ours.
        "fts3", "fts4", "fts5", "fts5vocab", "rtree", "rtree_i32",
    ]

    /// Those that Debian's SQLite has and that are taken away, and why.
    package static let refusedModules: [String: String] = [
        "bytecode": "it shows how statements of others are compiled", "dbstat": "it reads every page of the file",
        "fts3tokenize": "it calls what fts3_tokenizer() was given", "fts4aux": "it shows the insides of an index",
        "sqlite_dbpage": "it reads and writes pages of the file", "sqlite_stmt": "it shows the statements of others",
        "tables_used": "it shows how statements of others are compiled",
    ]

    static func refusalText(_ name: String) -> String {
        "the function \(name)() is not allowed: "
            + (refusedFunctions[name] ?? "it is not among those that clients may call, which docs/reference/http-api.md names")
    }

    /// Why schema files may not have a CREATE TABLE or CREATE INDEX, for a function that it calls; nil when they may. SQLite asks nobody
    /// about the functions of DEFAULT clauses.
    package static func refusal(ofSchema text: [UInt8]) -> String? {
        var scanner = SQLScanner(text)
        var last: (before: String, token: SQLScanner.Token)?
        while let token = scanner.next() {
            if token.kind == .symbol(UInt8(ascii: "(")), let last, last.token.kind == .word || last.token.kind == .quotedName,
                !["TABLE", "EXISTS", "ON", "REFERENCES", "."].contains(last.before)
            {
                let name = folded(scanner.name(of: last.token))
                if !functions.contains(name), ofLibrary.contains(name) { return refusalText(name) }
            }
            last = (last.map { scanner.text(of: $0.token) } ?? "", token)
        }
        return nil
    }

    /// The functions that this SQLite is built with.
    package static let ofLibrary: Set<String> = {
        var names = Set(refusedFunctions.keys)
        do throws(StoreError) {
            let scratch = try Connection.unguarded()
            defer { scratch.close() }
            let statement = try scratch.prepareUncached("SELECT name FROM pragma_function_list")
            while try statement.step() { names.insert(statement.text(0)) }
        } catch {}
        return names
    }()

    /// Takes the modules away that clients may not use. To be called before the connection gets those of ours.
    package static func dropModules(of connection: Connection) {
        var kept = moduleNames
        kept.withUnsafeMutableBufferPointer { _ = sqlite3_drop_modules(connection.handle, $0.baseAddress) }
    }

    /// `modules` as SQLite takes them. Made once, and only read.
    nonisolated(unsafe) private static let moduleNames = modules.map { strdup($0).map { UnsafePointer($0) } } + [nil]

    /// Says of a table that SQLite does not find why it is not there. Other errors stay as they are.
    static func explained(_ error: StoreError) -> StoreError {
        guard case .sqlite(_, let message, let sql) = error else { return error }
        for prefix in ["no such table: ", "no such module: "] where message.hasPrefix(prefix) {
            let name = folded(String(message.dropFirst(prefix.count).split(separator: ".").last ?? ""))
            guard let reason = refusedModules[name] else { continue }
            return .statementRefused(message: "the table function \(name) is not allowed: \(reason)", sql: sql ?? "")
        }
        return error
    }
}
