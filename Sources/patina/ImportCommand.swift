import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaProtocol
import PatinaStore

/// The command group `patina import`.
struct ImportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Import a Corrosion database.", subcommands: [ImportCorrosion.self])
}

/// The command `patina import corrosion`.
struct ImportCorrosion: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "corrosion",
        abstract: "Import a Corrosion database, including its CRDT metadata and deletions.",
        discussion: """
            The command imports rows, clocks, deletions, the actor ID, the versions of all actors, buffered changes, members and the \
            cluster ID into db.path, which must not exist yet. It does not modify PATH or its WAL. Stop Corrosion first, because later \
            writes are not imported.

            If db.path is itself a Corrosion database, the command converts it in place and keeps the original as PATH.corrosion. The \
            agent does the same automatically when it starts.

            With --dry-run, the command reads every row and clock but writes nothing, and Corrosion may be running. A configuration is \
            optional; if there is one, its schema files are compared with the tables.

            Exit codes: 0 the database was imported, or can be; 1 it was rejected, and nothing was changed.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: ArgumentHelp("The Corrosion database.", valueName: "path"))
    var path: String

    @Flag(help: "Report what would happen without changing anything.")
    var dryRun = false

    @OptionGroup var format: FormatOptions

    func run() throws {
        let isDefault = !global.namesConfiguration || global.configurationPath == AgentConfiguration.defaultFile
        let lacksConfiguration = isDefault && global.lacksConfiguration
        let configured = lacksConfiguration && (dryRun || global.dbPath != nil) ? nil : try global.configuration().database
        let database = configured?.path ?? global.dbPath
        let logsProgress = !dryRun && !format.isChosen
        let survey: CorrosionSurvey
        do {
            let settings = ImportSettings(
                schema: try SchemaFiles.load(configured?.schemaPaths ?? []), allowsDestruction: configured?.allowDestructiveSchema ?? false
            ) { sentence in
                guard logsProgress else { return ProgressLine.show(sentence) }
                Output.record(sentence)
                Output.flush()
            }
            defer { ProgressLine.clear() }
            if let database, !dryRun {
                survey = try CorrosionImport.run(path, to: database, settings)
            } else {
                survey = try CorrosionImport.survey(path, to: database, settings)
            }
        } catch {
            throw Failure("\(error)")
        }
        let kept = database.flatMap { CorrosionImport.isInPlace(path, $0) ? CorrosionImport.keptPath(of: $0) : nil }
        format.print(report: members(of: survey, database, kept)) { show(survey, database, kept) }
        Output.flush()
    }

    private func show(_ survey: CorrosionSurvey, _ database: String?, _ kept: String?) {
        guard dryRun else { return Output.record("\(database ?? path): imported; Corrosion's database is \(kept ?? path)") }
        for sentence in survey.sentences { Output.record(sentence) }
        if let database, kept == nil {
            Output.record("the database would be imported to \(database); the original would stay unchanged")
        } else {
            Output.record("an agent would convert the database in place and keep the original as \(CorrosionImport.keptPath(of: path))")
        }
        Output.record("the import needs \(survey.bytesNeeded) free bytes; nothing was changed")
    }

    private func members(of survey: CorrosionSurvey, _ database: String?, _ kept: String?) -> [(String, JSONValue)] {
        func number(_ value: Int) -> JSONValue { .integer(Int64(value)) }
        func text(_ value: String?) -> JSONValue { value.map { .string($0) } ?? .null }
        let tables = survey.tables.map { table in
            JSONValue.members(
                ("name", .string(table.name)), ("rows", number(table.rows)), ("deletions", number(table.deletions)),
                ("deletions_without_key", number(table.deletionsWithoutKey)), ("rows_without_clock", number(table.rowsWithoutClock)),
                ("clocks_without_row", number(table.clocksWithoutRow)))
        }
        let heads = survey.heads.map { JSONValue.Member($0.actor.description, .unsigned($0.version)) }
        return [
            ("path", .string(survey.path)), ("dry_run", .boolean(dryRun)), ("database", text(database)), ("kept", text(kept)),
            ("bytes", .integer(survey.bytes)), ("bytes_needed", .integer(survey.bytesNeeded)), ("cr_sqlite", .string(survey.release)),
            ("layout", number(survey.layout)), ("actor_id", text(survey.actor?.description)),
            ("cluster_id", survey.clusterID.map { number(Int($0)) } ?? .null), ("stopped_cleanly", .boolean(!survey.isUnclean)),
            ("keeps_versions", .boolean(survey.keepsVersions)), ("heads", .object(heads)),
            ("missing_versions", .unsigned(survey.missingVersions)), ("partial_versions", number(survey.partialVersions)),
            ("members", number(survey.members)), ("tables", .array(tables)),
            ("failing_indexes", .array(survey.failingIndexes.map { .string($0) })),
        ]
    }
}
