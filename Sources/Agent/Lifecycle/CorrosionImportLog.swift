import PatinaIO
import PatinaLogging
import PatinaRuntime
import PatinaStore

/// Reports the progress of a Corrosion import at startup to the log and to systemd.
extension ImportSettings {
    /// The startup extension requested from systemd. Sorting a large table reports no progress for a long time.
    private static let timeoutMicroseconds = 600_000_000

    /// Reports the progress of migrating a Corrosion database to the log and to systemd, which would otherwise time out the start.
    static func logging(to logger: Logger, for runtime: RuntimeConfiguration) -> ImportSettings {
        ImportSettings(schema: runtime.schema, allowsDestruction: runtime.allowDestructiveSchema) { sentence in
            logger.notice("\(sentence)")
            SystemdNotifier(environment: Environment.variables)
                .send("STATUS=taking over the database of Corrosion\nEXTEND_TIMEOUT_USEC=\(timeoutMicroseconds)")
        }
    }
}
