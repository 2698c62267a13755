import Glibc
import PatinaAgent
import PatinaCommandLine
import PatinaIO
import PatinaLogging
import PatinaSim

/// The command `patina agent`.
struct AgentCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "agent",
        abstract: "Run an agent until it receives SIGTERM or SIGINT.",
        discussion: """
            The agent logs to standard error (to standard output when called as corrosion). PATINA_LOG or RUST_LOG sets the log level: \
            trace, debug, info, warning or error. On a signal, the agent leaves the cluster, finishes its commits and exits with 0 within \
            5 seconds. It exits with 1 if it cannot start or its storage fails.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(help: "Also stop when standard input is closed, so that the agent does not outlive its parent process.")
    var untilInputEnds = false

    @Option(
        help: ArgumentHelp("Record the node's events and effects, including user data, for sim replay.", valueName: "folder"))
    var record: String?

    @Option(
        help: ArgumentHelp("Stop recording at this size, such as 500MiB or 16GiB. (default: 4GiB)", valueName: "size"),
        transform: { try recordLimit($0) })
    var recordLimit: Int?

    @Flag(help: "Record digests instead of full effects. The log is smaller; a replay detects differences but cannot show them.")
    var recordDigests = false

    @Option(
        help: ArgumentHelp(
            "For experiments: a file with the offset of the wall clock in nanoseconds (8 bytes, little-endian), read whenever "
                + "the clock is read.",
            valueName: "path", visibility: .hidden))
    var clockOffsetFile: String?

    @Option(
        help: ArgumentHelp(
            "For experiments: a file with protocol settings, as live run writes it.", valueName: "path",
            visibility: .hidden))
    var protocolSettingsFile: String?

    func run() async throws {
        var configuration = try global.configuration(for: .agent)
        configuration.build = Version.build
        configuration.clockOffsetFile = clockOffsetFile
        configuration.protocolSettingsFile = protocolSettingsFile
        if let record {
            var recording = AgentConfiguration.Recording(directory: record, build: "patina \(Version.build)")
            recording.limitBytes = recordLimit
            recording.keepsDigestsOnly = recordDigests
            configuration.recording = recording
        }
        do {
            let log = try startLog(configuration)
            if let note = BuildMode.timingNote { log.logger(label: "patina.agent").notice("\(note)") }
            if untilInputEnds { stopWhenInputEnds() }
            OrphanReaper.startMonitoring()
            var agent = Agent(configuration: configuration, log: log)
            agent.configurationFile = global.configurationPath
            try await agent.run()
        } catch let error as AgentError where error.asksForRestart {
            throw Failure(startAgain(after: error))
        } catch let error as AgentError where Dialect.current == .corrosion {
            switch error {
            // Corrosion panics in these cases, so it exits with 101.
            case .cannotListen, .database, .configuration: throw Failure("could not start agent: \(error)", code: 101)
            case .schema, .unreadableSchema, .storageFailed, .identityTaken, .shutdownTimedOut: throw Failure("\(error)")
            }
        } catch {
            throw Failure("\(error)")
        }
    }

    /// An invalid log filter stops Patina from starting. Corrosion only warns about it.
    private func startLog(_ configuration: AgentConfiguration) throws -> AgentLog {
        let (format, colors) = (configuration.log.format, configuration.log.colors)
        guard Dialect.current == .corrosion else { return AgentLog(filter: try AgentLog.filter(), format: format, colors: colors) }
        var filter = LogFilter()
        do { filter = try AgentLog.filter() } catch { Output.error("While parsing env filters: \(error), using default") }
        let log = AgentLog(filter: filter, format: format, colors: colors, isCorrosionStyle: true)
        log.logger(label: "corrosion::command::agent").info("Starting Corrosion Agent v\(Version.corrosion)")
        log.logger(label: "patina.agent").info("Patina \(Version.current) takes the place of Corrosion")
        return log
    }

    /// Replaces this process with a new agent after everything is closed. Returns only if that fails, with the error message.
    private func startAgain(after error: AgentError) -> String {
        // The new program inherits these dispositions, so the signals cannot terminate it while it starts.
        for number in [SIGHUP, SIGUSR1, SIGUSR2] { signal(number, SIG_IGN) }
        var arguments = ProgramArguments.all.map { strdup($0) } + [nil]
        execv("/proc/self/exe", &arguments)
        return "\(error); restart the agent to give it a new actor ID (\(SystemError("execv")))"
    }

    func validate() throws {
        if case .secure = global.apiAddr {
            throw ValidationError(
                "--api-addr must be the address to listen on: ip:port or unix:/path. To serve HTTPS, set [api.tls] in the configuration.")
        }
        guard record == nil, recordLimit != nil || recordDigests else { return }
        throw ValidationError("--record-limit and --record-digests require --record.")
    }

    /// Parses a size with a unit, such as `500MiB`, into bytes. The minimum is 1 MiB.
    private static func recordLimit(_ text: String) throws -> Int {
        let units = [("KiB", 1_024), ("MiB", 1_024 * 1_024), ("GiB", 1_024 * 1_024 * 1_024), ("TiB", 1_024 * 1_024 * 1_024 * 1_024)]
        for (unit, bytes) in units where text.hasSuffix(unit) {
            guard let count = Int(text.dropLast(unit.count)), (1...1_000_000).contains(count), count * bytes >= 1_024 * 1_024 else { break }
            return count * bytes
        }
        throw ValidationError("'\(text)' is not a size of at least 1MiB, such as 500MiB or 16GiB.")
    }

    /// Sends SIGTERM to this process when standard input is closed.
    private func stopWhenInputEnds() {
        startThread(named: "patina-input") {
            var byte: UInt8 = 0
            while true {
                let count = read(STDIN_FILENO, &byte, 1)
                if count == 0 || count < 0 && errno != EINTR { break }
            }
            kill(getpid(), SIGTERM)
        }
    }
}
