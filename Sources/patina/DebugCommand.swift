import PatinaCommandLine

/// The command group `patina debug`.
struct DebugCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "debug", abstract: "Diagnose the local agent and its database.",
        subcommands: [
            LogCommand.self, Db.self, QuarantineCommand.self, SubsCommand.self, SyncCommand.self, ActorCommand.self, PlumtreeCommand.self,
            ReloadDictionaries.self,
        ])
}
