import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaProtocol
import PatinaStore

struct DbSampleChanges: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sample-changes", abstract: "Writes the newest changes as they travel between nodes, to train a dictionary on.",
        discussion: """
            One file ACTOR_VERSION_N.bin for each chunk, for `zstd --train`; they hold rows of the database. An agent may have it open. A \
            cluster trains its own dictionaries unless it is given one: docs/internals/compression.md.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(help: ArgumentHelp("Where the files go; it is made if need be.", valueName: "folder"))
    var out: String

    @Option(help: ArgumentHelp("So many versions at most.", valueName: "count"))
    var limit: UInt64 = 5_000

    func run() throws {
        let path = try global.databasePath()
        var count = 0
        do {
            // No folder is left behind for a database that is not there.
            if Files.exists(path) { try Files.makeDirectory(out) }
            try DatabaseLook.sample(path: path, versions: Int(clamping: limit)) { chunk, number in
                try Files.write(chunk.body, to: "\(out)/\(chunk.id.actor.hexadecimal)_\(chunk.id.version)_\(number).bin", mode: 0o640)
                count += 1
            }
        } catch {
            throw Failure("\(error)")
        }
        let sentence = "wrote \(count) change samples to \(out)"
        CommandLog.main.say(sentence, otherwise: sentence)
    }
}
