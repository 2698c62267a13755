import PatinaAgent
import PatinaCommandLine
import PatinaJSON
import PatinaSim
import PatinaStore

/// The command `patina sim migrations`. The plug-in for pytest runs what it prints.
struct SimMigrations: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrations",
        abstract: "Print the statements of a folder of migrations, in order and without the down sections.",
        discussion: """
            The command reads the folder and detects its dialect like "patina sim new". A folder of schema files has no migrations.

            Exit codes: 0 the folder was read; 2 the migrations are not accepted.
            """)

    @Argument(help: ArgumentHelp("A folder of SQL migrations.", valueName: "folder"))
    var path: String

    @Option(help: ArgumentHelp("The dialect of the SQL: postgres or sqlite. (default: the first that accepts it)", valueName: "name"))
    var dialect: String?

    @OptionGroup var format: FormatOptions

    private var chosenDialect: ScenarioDialect? { dialect.flatMap(ScenarioDialect.init) }

    func validate() throws {
        if dialect != nil, chosenDialect == nil { throw ValidationError("--dialect is either postgres or sqlite.") }
        guard FileAccess.isDirectory(path) else { throw ValidationError("There is no folder \(path).") }
    }

    func run() throws {
        defer { Output.flush() }
        do throws(Failure) {
            guard let folder = try MigrationFolder.detect(at: path, isDialectChosen: dialect != nil) else {
                return format.print(report: [("migrations", .array([]))]) { Output.error("note: \(path) has no migrations") }
            }
            show(folder, in: try folder.starter(name: "migrations", at: path, dialect: chosenDialect).dialect)
        } catch {
            format.print(report: [("error", .string(error.message))]) {}
            throw error
        }
    }

    private func show(_ folder: MigrationFolder, in dialect: ScenarioDialect) {
        let scripts = folder.migrations.map { (path: $0.file.path, statements: $0.clientStatements(in: dialect)) }
        let listed = scripts.map {
            JSONValue.members(("path", .string($0.path)), ("statements", .array($0.statements.map { .string($0) })))
        }
        format.print(report: [("dialect", .string(dialect.rawValue)), ("migrations", .array(listed))]) {
            for script in scripts {
                Output.line("-- \(script.path)")
                for statement in script.statements { Output.line("\(statement);") }
            }
        }
    }
}

extension MigrationFolder {
    /// Nil unless the path is a folder of migrations. Schema files may be numbered too.
    static func detect(at path: String, isDialectChosen: Bool) throws(Failure) -> MigrationFolder? {
        guard hasVersions(path) else { return nil }
        let files = try? SchemaFiles.load([path])
        let probe = files.flatMap { try? SchemaProbe($0, acceptsSeed: true) }
        let folder: MigrationFolder
        do { folder = try MigrationFolder(path) } catch {
            // Read as a schema file, a down section would be applied.
            let isPlain = (files ?? []).allSatisfy { (try? MigrationText.upPart(of: $0.text)) == $0.text }
            if isPlain, !hasMarkedNames(path), probe?.tables.isEmpty == false { return nil }
            throw Failure("the migrations in \(path) cannot be read: \(error.reason)", code: 2)
        }
        if !isDialectChosen, probe?.isSeed == false, !folder.migrations.contains(where: \.isMarked) { return nil }
        for file in folder.skipped { Output.error("warning: \(file) is not simulated") }
        return folder
    }

    /// The starter in the given dialect, or in the first one that accepts the migrations.
    func starter(name: String, at path: String, dialect chosen: ScenarioDialect?) throws(Failure)
        -> (scenario: StarterScenario, dialect: ScenarioDialect)
    {
        var refusals: [String] = []
        for dialect in chosen.map({ [$0] }) ?? [.postgres, .sqlite] {
            do { return (try StarterScenario(name: name, migrations: self, at: path, dialect: dialect), dialect) } catch {
                refusals.append("\n  with --dialect \(dialect): \(error)")
            }
        }
        throw Failure("the migrations are not accepted\(refusals.joined())", code: 2)
    }
}
