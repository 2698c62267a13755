import PatinaIO
import PatinaLogging
import PatinaRuntime
import PatinaStore

extension ImportSettings {
    /// How long systemd is asked to wait for the next word: sorting a large table says nothing meanwhile.
    private static let patienceMicroseconds = 600_000_000

    /// For an agent that finds a database of Corrosion: tells its log, and systemd, which would take a long start for a failed one.
    static func logging(to logger: Logger, for runtime: RuntimeConfiguration) -> ImportSettings {
        ImportSettings(schema: runtime.schema, allowsDestruction: runtime.allowDestructiveSchema) { sentence in
            logger.notice("\(sentence)")
            SystemdNotifier(environment: Environment.variables)
                .send("STATUS=taking over the database of Corrosion\nEXTEND_TIMEOUT_USEC=\(patienceMicroseconds)")
        }
    }
}
