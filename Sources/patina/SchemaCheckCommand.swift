import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaStore

/// The command `patina schema check`.
struct SchemaCheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check that schema files can be replicated, and suggest fixes.",
        discussion: """
            The command reads the given files, and the .sql files of given folders in name order, as the agent does. Without arguments it \
            reads db.schema_paths from the configuration. It needs no agent or database, and changes nothing.

            For each accepted table, it explains how the table behaves under concurrent writes. For each error, it prints the file, line \
            and reason, and a definition that would be accepted. See docs/guides/schema-files.md.

            With --shared, or if the configuration has db.schema = "shared", it applies the rules of the shared schema, which accept more.

            Exit codes: 0 everything is accepted; 1 there is an error, or a file cannot be read.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("Schema files, or folders that contain them.", valueName: "path"))
    var paths: [String] = []

    @OptionGroup var format: FormatOptions

    @Flag(help: "Print the corrected files, and any remaining errors on standard error.")
    var rewrite = false

    @Flag(help: "Apply the rules of the shared schema.")
    var shared = false

    func validate() throws {
        guard format.isChosen, rewrite else { return }
        throw ValidationError("--\(format.json ? "json" : "csv") already includes the rewritten statements; omit --rewrite.")
    }

    func run() throws {
        let (check, files): (SchemaCheck, [SchemaFile])
        let isShared = shared || (try? global.configuration().database.isSchemaShared) == true
        do {
            let paths = try paths.isEmpty ? global.configuration().database.schemaPaths : paths
            guard !paths.isEmpty else {
                throw Failure("no schema files: pass them as arguments, or set db.schema_paths in the configuration")
            }
            files = try SchemaFiles.load(paths)
            check = try isShared ? SchemaCheck(shared: files) : SchemaCheck(files)
        } catch let error as AgentError {
            guard case .unreadableSchema(let path, let line, let reason) = error else { throw Failure("\(error)") }
            format.print(report: report(unread: path, line: line, reason: reason).text + "\n") {}
            throw Failure("\(path)\(line.map { ":\($0)" } ?? ""): \(reason)")
        }
        if rewrite { return try printRewritten(check) }
        let needsShared = (try? SchemaSeed(files)) != nil
        format.print(report: report(check, needsShared: needsShared).text + "\n") { printOutcome(check) }
        Output.flush()
        guard check.refusal != nil else { return }
        if !isShared, !format.isChosen, needsShared {
            Output.line("\nThe shared schema accepts these files as they are. To check them for it, pass --shared.")
            Output.flush()
        }
        throw ExitCode(1)
    }

    private func printOutcome(_ check: SchemaCheck) {
        for table in check.tables where table.isAccepted {
            let key = table.key.isEmpty ? "" : "; primary key \(table.key.joined(separator: ", "))"
            Output.line("\(table.file):\(table.line): table \(table.name): accepted\(key)")
            for note in table.notes { Output.line("    \(note)") }
        }
        guard let refusal = check.refusal else { return }
        for violation in refusal.violations { Output.line("\(violation)") }
        for rewrite in refusal.rewrites { Output.line("\n\(rewrite)") }
    }

    /// Fails if errors remain that cannot be corrected automatically.
    private func printRewritten(_ check: SchemaCheck) throws {
        for file in check.mended {
            if check.mended.count > 1 { Output.line("-- \(file.path)") }
            Output.bytes(Array(file.text.utf8))
            if !file.text.hasSuffix("\n") { Output.line("") }
        }
        Output.flush()
        guard let remaining = check.remaining else { return }
        for violation in remaining.violations { Output.error("\(violation)") }
        throw ExitCode(1)
    }

    /// Reports an unreadable file as a violation. Line 0 stands for the whole file.
    private func report(unread path: String, line: Int?, reason: String) -> JSONValue {
        let violation = JSONValue.members(
            ("file", .string(path)), ("line", .integer(Int64(line ?? 0))), ("message", .string(reason)), ("table", .null))
        return .members(
            ("accepted", .boolean(false)), ("rewrites", .array([])), ("tables", .array([])), ("violations", .array([violation])))
    }

    private func report(_ check: SchemaCheck, needsShared: Bool) -> JSONValue {
        let tables = check.tables.map { table in
            JSONValue.members(
                ("accepted", .boolean(table.isAccepted)), ("file", .string(table.file)), ("key", .array(table.key.map { .string($0) })),
                ("line", .integer(Int64(table.line))), ("name", .string(table.name)), ("notes", .array(table.notes.map { .string($0) })))
        }
        let violations = (check.refusal?.violations ?? []).map { violation in
            JSONValue.members(
                ("file", .string(violation.file)), ("line", .integer(Int64(violation.line))), ("message", .string(violation.message)),
                ("table", violation.table.map { .string($0) } ?? .null))
        }
        let rewrites = (check.refusal?.rewrites ?? []).map { rewrite in
            JSONValue.members(
                ("file", .string(rewrite.file)), ("line", .integer(Int64(rewrite.line))), ("sql", .string(rewrite.text)),
                ("table", .string(rewrite.table)))
        }
        return .members(
            ("accepted", .boolean(check.refusal == nil)), ("rewrites", .array(rewrites)), ("tables", .array(tables)),
            ("violations", .array(violations)), ("needs_shared", .boolean(needsShared)))
    }
}
