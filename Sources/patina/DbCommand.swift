import PatinaCommandLine
import PatinaJSON
import PatinaStore

/// The command group `patina db`.
struct Db: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "db", abstract: "Check, inspect or lock a database file.",
        subcommands: [DbCheck.self, DbWaiting.self, DbViolations.self, DbLock.self, DbSampleChanges.self])
}

/// The optional argument that selects the database file of a `db` command.
struct DatabaseArgument: ParsableArguments {
    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The database file. (default: db.path in the configuration)")
    var file: String?

    /// Fails with exit code 2, because code 1 would mean that the database is corrupt.
    func path() throws -> String {
        do { return try file ?? global.databasePath() } catch let failure as Failure {
            throw Failure("\(failure.message); or pass the database file as an argument", code: 2)
        }
    }
}

/// The command `patina db check`.
struct DbCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check the integrity of a database file.",
        discussion: """
            The command checks SQLite's own structures, and that rows, clocks, tombstones, versions and the version high-water mark are \
            consistent. Sources/Store/storage-format.md lists the invariants. The command only reads, but no agent may have the file \
            open: stop the agent, or check a backup.

            Exit codes: 0 the database is sound; 1 it is not, and each violation is printed; 2 the file could not be checked.
            """)

    @OptionGroup var database: DatabaseArgument
    @OptionGroup var format: FormatOptions

    func run() throws {
        let file = try database.path()
        let outcome: DatabaseCheck.Outcome
        do {
            outcome = try DatabaseCheck.run(path: file) { what, rows in
                if rows > 0 { Output.error("\(what): \(rows) checked") }
            }
        } catch {
            throw Failure("\(error)", code: 2)
        }
        format.print(report: [
            ("actor", outcome.isBackup ? .null : .string("\(outcome.actor)")), ("file", .string(file)),
            ("generation", .unsigned(outcome.generation)),
            ("head", .unsigned(outcome.head)), ("tables", .integer(Int64(outcome.tables))),
            ("valid", .boolean(outcome.violations.isEmpty)), ("violations", .array(outcome.violations.map { .string($0) })),
        ]) {
            for violation in outcome.violations { Output.record(violation) }
            guard outcome.violations.isEmpty else { return }
            if outcome.isBackup { return Output.line("\(file): sound; a backup, \(outcome.tables) tables") }
            Output.line("\(file): sound; actor \(outcome.actor), \(outcome.tables) tables, own versions up to \(outcome.head)")
        }
        Output.flush()
        if !outcome.violations.isEmpty { throw ExitCode(1) }
    }
}

/// The command `patina db waiting`.
struct DbWaiting: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "waiting",
        abstract: "List replicated changes that are not applied.",
        discussion: """
            The list contains values that violate a column's type or constraints, rows whose key does not fit the table, and versions \
            that need a table or column that the local schema lacks. The agent keeps these changes, replicates them to other nodes, and \
            applies them as soon as it can. The agent may be running.

            Exit codes: 0 success, even if changes are listed; 2 the file could not be read.
            """)

    @OptionGroup var database: DatabaseArgument
    @OptionGroup var format: FormatOptions

    func run() throws {
        let file = try database.path()
        let changes: [UnappliedChange]
        do { changes = try DatabaseLook.unapplied(path: file) } catch { throw Failure("\(error)", code: 2) }
        let list = changes.map { change in
            JSONValue.members(
                ("actor", .string("\(change.actor)")), ("bytes", .integer(Int64(change.bytes))),
                ("column", change.column.map { .string($0) } ?? .null), ("key", change.key.map { .string($0) } ?? .null),
                ("reason", .string(change.reason)), ("table", change.table.map { .string($0) } ?? .null),
                ("version", .unsigned(change.version)))
        }
        let columns = ["table", "key", "column", "actor", "version", "bytes", "reason"]
        let nothing = "\(file): nothing waits"
        format.print(Listing(records: list, columns: columns), json: JSONValue.array(list).text + "\n", empty: nothing) {
            if changes.isEmpty { Output.line(nothing) }
            for change in changes {
                var place = change.table.map { "table \($0), " } ?? ""
                if let key = change.key { place += "key \(key), " }
                if let column = change.column { place += "column \(column), " }
                Output.record("\(place)version \(change.version) of \(change.actor), \(change.bytes) bytes: \(change.reason)")
            }
        }
        Output.flush()
    }
}

/// The command `patina db violations`.
struct DbViolations: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "violations",
        abstract: "List rows that violate a constraint.",
        discussion: """
            CHECK constraints, UNIQUE constraints and foreign keys apply to local writes only, so merging concurrent writes can violate \
            one. All nodes then have the same rows, and the application or the operator must correct them. The agent may be running.

            Exit codes: 0 success, even if rows are listed; 2 the file could not be read.
            """)

    @OptionGroup var database: DatabaseArgument
    @OptionGroup var format: FormatOptions

    func run() throws {
        let file = try database.path()
        let violations: [CheckViolation]
        do { violations = try DatabaseLook.violations(path: file) } catch { throw Failure("\(error)", code: 2) }
        let list = violations.map {
            JSONValue.members(("key", .string($0.key)), ("reason", .string($0.reason)), ("table", .string($0.table)))
        }
        let nothing = "\(file): no row violates a constraint"
        format.print(Listing(records: list, columns: ["table", "key", "reason"]), json: JSONValue.array(list).text + "\n", empty: nothing) {
            if violations.isEmpty { Output.line(nothing) }
            for violation in violations { Output.record("table \(violation.table), key \(violation.key): \(violation.reason)") }
        }
        Output.flush()
    }
}
