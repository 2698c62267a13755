import PatinaAgent
import PatinaCommandLine

struct Reload: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload",
        abstract: "Makes the agent on this host read its schema files, tokens, certificates and external address again.",
        discussion: """
            Tables, columns and indexes that are new are created. A column that is gone or different, and a table that DROP TABLE IF \
            EXISTS names, is an error unless destructive changes are allowed: here, or by db.allow_destructive_schema in the \
            configuration. What such a column or table held is then lost on this node; other nodes do what their own files say.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(help: "Drop columns and tables, and change columns, where the files say so.")
    var allowDestructive = false

    func run() async throws {
        try await AdminAnswer(to: .reload(allowDestructive: allowDestructive), global).tellOfReload(
            failure: "Failed to reload schema", success: "Successfully reloaded Corrosion's schema from configured paths!")
    }
}

struct ReloadDictionaries: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload-dicts", abstract: "Makes the agent on this host read the dictionaries in gossip.compression.dict_dir again.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        try await AdminAnswer(to: .reloadDictionaries, global).tellOfReload(
            failure: "Failed to reload compression dictionaries",
            success: "Successfully reloaded zstd compression dictionaries from configured dict_dir!")
    }
}

extension AdminAnswer {
    /// As `tell`, and with the line that Corrosion adds.
    fileprivate func tellOfReload(failure heading: String, success: String) throws {
        do {
            try tell()
        } catch let failure as Failure where Dialect.current == .corrosion {
            CommandLog.reload.write(.error, "\(heading): \(failure.message)")
            throw Failure("\(heading): \(failure.message)")
        }
        CommandLog.reload.write(.info, success)
    }
}
