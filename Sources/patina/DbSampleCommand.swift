import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaProtocol
import PatinaStore

/// The command `patina db sample-changes`.
struct DbSampleChanges: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sample-changes", abstract: "Export recent changes in wire format, to train a compression dictionary.",
        discussion: """
            The command writes one file ACTOR_VERSION_N.bin per chunk, for `zstd --train`. The files contain row data. The agent may be \
            running. A cluster trains its own dictionaries unless you provide one: see docs/guides/slow-links.md.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(help: ArgumentHelp("The output folder. It is created if it does not exist.", valueName: "folder"))
    var out: String

    @Option(help: ArgumentHelp("The maximum number of versions.", valueName: "count"))
    var limit: UInt64 = 5_000

    func run() throws {
        let path = try global.databasePath()
        var count = 0
        do {
            // Do not create the folder if the database does not exist.
            if Files.exists(path) { try Files.makeDirectory(out) }
            try DatabaseLook.sample(path: path, versions: Int(clamping: limit)) { chunk, number in
                try Files.write(chunk.body, to: "\(out)/\(chunk.id.actor.hexadecimal)_\(chunk.id.version)_\(number).bin", mode: 0o640)
                count += 1
            }
        } catch {
            throw Failure("\(error)")
        }
        let sentence = "wrote \(count) change samples to \(out)"
        CommandLog.main.report(sentence, otherwise: sentence)
    }
}
